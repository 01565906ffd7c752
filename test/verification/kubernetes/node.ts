/** The nodes of the test cluster. Each runs in a sandbox of its own, on the bridge of the control plane. */
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

const START_TIMEOUT_MS = 300_000;
const sandboxes = new Map<string, ChildProcess>();

const script = (name: string): string => join(import.meta.dirname, 'cluster', name);
const shell = (text: string) => promisify(execFile)('bash', ['-e', '-c', text], { timeout: START_TIMEOUT_MS });

/** Returns the path of a node's network namespace. */
export const networkOf = (node: string): string => `/run/netns/${node}`;

/** Starts a new node, and resolves when it is ready. */
export async function addNode(): Promise<void> {
  const number = sandboxes.size + 1;
  const node = `node-${number}`;
  writeFileSync(networkOf(node), '');
  const env = { ...process.env, NETWORK_FILE: networkOf(node) };
  const args = [script('sandbox.sh'), script('node.sh'), String(number)];
  sandboxes.set(node, spawn('bash', args, { env, stdio: ['ignore', 'ignore', 'inherit'] }));
  await shell(`
    until mountpoint --quiet ${networkOf(node)}; do sleep 0.1; done
    ip link add ${node} master eth0 up type veth peer name eth0 netns ${node}
    kubectl wait --for=create node/${node} --timeout=5m
    kubectl wait --for=condition=Ready node/${node} --timeout=5m`);
}

/** Drops all packets from and to a node. Its processes keep running. */
export async function disconnect(node: string): Promise<void> {
  await shell(`ip link set ${node} nomaster`);
}

export async function reconnect(node: string): Promise<void> {
  await shell(`ip link set ${node} master eth0`);
}

/** Kills all processes of a node. */
export async function powerOff(node: string): Promise<void> {
  const sandbox = sandboxes.get(node);
  assert.ok(sandbox !== undefined, `${node} does not exist`);
  sandbox.kill();
  await once(sandbox, 'exit');
}
