/** The records that a new member writes before its first log entry. */
import type { MemberRecord, StateWrite } from '../state/model/result.ts';
import { formatAt } from './formats.ts';
import type { MemberIdentity } from './data-dir/identity.ts';
import type { LogContent } from './log/read-log.ts';
import type { AppliedPoint } from './member-store.ts';

export const FIRST_GENERATION = 1;

/**
 * The position at which the Raft log starts in a cluster whose initial state is not empty, as after a restore. That
 * state is not in the log, so new members need a snapshot. Entry 1 counts as trimmed, which forces a leader of any
 * release to send one.
 */
export const SEEDED_LOG_START = { index: 1, term: 0 } as const;

/** Returns the log of a new member, whose state is at `applied`. */
export function firstLog({ clusterId, memberId }: MemberIdentity, applied: AppliedPoint): LogContent {
  const { index, term, conf, level } = applied;
  const start = { boot: 0, generation: FIRST_GENERATION, logStart: { index, term, conf } };
  return {
    metadata: { clusterId, memberId, format: formatAt(level), level, ...start },
    hardState: { term, vote: 0n, commit: index },
    entries: [],
  };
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
