/** Generates a random request for each kind of session request. */
import { GrantProclaimRequest, GrantReleaseRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import type { Read } from '../../../proto/gen/quorate/v1/session.ts';
import { bytesFrom } from '../../../server/lib/bytes.ts';
import type { SessionRequest } from './call-rules.ts';
import type { ArgumentGenerator } from './argument-generator.ts';
import * as kv from './kv-requests.ts';

type Kind = SessionRequest['$case'];
type ValueOf<K extends Kind> = Extract<SessionRequest, { $case: K }>['value'];

const nothing = (): Record<string, never> => ({});

const VALUES: { readonly [K in Kind]: (generator: ArgumentGenerator) => ValueOf<K> } = {
  read: (generator) => ({ range: kv.range(generator), consistency: consistency(generator) }),
  put: kv.put,
  deleteRange: kv.deletion,
  txn: kv.txn,
  compact: () => ({ revision: 1n, physical: false }),
  leaseGrant: () => ({ TTL: 2n, ID: 0n }),
  leaseRevoke: (generator) => ({ ID: generator.lease() }),
  leaseKeepAlive: (generator) => ({ ID: generator.lease() }),
  leaseTimeToLive: (generator) => ({ ID: generator.lease(), keys: generator.flag() }),
  void: nothing,
  keepSession: nothing,
  cancel: () => ({ number: 0n }),
  grantAcquire: kv.acquire,
  grantRelease: (generator) => GrantReleaseRequest.fromPartial({ attempt: generator.attempt() }),
  grantProclaim: (generator) => GrantProclaimRequest.fromPartial({ attempt: generator.attempt(), token: 1n }),
  grantExtend: (generator) => ({ name: bytesFrom(generator.name()), owner: 'o', durationMs: 1 }),
  grantReleaseOwned: (generator) => ({ name: bytesFrom(generator.name()), owner: 'o' }),
  grantAwait: (generator) => {
    const attempt = generator.attempt();
    const name = bytesFrom(generator.attempts.get(attempt)?.names[0] ?? '');
    return { attempt, name, change: 0n, untilLost: generator.flag(), untilWanted: false, read: [] };
  },
};

export const KINDS = Object.keys(VALUES) as readonly Kind[];

export function randomSessionRequest(kind: Kind, generator: ArgumentGenerator): SessionRequest {
  // TypeScript cannot infer that the value matches its kind.
  return { $case: kind, value: VALUES[kind](generator) } as SessionRequest;
}

function consistency(generator: ArgumentGenerator): Read['consistency'] {
  return generator.pick<Read['consistency']>([
    { $case: 'linearizable', value: {} },
    { $case: 'session', value: { seenRevision: 0n } },
    { $case: 'serializable', value: {} },
    { $case: 'maxStalenessMs', value: 60_000n },
  ]);
}

/** Returns whether the request takes a sequence number in its session. */
export function isWrite({ $case }: SessionRequest): boolean {
  return !['read', 'leaseKeepAlive', 'leaseTimeToLive', 'cancel', 'grantAwait'].includes($case);
}
