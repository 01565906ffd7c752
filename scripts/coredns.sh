#!/usr/bin/env bash
# Downloads conda-forge's build of CoreDNS into the tests' cache folder. Installs nothing else.
set -euo pipefail

release=1.8.4
target=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/coredns-1.8
[ ! -x "$target/coredns" ] || exit 0

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
micromamba create --quiet --yes --no-deps --prefix "$scratch/files" --channel conda-forge "coredns=$release"
mkdir -p "$target"
cp -L "$scratch/files/bin/coredns" "$scratch/coredns"
mv "$scratch/coredns" "$target/"
