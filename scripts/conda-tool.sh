#!/usr/bin/env bash
# Downloads conda-forge's build of a program into the tests' cache folder. Installs nothing else.
set -euo pipefail

program=${1:-} binary=
case $program in
  actionlint) package=actionlint=1.7.12 folder=actionlint-1.7 ;;
  coredns) package=coredns=1.8.4 folder=coredns-1.8 ;;
  kube-apiserver) package=kubernetes-server=1.34.3 folder=kubernetes-1.34 ;;
  nginx) package=nginx=1.30.0 folder=nginx-1.30 binary=sbin/nginx ;;
  *) echo "unknown program '$program': use actionlint, coredns, kube-apiserver or nginx" >&2 && exit 2 ;;
esac
target=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/$folder
[ ! -x "$target/$program" ] || exit 0

# nginx needs the shared libraries of its environment, which cannot be moved.
if [ -n "$binary" ]; then
  micromamba create --quiet --yes --prefix "$target" --channel conda-forge "$package"
  exec ln -s "$binary" "$target/$program"
fi

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
micromamba create --quiet --yes --no-deps --prefix "$scratch/files" --channel conda-forge "$package"
mkdir -p "$target"
cp -L "$scratch/files/bin/$program" "$scratch/$program"
mv "$scratch/$program" "$target/"
