/** Generates a random request for each kind of session request. */
import { GrantProclaimRequest, GrantReleaseRequest } from '@quorate/proto/quorate/v1/coordination.js';
import type { Read } from '@quorate/proto/quorate/v1/session.js';
import { bytesFrom } from '../../../server/lib/bytes.js';
import type { Asked } from './call-rules.js';
import type { Draw } from './draw.js';
import * as kv from './kv-requests.js';

type Kind = Asked['$case'];
type ValueOf<K extends Kind> = Extract<Asked, { $case: K }>['value'];

const nothing = (): Record<string, never> => ({});

const VALUES: { readonly [K in Kind]: (draw: Draw) => ValueOf<K> } = {
  read: (draw) => ({ range: kv.range(draw), consistency: consistency(draw) }),
  put: kv.put,
  deleteRange: kv.deletion,
  txn: kv.txn,
  compact: () => ({ revision: 1n, physical: false }),
  leaseGrant: () => ({ TTL: 2n, ID: 0n }),
  leaseRevoke: (draw) => ({ ID: draw.lease() }),
  leaseKeepAlive: (draw) => ({ ID: draw.lease() }),
  leaseTimeToLive: (draw) => ({ ID: draw.lease(), keys: draw.flag() }),
  void: nothing,
  keepSession: nothing,
  cancel: () => ({ number: 0n }),
  grantAcquire: kv.acquire,
  grantRelease: (draw) => GrantReleaseRequest.fromPartial({ attempt: draw.attempt() }),
  grantProclaim: (draw) => GrantProclaimRequest.fromPartial({ attempt: draw.attempt(), token: 1n }),
  grantAwait: (draw) => {
    const attempt = draw.attempt();
    const name = bytesFrom(draw.attempts.get(attempt)?.names[0] ?? '');
    return { attempt, name, change: 0n, untilLost: draw.flag(), untilWanted: false };
  },
};

export const KINDS = Object.keys(VALUES) as readonly Kind[];

export function askedOf(kind: Kind, draw: Draw): Asked {
  // TypeScript cannot infer that the value matches its kind.
  return { $case: kind, value: VALUES[kind](draw) } as Asked;
}

function consistency(draw: Draw): Read['consistency'] {
  return draw.pick<Read['consistency']>([
    { $case: 'linearizable', value: {} },
    { $case: 'session', value: { seenRevision: 0n } },
    { $case: 'serializable', value: {} },
    { $case: 'maxStalenessMs', value: 60_000n },
  ]);
}

/** Returns whether the request takes a sequence number in its session. */
export function isWrite({ $case }: Asked): boolean {
  return !['read', 'leaseKeepAlive', 'leaseTimeToLive', 'cancel', 'grantAwait'].includes($case);
}
