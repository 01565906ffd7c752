/**
 * Reads history from the store and turns it back into watch events, in slices of limited size. A slice holds whole
 * revisions, or a part of one revision that is too large.
 */
import { tombstone } from '../../state/mvcc/revision-writer.ts';
import { afterAllOf } from '../../state/mvcc/revision.ts';
import { keyQuery } from '../../state/key-query.ts';
import type { RangeCursor } from '../../state/mvcc/range-cursor.ts';
import type { Event, KeyValue } from '../../state/model/result.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { MemberStore, StoredRevision } from '../../storage/member-store.ts';
import type { Audience, HistorySlice } from '../../watch/audience.ts';
import { estimateEventBytes, EVENT_OBJECTS_BYTES } from '../../watch/event-run.ts';
import type { WatchLimits } from '../../watch/watch-limits.ts';
import { LIMITS } from '../../node/limits.ts';
import type { RaftNode } from '../../node/raft-node.ts';

interface RecordSlice extends Omit<HistorySlice, 'events'> {
  readonly records: readonly StoredRevision[];
  /** The records whose previous value a watcher receives. */
  readonly withPrevKv: ReadonlySet<StoredRevision>;
}

interface SliceBounds {
  readonly upTo: number;
  readonly bytesMax: number;
  readonly heldFrom: number;
}

type HistoryNode = Pick<RaftNode, 'machine' | 'isServing' | 'written'>;

/** Records per read of the store. */
const READ_RECORDS = 256;

export class WatchHistory {
  readonly #node: HistoryNode;
  readonly #store: MemberStore;
  readonly #limits: WatchLimits;

  constructor(node: HistoryNode, store: MemberStore, limits: WatchLimits) {
    this.#node = node;
    this.#store = store;
    this.#limits = limits;
  }

  /**
   * Reads the next events of `audience`, whose position must not be compacted, unless it is at or after `heldFrom`, the
   * revision that the caller has pinned. The events take at most `bytesMax` of heap, unless there is only one. Resolves
   * with undefined if a snapshot replaced the state meanwhile.
   */
  async read(audience: Audience, bytesMax: number, heldFrom: number): Promise<HistorySlice | undefined> {
    const { machine } = this.#node;
    const { main: from, sub } = audience.from;
    // Pin the revision, so that a concurrent compaction does not delete the records being read.
    const pin = machine.pin({ main: from, sub: 0 });
    try {
      const upTo = sub > 0 ? from : Math.min(machine.revision, from + this.#limits.sliceRevisionsMax - 1);
      await this.#node.written();
      const slice = await this.#readRecords(machine, audience, { upTo, bytesMax, heldFrom });
      if (!this.#isCurrent(machine)) return undefined;
      return await this.#eventsOf(machine, slice);
    } finally {
      pin.release();
    }
  }

  #isCurrent(machine: StateMachine): boolean {
    return this.#node.machine === machine && this.#node.isServing;
  }

  /** Selects the records of a slice. The index knows the size of each previous value, so none is loaded yet. */
  async #readRecords(
    machine: StateMachine,
    audience: Audience,
    { upTo, bytesMax, heldFrom }: SliceBounds,
  ): Promise<RecordSlice> {
    const { sliceBytesMax, sliceVisitsMax } = this.#limits;
    const { from } = audience;
    const records: StoredRevision[] = [];
    const withPrevKv = new Set<StoredRevision>();
    let last = from.main;
    let readBytes = 0;
    let heapBytes = 0;
    const scan = await this.#store.scanRevisions(upTo, from.main, from.sub);
    try {
      // A small slice starts with a short read, because it would discard most records of a full one.
      for (let count = bytesMax < sliceBytesMax ? 2 : READ_RECORDS; ; count *= 4) {
        const found = await scan.nextRevisions(Math.min(count, READ_RECORDS));
        if (found.length === 0) return { records, withPrevKv, to: upTo };
        for (const record of found) {
          const { kv, revision } = record;
          const isFull = readBytes >= sliceBytesMax || audience.visits > sliceVisitsMax;
          if (isFull && revision.main !== last) return { records, withPrevKv, to: last };
          last = revision.main;
          readBytes += kv.key.length + kv.value.length;
          const need = audience.needOf(record.tombstone ? 'delete' : 'put', kv.key, last);
          if (need === 'nothing') continue;
          const hasPrevKv = need === 'prevKv' && hasPrevious(record, Math.min(machine.compactedRevision, heldFrom - 1));
          const prevBytes = hasPrevKv ? machine.bytesAt(kv.key, afterAllOf(last - 1)) : 0;
          readBytes += prevBytes;
          heapBytes += EVENT_OBJECTS_BYTES + estimateEventBytes({ kv, prevKv: undefined }, false) + prevBytes;
          if (heapBytes > bytesMax && records.length > 0) {
            if (last === from.main) return { records, withPrevKv, to: last, nextSub: revision.sub };
            return { records: records.filter((one) => one.revision.main < revision.main), withPrevKv, to: last - 1 };
          }
          records.push(record);
          if (hasPrevKv) withPrevKv.add(record);
        }
      }
    } finally {
      await scan.close();
    }
  }

