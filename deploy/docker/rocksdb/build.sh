#!/bin/sh
# build.sh ENGINE
# Leaves the package rocksdb in node_modules, compiled for this machine. Its prebuilt binding aborts the process.
# With the ENGINE classic-level, node_modules stays empty.
set -eu

mkdir node_modules
case $1 in
  rocksdb) ;;
  classic-level) exit ;;
  *) echo "ENGINE is \"$1\": it must be rocksdb or classic-level" >&2 && exit 2 ;;
esac

apt-get update
apt-get install --yes --no-install-recommends g++ make python3
npm ci --ignore-scripts
cd node_modules/rocksdb
# The sources predate C++20, and rely on standard headers that included <cstdint> before GCC 13.
CXXFLAGS='-std=gnu++17 -include cstdint -w' \
  node /usr/local/lib/node_modules/npm/node_modules/node-gyp/bin/node-gyp.js rebuild --nodedir=/usr/local --jobs=max
strip -o leveldown.node build/Release/leveldown.node
rm -r build deps prebuilds
mkdir -p build/Release
mv leveldown.node build/Release/
# Fails the build if the binding does not load.
node -e 'require(".")'
