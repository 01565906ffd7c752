#!/usr/bin/env bash
# sandbox.sh SCRIPT ARGUMENTS...
# Runs SCRIPT as one machine of the test cluster, and returns its exit code. It has its own network, mount, PID and
# cgroup namespaces and no route to the outside, so it changes nothing on the host, and its processes end with SCRIPT.
# Requires root and cgroup v1. If NETWORK_FILE is set, the network namespace is bound to that file.
set -euo pipefail

if [ ! -d /sys/fs/cgroup/cpuset ]; then
  echo 'the test cluster requires cgroup v1' >&2
  exit 2
fi

# Under a cgroup namespace, the kubelet takes these groups for the roots of the hierarchies.
groups=()
mounts=()
while read -r _ path type options _; do
  [[ $type == cgroup* ]] || continue
  own=$(awk -F: -v name="${path##*/}" '$2 ~ "(^|[,=])" name "(,|$)" || (name == "unified" && $1 == 0) { print $3 }' /proc/self/cgroup)
  groups+=("$path${own%/}/quorate-test-$$")
  mounts+=("${path##*/}:$type:$options")
done < <(sort --unique --key=2,3 /proc/mounts) # Inside a sandbox, each hierarchy is mounted twice.

cleanup() {
  # Killing `unshare` kills the namespace's init process, and with it every process of the sandbox.
  [ -z "${sandbox:-}" ] || { kill -KILL "$sandbox" && wait "$sandbox"; } 2>/dev/null || true
  for group in "${groups[@]}"; do
    for _ in {1..100}; do
      [ -d "$group" ] || break
      find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.2
    done
  done
}
trap cleanup EXIT

for group in "${groups[@]}"; do
  mkdir "$group"
  for file in cpuset.cpus cpuset.mems; do [ ! -f "$group/$file" ] || cat "$group/../$file" >"$group/$file"; done
done
(
  for group in "${groups[@]}"; do echo "$BASHPID" >"$group/cgroup.procs"; done
  CGROUP_MOUNTS=${mounts[*]} exec unshare "--net${NETWORK_FILE:+=$NETWORK_FILE}" --mount --pid --uts --ipc --cgroup \
    --fork --kill-child --mount-proc catatonit -- bash "$@"
) <&0 &
sandbox=$!
wait "$sandbox"
