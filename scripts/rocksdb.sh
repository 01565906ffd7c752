#!/usr/bin/env bash
# Adds RocksDB to this checkout, so that its tests run and new members use it. Repeat it after `npm ci`.
# The first run compiles RocksDB into the tests' cache folder, with g++, make and python3, in about ten minutes.
set -euo pipefail
cd "$(dirname "$0")/.."

target=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/rocksdb-5.2
package=$target/node_modules/rocksdb
if [ ! -f "$package/build/Release/leveldown.node" ]; then
  install -D -m 644 -t "$target" deploy/docker/rocksdb/package*.json
  npm ci --prefix "$target" --ignore-scripts
  # The sources predate C++20, and rely on standard headers that included <cstdint> before GCC 13.
  CXXFLAGS='-std=gnu++17 -include cstdint -w' npm explore --prefix "$target" rocksdb -- \
    node-gyp rebuild --jobs=max --nodedir="$(node -p 'path.resolve(process.execPath, "../..")')"
fi
ln -sfn "$package" node_modules/rocksdb
