#!/usr/bin/env bash
# control-plane.sh COMMAND...
# Starts the control plane inside the namespaces of sandbox.sh, then runs COMMAND, which adds the nodes.
set -euo pipefail

machine=control-plane
source "$(dirname "$0")/machine.sh"
export PATH=$cache/bin:$PATH KUBECONFIG=$state/kubeconfig HELM_{CACHE,CONFIG,DATA}_HOME=$state/helm KUBECACHEDIR=$state/cache

credentials() {
  local new=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
  local leaf=(-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE)
  "${new[@]}" -keyout ca.key -out ca.crt -subj /CN=cluster
  "${new[@]}" "${leaf[@]}" -keyout api.key -out api.crt -subj /CN=api -addext subjectAltName=IP:$control_plane,IP:10.96.0.1
  "${new[@]}" "${leaf[@]}" -keyout admin.key -out admin.crt -subj /O=system:masters/CN=admin
  openssl genrsa -out accounts.key 2048
  kubectl config set-cluster test --server=https://$control_plane:6443 --certificate-authority=ca.crt --embed-certs
  kubectl config set-credentials admin --client-certificate=admin.crt --client-key=admin.key --embed-certs
  kubectl config set-context test --cluster=test --user=admin
  kubectl config use-context test
}

components() {
  start etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
  start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=$control_plane --advertise-address=$control_plane \
    --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/16 \
    --client-ca-file=ca.crt --tls-cert-file=api.crt --tls-private-key-file=api.key \
    --service-account-issuer=https://kubernetes --service-account-{key,signing-key}-file=accounts.key \
    --kubelet-client-certificate=admin.crt --kubelet-client-key=admin.key --kubelet-preferred-address-types=InternalIP
  await kubectl get --raw /readyz
  local alone=(--kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0)
  start kube-controller-manager "${alone[@]}" --service-account-private-key-file=accounts.key --root-ca-file=ca.crt \
    --flex-volume-plugin-dir=$state/plugins
  start kube-scheduler "${alone[@]}"
  start coredns -conf "$config/Corefile"
}

# The Node has no kubelet. It exists for the kube-proxy through which COMMAND reaches the Services.
objects() {
  kubectl create -f - <<END
apiVersion: v1
kind: Node
metadata: { name: $machine }
spec: { unschedulable: true }
status: { addresses: [{ type: InternalIP, address: $control_plane }] }
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: network, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
  create_volumes network 100 'operator: Exists'
}

ip link add eth0 type bridge
# The bridge is a switch, so the rules of this machine's kube-proxy must not apply to the packets between nodes.
echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables
join_network 1
pushd $state >/dev/null
{
  credentials 2>&1
  components
  objects
  start_proxy
} >"$work/logs/setup.log"
popd >/dev/null
"$@"
