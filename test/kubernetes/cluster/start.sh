#!/bin/bash
# Starts Kubernetes with one node, and then runs the command in the arguments. run.sh calls this script inside new
# namespaces. Don't run it anywhere else, because it mounts over /run, /sys and /var.
set -euo pipefail

if [ "$PPID" != 1 ] || [ -z "${WORK:-}" ]; then
  echo 'This script only works inside the namespaces of run.sh. Use: npm run test:kubernetes' >&2
  exit 2
fi

HERE=$(dirname "$(realpath "$0")")
export NODE_IP=10.200.0.2 DNS_IP=10.96.0.10
POD_CIDR=10.244.0.0/24
export PATH=$TOOLS/conda/bin:$TOOLS/deb/usr/bin:$TOOLS/deb/usr/sbin:$PATH
export KUBECONFIG=$WORK/kubeconfig KUBECACHEDIR=$WORK/cache
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY

daemon() { "$@" >"log/$1.log" 2>&1 </dev/null & }

retry() { # seconds, command
  local deadline=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    if ((SECONDS >= deadline)); then
      echo "Kubernetes didn't start: \"$*\" keeps failing. The logs end with:" >&2
      tail -n 5 log/*.log >&2
      exit 1
    fi
    sleep 0.5
  done
}

isolate_files() {
  local name setting file
  mkdir lib varlog
  mount -t tmpfs tmpfs /run
  mount --bind lib /var/lib
  mount --bind varlog /var/log
  # Mounted again, the cgroup trees begin at the cgroups of the cluster.
  umount -R /sys
  mount -t sysfs sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while IFS=: read -r _ name _; do
    [ -n "$name" ] || continue
    mkdir "/sys/fs/cgroup/${name#name=}"
    mount -t cgroup -o "${name/name=/none,name=}" cgroup "/sys/fs/cgroup/${name#name=}"
  done </proc/self/cgroup
  # The kubelet would change these settings for the whole machine, so it gets files with the values it wants.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp -p /run)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
  done
  mount --make-rshared /
}

# Both ends of the veth pair stay in this namespace, so no packet can leave it.
create_network() {
  hostname node1
  ip link add node0 type veth peer name nowhere
  for name in lo nowhere node0; do ip link set "$name" up; done
  ip address add "$NODE_IP/24" dev node0
  # Kubernetes needs a default route. This router drops everything.
  ip neighbour add 10.200.0.1 lladdr 02:00:00:00:00:01 dev node0
  ip route add default via 10.200.0.1
  echo 1 >/proc/sys/net/ipv4/ip_forward
  if [ ! -d /proc/sys/net/bridge ]; then
    echo 'The Kubernetes tests need the kernel module br_netfilter. Load it with: modprobe br_netfilter' >&2
    exit 2
  fi
  echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
}

write_configuration() {
  local token
  openssl req -x509 -newkey rsa:2048 -nodes -days 2 -keyout tls.key -out tls.crt -subj /CN=kubernetes \
    -addext "subjectAltName=IP:$NODE_IP,IP:10.96.0.1" 2>/dev/null
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  cat >kubeconfig <<END
apiVersion: v1
kind: Config
current-context: test
users: [{ name: admin, user: { token: "$token" } }]
clusters: [{ name: test, cluster: { server: "https://$NODE_IP:6443", certificate-authority: "$WORK/tls.crt" } }]
contexts: [{ name: test, context: { cluster: test, user: admin } }]
END
  mkdir cni
  cat >cni/10-pods.conflist <<END
{
  "cniVersion": "0.4.0",
  "name": "pods",
  "plugins": [{
    "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
    "ipam": { "type": "host-local", "subnet": "$POD_CIDR", "routes": [{ "dst": "0.0.0.0/0" }] }
  }]
}
END
  cat >containerd.toml <<END
version = 2
[plugins."io.containerd.internal.v1.opt"]
path = "$WORK/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example.com/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "$TOOLS/deb/usr/lib/cni", conf_dir = "$WORK/cni" }
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failSwapOn: false
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [$DNS_IP]
clusterDomain: cluster.local
resolvConf: ""
oomScoreAdj: 0
volumePluginDir: "$WORK/volumes"
evictionHard: { memory.available: 10Mi }
imageGCHighThresholdPercent: 100
END
}

# Imports an image in the format of `docker save`.
import_image() { # name, configuration as JSON, layers
  local name=$1 config=$2 folder layer id ids='' files=''
  shift 2
  folder=$(mktemp -d -p "$WORK")
  for layer; do
    id=$(sha256sum "$layer" | cut -c1-64)
    ln -s "$layer" "$folder/$id.tar"
    ids+=",\"sha256:$id\""
    files+=",\"$id.tar\""
  done
  printf '{"architecture":"amd64","os":"linux","config":%s,"rootfs":{"type":"layers","diff_ids":[%s]}}' \
    "$config" "${ids#,}" >"$folder/config.json"
  printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":[%s]}]' "$name" "${files#,}" >"$folder/manifest.json"
  (cd "$folder" && tar -chf - ./*) | ctr -n k8s.io images import - >/dev/null
}

start_kubernetes() {
  mkdir log
  daemon etcd --data-dir /run/etcd --heartbeat-interval 500 --election-timeout 2500
  daemon containerd --config containerd.toml
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$NODE_IP" \
    --service-cluster-ip-range 10.96.0.0/16 --tls-cert-file tls.crt --tls-private-key-file tls.key \
    --token-auth-file tokens.csv --authorization-mode AlwaysAllow --service-account-key-file tls.key \
    --service-account-signing-key-file tls.key --service-account-issuer https://kubernetes.default.svc \
    --kubelet-preferred-address-types InternalIP --enable-priority-and-fairness=false --profiling=false

  retry 60 ctr version
  import_image registry.example.com/pause:1 '{"Entrypoint":["/catatonit","-P"],"User":"65535"}' "$TOOLS/pause.tar"
  import_image registry.example.com/coredns:1 '{"Entrypoint":["/coredns"]}' "$TOOLS/dns.tar"
  import_image "$(cat app.name)" "$(cat app.json)" "$TOOLS/base.tar" "$WORK/app.tar"

  retry 180 kubectl get --raw /readyz
  daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
    --root-ca-file tls.crt --service-account-private-key-file tls.key
  daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
  daemon kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip "$NODE_IP"
  # With 0, kube-proxy leaves the size of the machine's conntrack table alone.
  daemon kube-proxy --kubeconfig kubeconfig --cluster-cidr "$POD_CIDR" --conntrack-max-per-core 0 --oom-score-adj 0

  retry 120 kubectl -n kube-system get serviceaccount default
  kubectl -n kube-system apply -f "$HERE/coredns.yaml" >/dev/null
  retry 180 kubectl -n kube-system rollout status deployment/coredns --timeout 20s
}

cd "$WORK"
isolate_files
create_network
write_configuration
start_kubernetes
echo "Kubernetes is ready after $SECONDS s." >&2
"$@"
