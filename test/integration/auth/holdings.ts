/** Creates, as root, the state that requests refer to: leases with attached keys and locks, and acquire attempts. */
import { GrantAcquireRequest } from '@quorate/proto/quorate/v1/coordination.js';
import { TxnRequest } from '@quorate/proto/etcd/kv.js';
import { bytesFrom } from '../../../server/lib/bytes.js';
import type { Asked, Holdings } from './call-rules.js';
import type { Draw } from './draw.js';
import type { Attached } from './rights.js';
import type { SessionLine } from './session-line.js';

const OPS_MAX = 128;

/** Waits until the predicate is true. */
export type Until = (holds: () => boolean) => Promise<void>;

export async function placeHoldings(
  until: Until,
  root: SessionLine,
  cases: readonly { readonly draw: Draw }[],
): Promise<Holdings> {
  const leases = new Map(cases.flatMap(({ draw }) => [...draw.leases]));
  const attempts = new Map(cases.flatMap(({ draw }) => [...draw.attempts]));
  const attemptOn = new Map([...attempts].map(([attempt, { lease }]) => [lease, attempt]));
  await ask(until, root, [
    ...[...leases.keys()].map((ID): Asked => ({ $case: 'leaseGrant', value: { ID, TTL: 600n } })),
    ...attachKeys(leases),
    ...[...leases].flatMap(([lease, { names }]) => attachNames(lease, names, attemptOn.get(lease) ?? `on ${lease}`)),
  ]);
  return { leases, attempts: new Map([...attempts].map(([attempt, { names }]) => [attempt, names])) };
}

/** Returns transactions that attach the keys to their leases, with at most `OPS_MAX` puts each. */
function attachKeys(leases: ReadonlyMap<bigint, Attached>): readonly Asked[] {
  const puts = [...leases].flatMap(([lease, { keys }]) =>
    keys.map((key) => ({ request: { $case: 'requestPut', value: { key: bytesFrom(key), lease } } }) as const),
  );
  return Array.from({ length: Math.ceil(puts.length / OPS_MAX) }, (_, place) => {
    const success = puts.slice(place * OPS_MAX, (place + 1) * OPS_MAX);
    return { $case: 'txn', value: TxnRequest.fromPartial({ success }) };
  });
}

function attachNames(lease: bigint, names: readonly string[], attempt: string): readonly Asked[] {
  if (names.length === 0) return [];
  const value = GrantAcquireRequest.fromPartial({ attempt, lease, names: names.map(bytesFrom) });
  return [{ $case: 'grantAcquire', value }];
}

async function ask(until: Until, root: SessionLine, requests: readonly Asked[]): Promise<void> {
  const pendingCalls = requests.map((wish) => root.ask(wish));
  await until(() => pendingCalls.every(({ answer }) => answer !== undefined));
  const failed = pendingCalls.findIndex(({ answer }) => answer?.said !== 'done');
  if (failed !== -1) throw new Error(`${requests[failed]?.$case}: ${pendingCalls[failed]?.answer?.said}`);
}
