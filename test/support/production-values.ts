// Values as long as those of a Kubernetes deployment. With names like `web-1`, a test can't notice that a warning, an
// error or the command's table is cut short, or that a packet has grown too large.

/** A headless Service's full name. */
export const SERVICE_NAME = 'checkout-orders-api-headless.payments-production-eu-west-1.svc.cluster.local'

export const LABEL = 'payments-production-eu-west-1'

/** Returns a pod's name, with the 63 characters that Kubernetes allows. `number` is from 0 to 99. */
export function podName(number: number): string {
  return `checkout-orders-api-production-eu-west-1-canary-7d9f8b6c5-x7k${String(number).padStart(2, '0')}`
}

/** Returns a pod's IPv6 address, without any group of zeros to shorten. `number` is from 0 to 99. */
export function podIp(number: number): string {
  return `fd12:3456:789a:1b2c:3d4e:5f60:7182:93${String(number).padStart(2, '0')}`
}

/** Returns ten tags, which take 442 of the 450 bytes that are allowed. Each value differs for `number` 0 to 9. */
export function podTags(number: number): Record<string, string> {
  return {
    'app.kubernetes.io/instance': `orders-production-${number}`,
    'app.kubernetes.io/name': `checkout-orders-api-${number}`,
    'kubernetes.io/hostname': `ip-10-0-14${number}-217.eu-west-1.compute.internal`,
    'pod-template-hash': `7d9f8b6c5${number}`,
    port: `300${number}`,
    role: `checkout-orders-${number}`,
    sha: `${number}a38d8cbd20d9932ba948efaa364bb62651d5ad4`,
    'topology.kubernetes.io/zone': `eu-west-1-zone-${number}`,
    url: `http://10-244-${number}-17.checkout-orders-api.payments-production.svc.cluster.local:3000/internal/orders/api/v2`,
    version: `2.14.${number}`,
  }
}
