/** The network namespace of one pod, attached to the bridge of isolation.ts. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

const run = promisify(execFile);

const CREATE_NETWORK = `set -e
ip netns add "$1"
ip link add "$2" type veth peer name eth0 netns "$1"
ip link set "$2" master pods up
ip -n "$1" address add "$3/16" dev eth0
ip -n "$1" link set eth0 up
ip -n "$1" link set lo up`;

export async function createNetwork(name: string, address: string): Promise<void> {
  const link = `pod${address.split('.').slice(2).join('-')}`;
  await run('sh', ['-c', CREATE_NETWORK, 'sh', name, link, address]);
}

export async function deleteNetwork(name: string): Promise<void> {
  await run('ip', ['netns', 'delete', name]);
}
