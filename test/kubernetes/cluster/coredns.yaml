# The cluster's DNS. It caches answers for 30 seconds, even "no such name", and knows no outside names.
apiVersion: v1
kind: ConfigMap
metadata:
  name: coredns
data:
  Corefile: |
    cluster.local {
      kubernetes cluster.local {
        pods insecure
        ttl 30
      }
      errors
      ready
      cache 30
      loadbalance
    }
    . {
      template ANY ANY {
        rcode NXDOMAIN
      }
    }
---
apiVersion: v1
kind: Service
metadata:
  name: kube-dns
spec:
  clusterIP: 10.96.0.10 # DNS_IP in start.sh
  selector: { app: coredns }
  ports:
    - { name: udp, port: 53, protocol: UDP }
    - { name: tcp, port: 53 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: coredns
spec:
  selector:
    matchLabels: { app: coredns }
  template:
    metadata:
      labels: { app: coredns }
    spec:
      dnsPolicy: Default
      terminationGracePeriodSeconds: 1
      volumes:
        - { name: config, configMap: { name: coredns } }
      containers:
        - name: coredns
          image: registry.example.com/coredns:1
          args: [-conf, /config/Corefile]
          resources:
            requests: { cpu: 100m }
          volumeMounts:
            - { name: config, mountPath: /config }
          readinessProbe:
            httpGet: { path: /ready, port: 8181 }
            periodSeconds: 2
            timeoutSeconds: 5
