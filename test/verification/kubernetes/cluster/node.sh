#!/usr/bin/env bash
# node.sh NUMBER
# Runs the node node-NUMBER (1 to 9) in a sandbox inside that of the control plane. The caller attaches its eth0.
set -euo pipefail

machine=node-$1 own_host=1$1
source "$(dirname "$0")/machine.sh"

# The kubelet exits unless these settings have these values. It gets plain files, so the kernel's stay as they are.
for setting in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do
  echo "${setting#*=}" >"/run/${setting//[\/=]/-}"
  mount --bind "/run/${setting//[\/=]/-}" "/proc/sys/${setting%=*}"
done
mount --make-rshared /

await ip link show eth0
join_network "$own_host"
ip link add cni0 address 02:00:00:00:01:01 up type bridge
ip address add "10.244.$own_host.1/24" dev cni0
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables

export CONTAINERD_ADDRESS=$state/$machine.sock
mkdir /run/cni
sed "s|HOST|$own_host|" "$config/bridge.conflist" >/run/cni/bridge.conflist
sed "s|WORK|$work/$machine|; s|CACHE|$cache|" "$config/containerd.toml" >/run/containerd.toml
start containerd --config /run/containerd.toml --address "$CONTAINERD_ADDRESS"
await ctr version
for archive in "$cache"/images/*.tar; do ctr -n k8s.io images import "$archive"; done
create_volumes local 5 "operator: In, values: [$machine]"
start kubelet --kubeconfig="$KUBECONFIG" --config="$config/kubelet.yaml" --node-ip="192.168.77.$own_host" \
  --container-runtime-endpoint="unix://$CONTAINERD_ADDRESS"
start_proxy
wait
