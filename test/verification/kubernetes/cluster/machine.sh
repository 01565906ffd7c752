# Shared by control-plane.sh and node.sh. Sourcing it gives a new sandbox the mounts of a machine named $machine.

if [ -z "${CGROUP_MOUNTS:-}" ] || [ $PPID != 1 ]; then
  echo "$0 changes mounts and networks: run it through sandbox.sh" >&2
  exit 2
fi

config=$(cd "$(dirname "$0")" && pwd)
cache=$QUORATE_KUBERNETES_CACHE work=$QUORATE_KUBERNETES_WORK
# All machines share this folder.
state=/run/cluster
control_plane=192.168.77.1

hostname "$machine"
for folder in /run /var/lib /var/log; do mount -t tmpfs tmpfs $folder; done
mkdir -p $state /run/netns "$work/state" "$work/logs/$machine"
mount --bind "$work/state" $state
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
for entry in $CGROUP_MOUNTS; do
  IFS=: read -r name type options <<<"$entry"
  mkdir "/sys/fs/cgroup/$name"
  mount -t "$type" -o "$options" "$type" "/sys/fs/cgroup/$name"
done
printf 'nameserver %s\nsearch svc.cluster.local cluster.local\noptions ndots:5\n' $control_plane >/run/resolv.conf
mount --bind /run/resolv.conf /etc/resolv.conf
# Only the settings under net/ belong to a namespace.
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys

start() { "$@" </dev/null >"$work/logs/$machine/$1.log" 2>&1 & }

# await COMMAND...: waits up to five minutes until COMMAND succeeds.
await() {
  local deadline=$((SECONDS + 300))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || { echo "timed out: $*; see $work/logs" >&2 && exit 2; }
    sleep 1
  done
}

# join_network HOST: gives eth0 the address 192.168.77.HOST, and routes to the pods of the other machines.
join_network() {
  ip link set lo up
  ip link set eth0 address "02:00:00:00:00:$1" up
  ip address add "192.168.77.$1/24" dev eth0
  ip route add 10.96.0.0/16 dev eth0
  for host in 1 {11..19}; do
    [ "$host" != "$1" ] || continue
    # Without ARP, packets to a disconnected machine cause no error, as in a cloud network.
    ip neighbour add "192.168.77.$host" lladdr "02:00:00:00:00:$host" dev eth0 nud permanent
    ip route add "10.244.$host.0/24" via "192.168.77.$host"
  done
}

start_proxy() {
  # With zeros, kube-proxy leaves the kernel's connection tracking settings alone.
  start kube-proxy --kubeconfig="$KUBECONFIG" --proxy-mode=nftables --cluster-cidr=10.244.0.0/16 --oom-score-adj=0 \
    --conntrack-{max-per-core,tcp-timeout-established,tcp-timeout-close-wait}=0
}

# create_volumes CLASS COUNT NODES: creates volumes for the nodes that match the expression. Each claim uses one up.
create_volumes() {
  for volume in $(seq -f "$machine-%g" "$2"); do
    mkdir -p "$work/volumes/$volume/lost+found"
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: $volume }
spec:
  capacity: { storage: 100Gi }
  accessModes: [ReadWriteOnce]
  storageClassName: $1
  local: { path: $work/volumes/$volume }
  nodeAffinity:
    required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, $3 }] }] }
END
  done | kubectl create -f -
}
