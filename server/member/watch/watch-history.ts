/** Reads history from the store and turns it back into watch events, in slices: bounded runs of whole revisions. */
import { tombstone } from '../../state/mvcc/revision-writer.js';
import { afterAllOf } from '../../state/mvcc/revision.js';
import { keyQuery } from '../../state/key-query.js';
import type { RangeCursor } from '../../state/mvcc/range-cursor.js';
import type { Event, KeyValue } from '../../state/model/result.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { MemberStore, StoredRevision } from '../../storage/member-store.js';
import { bytesOf } from '../../watch/event-run.js';
import type { WatchLimits } from '../../watch/watch-limits.js';
import { LIMITS } from '../../node/limits.js';
import type { RaftNode } from '../../node/raft-node.js';

export interface HistorySlice {
  /** All events from the requested revision up to and including `to`. */
  readonly events: readonly Event[];
  readonly to: number;
}

interface RecordSlice {
  readonly records: readonly StoredRevision[];
  readonly to: number;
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
   * Reads a limited number of watch events, starting at revision `from`, which must lie between the compacted and the
   * current revision. `wantsPrevKv` returns whether any watcher needs previous values. Resolves with undefined if a
   * snapshot replaced the state meanwhile.
   */
  async read(from: number, wantsPrevKv: (to: number) => boolean): Promise<HistorySlice | undefined> {
    const { machine } = this.#node;
    // Pin the revision, so that a concurrent compaction does not delete the records being read.
    const pin = machine.pin({ main: from, sub: 0 });
    try {
      const upTo = Math.min(machine.revision, from + this.#limits.sliceRevisionsMax - 1);
      await this.#node.written();
      const slice = await this.#readRecords(from, upTo);
      if (!this.#isCurrent(machine)) return undefined;
      if (wantsPrevKv(slice.to)) return await this.#withPrevKvs(machine, slice);
      return { events: slice.records.map((record) => eventOf(record, undefined)), to: slice.to };
    } finally {
      pin.release();
    }
  }

  #isCurrent(machine: StateMachine): boolean {
    return this.#node.machine === machine && this.#node.isServing;
  }

  async #readRecords(from: number, upTo: number): Promise<RecordSlice> {
    const records: StoredRevision[] = [];
    const scan = await this.#store.scanRevisions(upTo, from);
    try {
      let bytes = 0;
      for (;;) {
        const slice = await scan.nextRevisions(READ_RECORDS);
        if (slice.length === 0) return { records, to: upTo };
        for (const record of slice) {
          const last = records.at(-1)?.revision.main ?? record.revision.main;
          if (bytes >= this.#limits.sliceBytesMax && record.revision.main !== last) return { records, to: last };
          records.push(record);
          bytes += record.kv.key.length + record.kv.value.length;
        }
      }
    } finally {
      await scan.close();
    }
  }

  /**
   * Builds events with previous values, loading a few at a time because one revision can change any number of keys. It
   * returns fewer revisions if the values are large. Resolves with undefined if a snapshot replaced `machine`
   * meanwhile.
   */
  async #withPrevKvs(machine: StateMachine, { records, to }: RecordSlice): Promise<HistorySlice | undefined> {
    const events: Event[] = [];
    let bytes = 0;
    for (let at = 0; at < records.length; at += LIMITS.fetchedVersions) {
      const next = records[at]?.revision.main ?? to;
      if (bytes >= this.#limits.sliceBytesMax && next !== events[0]?.revision.main) {
        return { events: events.filter(({ revision }) => revision.main < next), to: next - 1 };
      }
      const part = records.slice(at, at + LIMITS.fetchedVersions);
      const before = await this.#readBefore(machine, part);
      if (before === undefined) return undefined;
      for (const record of part) {
        const event = eventOf(record, before.get(record));
        events.push(event);
        bytes += bytesOf(event, true);
      }
    }
    return { events, to };
  }

  /**
   * Loads the previous version of each record's key, where one exists and is not compacted. Resolves with undefined if
   * a snapshot replaced `machine`, and with it the data on disk, meanwhile.
   */
  async #readBefore(machine: StateMachine, records: readonly StoredRevision[]): Promise<PrevKvs | undefined> {
    const cursors = new Map<StoredRevision, RangeCursor>();
    try {
      for (const record of records) {
        const before = record.revision.main - 1;
        if (isCreation(record) || before < machine.compactedRevision) continue;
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

function isCreation({ tombstone: isDelete, kv, revision }: StoredRevision): boolean {
  return !isDelete && kv.createRevision === revision.main;
}

function eventOf({ tombstone: isDelete, kv, revision, cause }: StoredRevision, prevKv: KeyValue | undefined): Event {
  if (!isDelete) return { type: 'put', kv, revision, prevKv };
  const event = { type: 'delete', kv: tombstone(kv.key, revision.main), revision, prevKv } as const;
  return cause === undefined ? event : { ...event, cause };
}
