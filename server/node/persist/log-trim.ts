/**
 * Computes how far to trim the Raft log. It keeps a tail for slightly lagging followers and every entry that an active
 * follower still needs, unless the log exceeds its size limits.
 */
import { USUAL_BUDGET } from '../../lib/memory-budget.ts';
import type { PeerStatus } from '../../raft/progress.ts';
import type { LogIndex } from '../../raft/types.ts';
import type { NodeOptions } from '../options.ts';

export interface LogView {
  /** The index just before the first entry of the log. */
  readonly startIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly logBytes: number;
  /** Replication progress of the peers. Empty unless this member is the leader. */
  readonly peers: readonly Pick<PeerStatus, 'match' | 'mode' | 'recentActive' | 'wasActive'>[];
}

export interface NeededLog {
  /** The store has the applied state up to this index, and flushes it before it drops those entries from the disk. */
  readonly writtenIndex: LogIndex;
  /** The lowest index of a snapshot being sent, after which the log must be kept. Infinity if none is being sent. */
  readonly neededIndex: LogIndex;
}

export type TrimOptions = Pick<
  NodeOptions,
  'snapshotCount' | 'snapshotCatchUpEntries' | 'logBytesMax' | 'logEntriesMax'
>;

type LogSize = Omit<LogView, 'peers'>;

export function isTrimDue(log: LogSize, writtenIndex: LogIndex, options: TrimOptions): boolean {
  return writtenIndex - log.startIndex > options.snapshotCount || exceedsLimits(log, options);
}

function exceedsLimits({ startIndex, lastIndex, logBytes }: LogSize, options: TrimOptions): boolean {
  const { logBytesMax = USUAL_BUDGET.logBytesMax, logEntriesMax = USUAL_BUDGET.logEntriesMax } = options;
  return logBytes > logBytesMax || lastIndex - startIndex > logEntriesMax;
}

/** Returns the new start index of the log, or undefined if nothing should be trimmed. */
export function trimTarget(log: LogView, needed: NeededLog, options: TrimOptions): LogIndex | undefined {
  const { startIndex } = log;
  const { writtenIndex, neededIndex } = needed;
  if (!isTrimDue(log, writtenIndex, options)) return undefined;
  const isFull = exceedsLimits(log, options);
  const wanted = Math.min(writtenIndex - options.snapshotCatchUpEntries, neededIndex);
  const kept = Math.min(wanted, ...log.peers.filter(isReplicating).map(({ match }) => match));
  // An oversized log drops its older half even if a follower needs it. Followers that lag less can still catch up from
  // the newer half.
  const half = Math.min(startIndex + Math.ceil((writtenIndex - startIndex) / 2), neededIndex);
  const target = isFull ? Math.max(kept, half) : kept;
  return target > startIndex ? target : undefined;
}

/**
 * Whether a peer is active and receiving log entries rather than a snapshot. The leader keeps the entries after such a
 * peer's match index, so that it needs no snapshot. Under a new leader, that index is 0 until the peer responds.
 */
function isReplicating({ mode, recentActive, wasActive }: LogView['peers'][number]): boolean {
  return (recentActive || wasActive) && mode !== 'snapshot';
}
