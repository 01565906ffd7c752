#!/usr/bin/env bash
# sandbox.sh CACHE WORK COMMAND...
# Runs COMMAND beside a one-node Kubernetes cluster, and returns its exit code. The cluster has its own network, mount,
# PID and cgroup namespaces and no route to the outside, so it changes nothing on the machine and ends with COMMAND.
# Requires root and cgroup v1. CACHE is the folder of programs.sh and images.sh; logs and volumes go to WORK.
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
done </proc/mounts

cleanup() {
  # Killing `unshare` kills the namespace's init process, and with it every process of the cluster.
  [ -z "${sandbox:-}" ] || kill -KILL "$sandbox" 2>/dev/null || true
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
  CGROUP_MOUNTS=${mounts[*]} exec unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc \
    catatonit -- bash "$(dirname "$0")/node.sh" "$@"
) <&0 &
sandbox=$!
wait "$sandbox"
