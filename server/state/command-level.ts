/**
 * Determines the feature level (like etcd's cluster version) that the cluster must reach before a command is logged.
 * Levels up to the floor matter in forwarded proposals: a leader of 0.11.0 raises the cluster to level 10 by them.
 */
import { NAMES_PER_SMALL_ENTRY_MAX } from './grant/grant-limits.ts';
import { commandFacts, EXPIRING_LOCK_LEVEL, WITHDRAWAL_LEVEL } from './model/command-kinds.ts';
import type { Command, TxnOp } from './model/command.ts';
import type { NewRequest } from './model/grant-entry.ts';
import { RESERVE_LEVEL, reserveUseOf } from './reserve.ts';
import { lookUpOpKind } from './txn/op-kinds.ts';
import { GROUP_LEVEL, RERUN_LEVEL } from './txn/queue-writer.ts';

const SECURE_PEERS_LEVEL = 3;
const COUNT_COMPARE_LEVEL = 5;
const STEAL_AND_LARGE_LOCK_LEVEL = 7;
const FORCED_REVOKE_LEVEL = 7;
const OUTAGE_GRACE_LEVEL = 8;

export function levelOf(command: Command): number {
  if (command.kind === 'leaseGrant' && command.outageGraceMs !== undefined) return OUTAGE_GRACE_LEVEL;
  const reserveLevel = reserveUseOf(command) === undefined ? 0 : RESERVE_LEVEL;
  if (command.kind === 'txn') return Math.max(reserveLevel, levelOfOp(command));
  if (reserveLevel > 0) return reserveLevel;
  if (command.kind === 'grantAcquire') return levelOfAcquire(command);
  if (command.kind === 'grantRelease' && command.unlessExtended === true) return WITHDRAWAL_LEVEL;
  if (command.kind === 'leaseRevoke' && command.isForced === true) return FORCED_REVOKE_LEVEL;
  const isSecure = command.kind === 'changeMember' && command.peerUrls.some((url) => url.startsWith('https:'));
  return isSecure ? SECURE_PEERS_LEVEL : (commandFacts(command)?.level ?? 0);
}

/** Returns the feature level of an acquire request, or of a stored holder. */
function levelOfAcquire({ names, steals, durationMs }: Pick<NewRequest, 'names' | 'steals' | 'durationMs'>): number {
  if (durationMs !== undefined) return EXPIRING_LOCK_LEVEL;
  return steals === true || names.length > NAMES_PER_SMALL_ENTRY_MAX ? STEAL_AND_LARGE_LOCK_LEVEL : 0;
}

function levelOfOp(op: TxnOp): number {
  if (op.kind === 'enqueue' && (op.maxGroupDepth !== undefined || op.leavesGroup === true)) return GROUP_LEVEL;
  if (op.kind === 'enqueue' && op.isRerun === true) return RERUN_LEVEL;
  if (op.kind !== 'txn') return lookUpOpKind(op).level;
  let level = op.compares.some(({ target }) => target === 'count') ? COUNT_COMPARE_LEVEL : 0;
  for (const branch of [op.success, op.failure]) for (const inner of branch) level = Math.max(level, levelOfOp(inner));
  return level;
}
