#!/usr/bin/env bash
# Downloads conda-forge's build of actionlint into the tests' cache folder. Installs nothing else.
set -euo pipefail

release=1.7.12
target=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/actionlint-1.7
[ ! -x "$target/actionlint" ] || exit 0

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
micromamba create --quiet --yes --no-deps --prefix "$scratch/files" --channel conda-forge "actionlint=$release"
mkdir -p "$target"
cp -L "$scratch/files/bin/actionlint" "$scratch/actionlint"
mv "$scratch/actionlint" "$target/"
