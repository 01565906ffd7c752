/** Packet filter rules in the namespaces of the drills: partitions, and one address that balances TCP connections. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { isIsolated, missingRequirement, runIsolated } from '../../drills/pods/isolation.ts';

export const SERVICE_ADDRESS = '10.77.0.2';

/** Runs this program again in new namespaces, and exits with its code. Returns only inside these namespaces. */
export async function enterNamespaces(): Promise<void> {
  if (!isIsolated) {
    const reason = missingRequirement(['nft', 'strace', 'haproxy', 'nginx']);
    if (reason !== undefined) console.error(`the failure benchmarks cannot run here: ${reason}`);
    process.exit(reason === undefined ? await runIsolated() : 2);
  }
  // PID 1 of a namespace receives only the signals that it has handlers for.
  process.once('SIGINT', () => process.exit(130));
  await nft(
    'add table bridge faults',
    'add chain bridge faults cuts',
    'add chain bridge faults members { type filter hook postrouting priority 0; jump cuts; }',
    'add chain bridge faults clients { type filter hook input priority 0; jump cuts; }',
    'add table ip service',
    'add chain ip service balance { type nat hook output priority -100; }',
  );
}

/** Silently drops all packets in these directions, and lets all others pass. */
export function dropPackets(...directions: readonly (readonly [from: string[], to: string[]])[]): Promise<void> {
  return nft(
    'flush chain bridge faults cuts',
    ...directions.map(
      ([from, to]) => `add rule bridge faults cuts ip saddr {${from.join()}} ip daddr {${to.join()}} drop`,
    ),
  );
}

/** Sends each new connection to SERVICE_ADDRESS to a random one of `addresses`, as kube-proxy does. */
export function balanceOver(addresses: readonly string[]): Promise<void> {
  const choices = addresses.map((address, index) => `${index}: ${address}`).join();
  return nft(
    'flush chain ip service balance',
    `add rule ip service balance ip daddr ${SERVICE_ADDRESS} dnat to numgen random mod ${addresses.length} map {${choices}}`,
  );
}

async function nft(...commands: readonly string[]): Promise<void> {
  assert.ok(isIsolated, "the machine's own packet filter must not change");
  await promisify(execFile)('nft', [commands.join('; ')]);
}
