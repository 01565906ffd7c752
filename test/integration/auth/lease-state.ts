/** Creates, as root, the state that requests refer to: leases with attached keys and locks, and acquire attempts. */
import { GrantAcquireRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import { TxnRequest } from '../../../proto/gen/etcd/kv.ts';
import { bytesFrom } from '../../../server/lib/bytes.ts';
import type { SessionRequest, LeaseState } from './call-rules.ts';
import type { ArgumentGenerator } from './argument-generator.ts';
import type { Attached } from './rights.ts';
import type { UserSession } from './user-session.ts';

const OPS_MAX = 128;

/** Waits until the predicate is true. */
export type Until = (holds: () => boolean) => Promise<void>;

export async function createLeaseState(
  until: Until,
  root: UserSession,
  cases: readonly { readonly generator: ArgumentGenerator }[],
): Promise<LeaseState> {
  const leases = new Map(cases.flatMap(({ generator }) => [...generator.leases]));
  const attempts = new Map(cases.flatMap(({ generator }) => [...generator.attempts]));
  const attemptOn = new Map([...attempts].map(([attempt, { lease }]) => [lease, attempt]));
  await sendAll(until, root, [
    ...[...leases.keys()].map((ID): SessionRequest => ({ $case: 'leaseGrant', value: { ID, TTL: 600n } })),
    ...attachKeys(leases),
    ...[...leases].flatMap(([lease, { names }]) => attachNames(lease, names, attemptOn.get(lease) ?? `on ${lease}`)),
  ]);
  return { leases, attempts: new Map([...attempts].map(([attempt, { names }]) => [attempt, names])) };
}

/** Returns transactions that attach the keys to their leases, with at most `OPS_MAX` puts each. */
function attachKeys(leases: ReadonlyMap<bigint, Attached>): readonly SessionRequest[] {
  const puts = [...leases].flatMap(([lease, { keys }]) =>
    keys.map((key) => ({ request: { $case: 'requestPut', value: { key: bytesFrom(key), lease } } }) as const),
  );
  return Array.from({ length: Math.ceil(puts.length / OPS_MAX) }, (_, place) => {
    const success = puts.slice(place * OPS_MAX, (place + 1) * OPS_MAX);
    return { $case: 'txn', value: TxnRequest.fromPartial({ success }) };
  });
}

function attachNames(lease: bigint, names: readonly string[], attempt: string): readonly SessionRequest[] {
  if (names.length === 0) return [];
  const value = GrantAcquireRequest.fromPartial({ attempt, lease, names: names.map(bytesFrom) });
  return [{ $case: 'grantAcquire', value }];
}

async function sendAll(until: Until, root: UserSession, requests: readonly SessionRequest[]): Promise<void> {
  const pendingCalls = requests.map((each) => root.send(each));
  await until(() => pendingCalls.every(({ result }) => result !== undefined));
  const failed = pendingCalls.findIndex(({ result }) => result?.detail !== 'done');
  if (failed !== -1) throw new Error(`${requests[failed]?.$case}: ${pendingCalls[failed]?.result?.detail}`);
}
