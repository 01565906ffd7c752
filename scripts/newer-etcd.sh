#!/usr/bin/env bash
# Downloads etcd, etcdctl and etcdutl 3.5 from a newer Debian release into the tests' cache folder, without changing
# any installed package.
set -euo pipefail

release=trixie
target=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/etcd-3.5
[ ! -x "$target/etcd" ] || exit 0

mirror=$(bash "$(dirname "$0")/debian-mirror.sh")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
chmod 755 "$scratch"
mkdir -p "$scratch"/{etc/preferences.d,state/lists/partial,cache/archives/partial} "$target"
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
echo "deb [signed-by=$keyring] $mirror $release main" >"$scratch/etc/sources.list"

apt() {
  apt-get -q -o "Dir::Etc=$scratch/etc" -o "Dir::State=$scratch/state" -o "Dir::Cache=$scratch/cache" \
    -o Dir::State::status=/var/lib/dpkg/status -o Acquire::Retries=3 -o APT::Sandbox::User= "$@"
}
cd "$scratch"
apt update
apt download etcd-client etcd-server
for package in ./*.deb; do dpkg -x "$package" files; done
mv files/usr/bin/{etcdctl,etcdutl,etcd} "$target/"
