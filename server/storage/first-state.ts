/** The records that a new member writes before its first log entry. */
import type { MemberRecord, StateWrite } from '../state/model/result.ts';
import * as codec from './codec/codec.ts';
import { appliedSubkey, metaKey } from './codec/keys.ts';
import { activeOp, hardStateOp, identityOp, metaPut, statePut } from './codec/record-ops.ts';
import type { EngineOp } from './engine/engine.ts';
import { formatAt } from './formats.ts';
import type { MemberIdentity } from './data-dir/identity.ts';
import type { AppliedPoint } from './member-store.ts';

export const FIRST_GENERATION = 1;

/**
 * The position at which the Raft log starts in a cluster whose initial state is not empty, as after a restore. That
 * state is not in the log, so new members need a snapshot. Entry 1 counts as trimmed, which forces a leader of any
 * release to send one.
 */
export const SEEDED_LOG_START = { index: 1, term: 0 } as const;

/** Returns the operations that write a new member's metadata and last applied log position, but no other state. */
export function firstRecords(identity: MemberIdentity, applied: AppliedPoint): readonly EngineOp[] {
  const { index, term, conf, level } = applied;
  return [
    identityOp(identity, { format: formatAt(level), level }),
    metaPut(metaKey.boot, codec.encodeNumber(0)),
    hardStateOp({ term, vote: 0n, commit: index }),
    activeOp({ generation: FIRST_GENERATION, logStart: { index, term, conf } }),
    statePut(FIRST_GENERATION, appliedSubkey, codec.encodeApplied(applied)),
  ];
}

export function memberWrite(member: MemberRecord): StateWrite {
  return { kind: 'member', member };
}

/** Returns the writes that start fencing tokens and IDs at `number`, and the history at `revision`. */
export function seedCounters(number: number, revision: number): readonly StateWrite[] {
  return [
    { kind: 'compacted', revision },
    { kind: 'sessionClock', clock: { timeMs: 0, lastId: number } },
    { kind: 'grantClock', clock: { lastPlace: number, lastToken: number, changes: number } },
  ];
}
