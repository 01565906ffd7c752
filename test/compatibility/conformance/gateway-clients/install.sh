# Puts Patroni and etcd3gw with its tests into the folder `$1/python`, from Debian's packages, and installs nothing.
set -euo pipefail
cd "$1"
mkdir -p packages/partial files
apt-get -q -y install --download-only --no-install-recommends -o Dir::Cache::archives="$PWD/packages" \
  -o Debug::NoLocking=1 -o APT::Sandbox::User= patroni python3-etcd python3-etcd3gw python3-oslotest
for package in packages/*.deb; do dpkg -x "$package" files; done
mv files/usr/lib/python3/dist-packages python