  /** Builds the events and loads their previous values. Resolves with undefined if a snapshot replaced `machine`. */
  async #eventsOf(
    machine: StateMachine,
    { records, withPrevKv, ...end }: RecordSlice,
  ): Promise<HistorySlice | undefined> {
    const wanted = records.filter((record) => withPrevKv.has(record));
    const prevKvs = new Map<StoredRevision, KeyValue | undefined>();
    for (let at = 0; at < wanted.length; at += LIMITS.fetchedVersions) {
      const before = await this.#readBefore(machine, wanted.slice(at, at + LIMITS.fetchedVersions));
      if (before === undefined) return undefined;
      for (const [record, kv] of before) prevKvs.set(record, kv);
    }
    return { events: records.map((record) => eventOf(record, prevKvs.get(record))), ...end };
  }

  /**
   * Loads the previous version of each record's key, which the pin of the slice protects. Resolves with undefined if
   * a snapshot replaced `machine`, and with it the data on disk, meanwhile.
   */
  async #readBefore(machine: StateMachine, records: readonly StoredRevision[]): Promise<PrevKvs | undefined> {
    const cursors = new Map<StoredRevision, RangeCursor>();
    try {
      for (const record of records) {
        const before = record.revision.main - 1;
        const opened = machine.openRange(keyQuery(record.kv.key), afterAllOf(before));
        if (opened.ok) cursors.set(record, opened.cursor);
      }
      const waiting = [...cursors.values()].filter(({ progress }) => progress === 'missing');
      const found = await this.#store.readRevisions(waiting.flatMap((cursor) => cursor.missing()));
      if (!this.#isCurrent(machine)) return undefined;
      supplyAll(waiting, found);
      return new Map([...cursors].map(([record, cursor]) => [record, finished(cursor).result().kvs[0]]));
    } finally {
      for (const cursor of cursors.values()) cursor.close();
    }
  }
}

type PrevKvs = ReadonlyMap<StoredRevision, KeyValue | undefined>;

/** Gives each range cursor the disk records that it requested. `found` holds them all, in cursor order. */
function supplyAll(waiting: readonly RangeCursor[], found: readonly (StoredRevision | undefined)[]): void {
  let at = 0;
  for (const cursor of waiting) {
    const count = cursor.missing().length;
    cursor.supply(found.slice(at, at + count));
    at += count;
  }
}

/** Runs a single-key cursor to completion. It needs no yielding and no further disk read. */
function finished(cursor: RangeCursor): RangeCursor {
  while (cursor.progress === 'more') cursor.step(1);
  return cursor;
}

/** Whether the record's key existed before the record's revision, and that version is still readable. */
function hasPrevious({ tombstone: isDelete, kv, revision }: StoredRevision, readableFrom: number): boolean {
  return (isDelete || kv.createRevision !== revision.main) && revision.main - 1 >= readableFrom;
}

function eventOf({ tombstone: isDelete, kv, revision, cause }: StoredRevision, prevKv: KeyValue | undefined): Event {
  if (!isDelete) return { type: 'put', kv, revision, prevKv };
  const event = { type: 'delete', kv: tombstone(kv.key, revision.main), revision, prevKv } as const;
  return cause === undefined ? event : { ...event, cause };
}
