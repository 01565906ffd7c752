#!/usr/bin/env bash
# Downloads conda-forge's build of the Kubernetes API server into the tests' cache folder. Installs nothing else.
set -euo pipefail

release=1.34.3
target=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/kubernetes-1.34
[ ! -x "$target/kube-apiserver" ] || exit 0

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
micromamba create --quiet --yes --prefix "$scratch/files" --channel conda-forge "kubernetes-server=$release"
mkdir -p "$target"
cp -L "$scratch/files/bin/kube-apiserver" "$scratch/kube-apiserver"
mv "$scratch/kube-apiserver" "$target/"
