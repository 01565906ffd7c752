#!/usr/bin/env bash
# programs.sh FOLDER
# Puts the programs of the test cluster into FOLDER/bin and FOLDER/cni, from conda-forge and Debian 12.
set -euo pipefail

target=$1
kubernetes=1.34.3

missing=()
for pair in etcd:etcd-server nft:nftables conntrack:conntrack ip:iproute2 catatonit:catatonit runc:runc \
  debootstrap:debootstrap buildah:buildah; do
  command -v "${pair%:*}" >/dev/null || missing+=("${pair#*:}")
done
if [ ${#missing[@]} -gt 0 ]; then
  echo "install the missing programs: apt-get install ${missing[*]}" >&2
  exit 2
fi
[ ! -d "$target/bin" ] || exit 0

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
mkdir -p bin "$target"
micromamba create --quiet --yes --prefix "$scratch/conda" --channel conda-forge \
  kubernetes-{server,node,client}=$kubernetes kubernetes-helm=4.2.0 coredns=1.8.4
cp -L conda/bin/{kube-{apiserver,controller-manager,scheduler,proxy},kubelet,kubectl,helm,coredns} bin/
# Installing containerd would start its service.
apt-get -q -o APT::Sandbox::User= download containerd containernetworking-plugins
for package in ./*.deb; do dpkg -x "$package" debian; done
cp debian/usr/bin/{containerd,containerd-shim-runc-v2,ctr} bin/
cp -rT debian/usr/lib/cni "$target/cni"
mv bin "$target/"
