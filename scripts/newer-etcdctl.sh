#!/usr/bin/env bash
# Downloads etcdctl from a newer Debian release into the tests' cache folder, without changing any installed
# package. Uses the mirror that apt is configured with.
set -euo pipefail

release=trixie
target=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/etcdctl-3.5
[ ! -x "$target/etcdctl" ] || exit 0

# shellcheck source=/dev/null
installed=$(. /etc/os-release && echo "$VERSION_CODENAME")
mirror=$(apt-get indextargets --format '$(CREATED_BY) $(RELEASE) $(COMPONENT) $(REPO_URI)' |
  sed -n "s/^Packages $installed main //p")
[ -n "$mirror" ] || { echo "apt knows no mirror of Debian $installed" >&2 && exit 1; }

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
apt download etcd-client
dpkg -x etcd-client_*.deb files
mv files/usr/bin/etcdctl "$target/"
