/**
 * Reads a key's history, including deletions, from a member's index. With etcd, it watches the key from
 * the oldest revision, which replays the history of all keys.
 */
import type { Admin, Stream } from '../../client/index.ts';
import { type Event, Event_DeleteCause, Event_EventType } from '../../proto/gen/etcd/mvcc.ts';
import { WatchDefinition, WatchRequest, type WatchResponse } from '../../proto/gen/etcd/watch.ts';
import { KeyspaceDefinition } from '../../proto/gen/quorate/v1/keyspace.ts';
import { Failure, ignoreUnimplemented } from '../core/failure.ts';
import { Entry, readRange } from './keys.ts';
import { singleKey } from './ranges.ts';

export interface Change {
  readonly kind: 'put' | 'delete';
  readonly revision: number;
  /** The key-value pair after a put. Undefined for a deletion. */
  readonly entry: Entry | undefined;
  /** Why the key was deleted. Only Quorate reports this. */
  readonly cause: string | undefined;
}

export interface KeyHistory {
  readonly changes: readonly Change[];
  /** The revision before which the history is compacted, or 0 if it is complete. */
  readonly compactedRevision: number;
  readonly revision: number;
}

const causes: Readonly<Record<number, string>> = {
  [Event_DeleteCause.DELETE]: 'delete',
  [Event_DeleteCause.TXN]: 'txn',
  [Event_DeleteCause.LEASE_EXPIRED]: 'leaseExpired',
  [Event_DeleteCause.LEASE_REVOKED]: 'leaseRevoked',
};

const CALL_CHANGES_MAX = 1_000;
/** Interval between progress requests on the watch stream. */
const PROGRESS_INTERVAL_MS = 100;
/**
 * The watch that reads a key's history ends after this many progress notifications in a row. One is not enough, because
 * etcd 3.4 may send it before it has sent all events.
 */
const IDLE_REPORTS = 3;

/** Selects the newest `limit` changes below the revision `before`. */
export interface HistoryPage {
  readonly before: number;
  readonly limit: number;
}

export async function readHistory(
  admin: Admin,
  key: Buffer,
  timeoutMs: number,
  page: HistoryPage = { before: Infinity, limit: Infinity },
): Promise<KeyHistory> {
  return (await readIndexed(admin, key, page).catch(ignoreUnimplemented)) ?? replayHistory(admin, key, timeoutMs, page);
}

async function readIndexed(admin: Admin, key: Buffer, { before, limit }: HistoryPage): Promise<KeyHistory> {
  const changes: Change[] = [];
  let first: Omit<KeyHistory, 'changes'> | undefined;
  for (;;) {
    const below = changes.at(-1)?.revision ?? before;
    const { response } = await admin.rpc.read(KeyspaceDefinition, 'history', {
      key,
      beforeRevision: below === Infinity ? 0n : BigInt(Math.max(1, below)),
      limit: Math.min(limit - changes.length, CALL_CHANGES_MAX),
    });
    const compactedRevision = Number(response.compactRevision);
    first ??= { compactedRevision, revision: Number(response.header?.revision ?? 0n) };
    if (compactedRevision !== first.compactedRevision) throw compactedMeanwhile();
    for (const event of response.events) changes.push(changeFromEvent(event));
    if (!response.more || changes.length >= limit) return { ...first, changes: changes.slice(0, limit).toReversed() };
  }
}

function compactedMeanwhile(): Failure {
  return new Failure('failed', 'the history was compacted while it was read', { hint: 'try again' });
}

