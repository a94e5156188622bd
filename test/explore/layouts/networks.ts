// The networks that a machine of a layout can have. `number` is the machine's number, from 1.
import type { MachineSetup } from '../../support/machines/machines.ts'

/** The network that reaches all machines. */
export type SharedNetwork = 'lan' | 'routed' | 'vpn' | 'public' | 'ipv6'

/** The network that has the default route. All but `shared` lead to no other machine. */
export type Uplink = 'shared' | 'public' | 'anchor' | 'nat' | 'home'

/** One more interface that leads to no other machine. */
export type Extra = 'none' | 'docker' | 'tunnel'

export function sharedNetworkSetup(network: SharedNetwork, number: number): MachineSetup {
  switch (network) {
    case 'lan':
      return { ipv4: `10.0.0.${number}` }
    case 'routed':
      return { ipv4: `10.0.${number}.2`, ipv4PrefixLength: 32, commands: ['ip route add 10.0.0.0/16 dev eth0'] }
    case 'vpn':
      return { ipv4: `100.64.${number}.7`, ipv4PrefixLength: 32, commands: ['ip route add 100.64.0.0/10 dev eth0'] }
    case 'public':
      return { ipv4: `198.51.100.${number}` }
    case 'ipv6':
      return { ipv6: `fdaa::${number}` }
  }
}

export function uplinkCommands(uplink: Uplink, number: number): string[] {
  const via = (gateway: string, addresses: string[]): string[] => [
    ...deadEnd('eth1', addresses),
    `ip route add default via ${gateway}`,
  ]

  switch (uplink) {
    case 'shared':
      return ['ip route add default dev eth0']
    case 'public':
      return via('203.0.113.254', [`203.0.113.${number}/24`])
    case 'anchor': // as on DigitalOcean, where the public interface also has a private address
      return via('203.0.113.254', [`203.0.113.${number}/24`, `10.19.0.${number}/16`])
    case 'nat': // as in Vagrant, where all machines have the same address
      return via('10.9.2.2', ['10.9.2.15/24'])
    case 'home':
      return via(`192.168.${number}.1`, [`192.168.${number}.10/24`, `2001:db8:${number}::10/64`])
  }
}

export function extraCommands(extra: Extra, number: number): string[] {
  switch (extra) {
    case 'none':
      return []
    case 'docker':
      return deadEnd('docker0', ['172.17.0.1/16'])
    case 'tunnel':
      return deadEnd('tun0', [`10.8.${number}.2/24`])
  }
}

/** Returns the commands that add an interface with nothing at its other end. */
function deadEnd(device: string, addresses: readonly string[]): string[] {
  return [
    `ip link add ${device} up type veth peer name ${device}-end`,
    `ip link set ${device}-end up`,
    ...addresses.map((address) => `ip address add ${address} dev ${device} ${address.includes(':') ? 'nodad' : ''}`),
  ]
}
