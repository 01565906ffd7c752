#!/usr/bin/env bash
# node.sh CACHE WORK COMMAND...
# Starts the control plane and the node inside the namespaces of sandbox.sh, then runs COMMAND.
set -euo pipefail

if [ -z "${CGROUP_MOUNTS:-}" ] || [ -n "$(ip -o address)" ]; then
  echo 'node.sh changes mounts and networks: run it through sandbox.sh' >&2
  exit 2
fi

cache=$1 work=$2
shift 2
config=$(cd "$(dirname "$0")" && pwd)
state=/run/cluster
node=192.168.77.1
volumes=200
export PATH=$cache/bin:$PATH KUBECONFIG=$state/kubeconfig HELM_{CACHE,CONFIG,DATA}_HOME=$state/helm KUBECACHEDIR=$state/cache

isolate() {
  hostname node
  for folder in /run /var/lib /var/log; do mount -t tmpfs tmpfs $folder; done
  mkdir -p $state "$work/logs"
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for entry in $CGROUP_MOUNTS; do
    IFS=: read -r name type options <<<"$entry"
    mkdir "/sys/fs/cgroup/$name"
    mount -t "$type" -o "$options" "$type" "/sys/fs/cgroup/$name"
  done
  printf 'nameserver %s\nsearch svc.cluster.local cluster.local\noptions ndots:5\n' $node >$state/resolv.conf
  mount --bind $state/resolv.conf /etc/resolv.conf
  # Only the settings under net/ belong to a namespace.
  mount --bind /proc/sys/net /proc/sys/net
  mount --rbind /proc/sys /proc/sys
  mount -o remount,bind,ro /proc/sys
  # The kubelet exits unless these settings have these values. It gets plain files, so the kernel's stay as they are.
  for setting in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
    echo "${setting#*=}" >"$state/${setting//[\/=]/-}"
    mount --bind "$state/${setting//[\/=]/-}" "/proc/sys/${setting%=*}"
  done
  mount --make-rshared /
}

network() {
  ip link add eth0 type veth peer name eth1
  ip address add $node/24 dev eth0
  ip link add cni0 address 02:00:00:00:00:01 type bridge
  ip address add 10.244.0.1/24 dev cni0
  for link in lo eth0 eth1 cni0; do ip link set $link up; done
  ip route add 10.96.0.0/16 dev cni0
  echo 1 >/proc/sys/net/ipv4/ip_forward
  echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
}

credentials() {
  local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
  local leaf=(-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE)
  "${new[@]}" -keyout ca.key -out ca.crt -subj /CN=cluster
  "${new[@]}" "${leaf[@]}" -keyout api.key -out api.crt -subj /CN=api -addext subjectAltName=IP:$node,IP:10.96.0.1
  "${new[@]}" "${leaf[@]}" -keyout admin.key -out admin.crt -subj /O=system:masters/CN=admin
  openssl genrsa -out accounts.key 2048
  kubectl config set-cluster test --server=https://$node:6443 --certificate-authority=ca.crt --embed-certs
  kubectl config set-credentials admin --client-certificate=admin.crt --client-key=admin.key --embed-certs
  kubectl config set-context test --cluster=test --user=admin
  kubectl config use-context test
}

start() { "$@" </dev/null >"$work/logs/$1.log" 2>&1 & }

# await COMMAND...: waits up to five minutes until COMMAND succeeds.
await() {
  local deadline=$((SECONDS + 300))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || { echo "timed out: $*; see $work/logs" >&2 && exit 2; }
    sleep 1
  done
}

components() {
  mkdir cni
  cp "$config/bridge.conflist" cni/
  sed "s|WORK|$work|; s|CACHE|$cache|" "$config/containerd.toml" >containerd.toml
  start containerd --config containerd.toml
  start etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
  start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=$node --advertise-address=$node \
    --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/16 \
    --client-ca-file=ca.crt --tls-cert-file=api.crt --tls-private-key-file=api.key \
    --service-account-issuer=https://kubernetes --service-account-{key,signing-key}-file=accounts.key \
    --kubelet-client-certificate=admin.crt --kubelet-client-key=admin.key --kubelet-preferred-address-types=InternalIP
  await ctr version
  for archive in "$cache"/images/*.tar; do ctr -n k8s.io images import "$archive"; done
  await kubectl get --raw /readyz
  local alone=(--kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0)
  start kube-controller-manager "${alone[@]}" --service-account-private-key-file=accounts.key --root-ca-file=ca.crt \
    --flex-volume-plugin-dir=$state/plugins
  start kube-scheduler "${alone[@]}"
  start kubelet --kubeconfig="$KUBECONFIG" --config="$config/kubelet.yaml" --node-ip=$node
  # With zeros, kube-proxy leaves the kernel's connection tracking settings alone.
  start kube-proxy --kubeconfig="$KUBECONFIG" --proxy-mode=nftables --cluster-cidr=10.244.0.0/24 --oom-score-adj=0 \
    --conntrack-{max-per-core,tcp-timeout-established,tcp-timeout-close-wait}=0
  start coredns -conf "$config/Corefile"
}

# Prints a default StorageClass and its volumes. Each claim uses one up.
storage() {
  cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
  mkdir -p $(seq -f "$work/volumes/%g/lost+found" $volumes)
  for number in $(seq $volumes); do
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-$number }
spec:
  capacity: { storage: 100Gi }
  accessModes: [ReadWriteOnce]
  storageClassName: local
  local: { path: $work/volumes/$number }
  nodeAffinity:
    required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] }
END
  done
}

isolate
network
pushd $state >/dev/null
{
  credentials 2>&1
  components
  storage | kubectl create -f -
  await kubectl wait --for=condition=Ready node/node
} >"$work/logs/setup.log"
popd >/dev/null
"$@"