async function replayHistory(admin: Admin, key: Buffer, timeoutMs: number, page: HistoryPage): Promise<KeyHistory> {
  const single = singleKey(key);
  const now = await readRange(admin, single);
  const [last] = now.entries;
  const goal = { ...page, revision: now.revision, lastChange: last?.modRevision };
  const first = await watchChanges(admin, now.member, key, 1, goal, timeoutMs);
  if (typeof first !== 'number') return { changes: first, compactedRevision: 0, revision: now.revision };
  const begin = await readRange(admin, single, { revision: BigInt(first) });
  const before = begin.entries.map((entry) => changeFromEntry(entry));
  const after = first < now.revision ? await watchChanges(admin, now.member, key, first + 1, goal, timeoutMs) : [];
  if (typeof after === 'number') throw compactedMeanwhile();
  const changes = [...before.filter(({ revision }) => revision < page.before), ...after].slice(-page.limit);
  return { changes, compactedRevision: first, revision: now.revision };
}

interface Goal extends HistoryPage {
  readonly revision: number;
  /**
   * The key's current mod revision, at which reading its history can stop. Undefined if the key does not exist; then
   * only the watch's progress notifications show that the history is complete.
   */
  readonly lastChange: number | undefined;
}

/** Returns the key's changes since revision `from`, or the compaction revision if `from` has been compacted. */
async function watchChanges(
  admin: Admin,
  member: string,
  key: Buffer,
  from: number,
  { revision, lastChange, before, limit }: Goal,
  timeoutMs: number,
): Promise<readonly Change[] | number> {
  if (lastChange !== undefined && lastChange < from) return [];
  const changes: Change[] = [];
  let quiet = 0;
  let poller: NodeJS.Timeout | undefined;
  let isOver = false;
  const start = (stream: Stream): void => {
    clearInterval(poller);
    const giveUpAt = performance.now() + timeoutMs;
    send(stream, { requestUnion: { $case: 'createRequest', value: { key, startRevision: BigInt(from) } } });
    poller = setInterval(() => {
      isOver = performance.now() >= giveUpAt;
      if (isOver) stream.cancel();
      else send(stream, { requestUnion: { $case: 'progressRequest', value: {} } });
    }, PROGRESS_INTERVAL_MS);
  };
  try {
    for await (const message of admin.rpc.stream(WatchDefinition, 'watch', start, { endpoint: member })) {
      if (isOver) break;
      if (message.canceled) return compactionOrThrow(message);
      for (const change of message.events.map(changeFromEvent)) {
        if (change.revision >= before) return changes;
        if (changes.push(change) > limit) changes.shift();
      }
      if ((changes.at(-1)?.revision ?? 0) >= (lastChange ?? Infinity)) return changes;
      const isProgress = !message.created && message.events.length === 0;
      quiet = isProgress && Number(message.header?.revision) >= revision ? quiet + 1 : 0;
      if (quiet >= IDLE_REPORTS) return changes;
    }
    throw new Failure('unavailable', `${member} did not send the complete history in time`, {
      hint: 'increase --timeout',
    });
  } finally {
    clearInterval(poller);
  }
}

function compactionOrThrow({ compactRevision, cancelReason, cancelDetail }: WatchResponse): number {
  if (compactRevision > 0n) return Number(compactRevision);
  const isDenied = cancelReason.includes('permission denied');
  const reason = cancelDetail === undefined ? cancelReason : `permission denied: ${cancelDetail}`;
  throw new Failure(isDenied ? 'denied' : 'failed', `the member canceled the watch: ${reason}`);
}

function changeFromEvent({ type, kv, deleteCause }: Event): Change {
  if (kv === undefined) throw new Failure('failed', 'the member sent an event without a key');
  const entry = new Entry(kv);
  if (type === Event_EventType.PUT) return changeFromEntry(entry);
  return { kind: 'delete', revision: entry.modRevision, entry: undefined, cause: causes[deleteCause] };
}

function changeFromEntry(entry: Entry): Change {
  return { kind: 'put', revision: entry.modRevision, entry, cause: undefined };
}

function send(stream: Stream, request: Parameters<typeof WatchRequest.fromPartial>[0]): void {
  stream.send(WatchRequest.encode(WatchRequest.fromPartial(request)).finish());
}
