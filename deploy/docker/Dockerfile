# Image of one member, for amd64 and arm64. Build it from the repository root:
#
#   docker build -f deploy/docker/Dockerfile -t quorate:0.12.0 .
#
# For a reproducible release build, pin both base images by digest.
ARG NODE_IMAGE=node:26-trixie-slim
ARG BASE_IMAGE=debian:trixie-slim

# This stage runs on the target platform, for which npm picks RocksDB's native binding. npm ignores a failed download of that
# optional package, so the last command loads it. Both base images must have the same C library.
FROM $NODE_IMAGE AS modules
WORKDIR /build
COPY package.json package-lock.json ./
RUN npm ci --omit=dev --omit=peer && node -e 'require("@harperfast/rocksdb-js")'

# The build output is JavaScript, so this stage needs no emulation.
FROM --platform=$BUILDPLATFORM $NODE_IMAGE AS code
WORKDIR /build
COPY . .
# `npm ci` runs the `prepare` script, which compiles the sources.
RUN npm ci && mkdir /empty /commands \
  && ln -s ../../lib/quorate/dist/server/quorate.cjs /commands/quorate \
  && ln -s ../../lib/quorate/dist/ctl/quoratectl.cjs /commands/quoratectl

FROM $NODE_IMAGE AS node

# The final stage has no npm, no compiler and no RUN. The layers that change most often come last.
FROM $BASE_IMAGE
COPY --from=node /usr/local/bin/node /usr/local/bin/node
# Node.js needs this library, and the base image lacks it.
COPY --from=node /usr/lib/*-linux-gnu/libatomic.so.1 /usr/lib/
COPY --from=modules /build/node_modules /usr/lib/quorate/node_modules
COPY --from=code /build/package.json /build/LICENSE /usr/lib/quorate/
COPY --from=code /build/dist /usr/lib/quorate/dist
COPY --from=code /commands /usr/local/bin
# Docker copies the owner of this directory to a new named volume.
COPY --from=code --chown=65532:65532 /empty /var/lib/quorate

# MALLOC_ARENA_MAX keeps glibc from retaining freed memory in a separate arena for each thread.
ENV QUORATE_DATA_DIR=/var/lib/quorate/data \
  MALLOC_ARENA_MAX=2
EXPOSE 2379 2380 2381
# The user is numeric because Kubernetes cannot verify runAsNonRoot for a user name.
USER 65532:65532
# The Node.js heap holds all current keys and values. It gets half of the container's memory, without the default 4 GiB cap.
# The other half is for the Raft log, disk buffers, requests and responses.
ENTRYPOINT ["node", "--max-old-space-size-percentage=50", "/usr/lib/quorate/dist/server/quorate.cjs"]

ARG VERSION=0.12.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="Quorate" \
  org.opencontainers.image.description="Coordination service for Node.js that speaks etcd's v3 API" \
  org.opencontainers.image.licenses="Apache-2.0" \
  org.opencontainers.image.version=$VERSION \
  org.opencontainers.image.revision=$REVISION
