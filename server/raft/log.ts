/**
 * The in-memory Raft log: every entry after the start index, and the indexes that track each entry's progress.
 *
 *     startIndex <= appliedIndex <= commitIndex <= lastIndex
 *     appliedIndex <= stableIndex <= handedIndex <= lastIndex
 *
 * start: trimmed, and covered by durable state.  applied: applied to the state machine.
 * stable: durable on this member's own disk.  handed: passed to the node to be written, durable or not.
 * Only entries that are committed and stable are applied, so the state on disk never runs ahead of the log on disk.
 */
import { assert, InvariantError } from '../../common/assert.ts';
import { WireWriter } from '../lib/wire-writer.ts';
import type { Entry, EntryId, LogIndex, SnapshotMeta, Term } from './types.ts';

/** The bytes added to each entry's data size when it is counted against Raft's size limits. */
export const ENTRY_OVERHEAD_BYTES = 32;

/** The log copies the data of an entry that fills less than this share of its buffer. */
const BUFFER_SHARE_MIN = 0.9;

export function entryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES;
}

/** A disk write in progress, and the last index that will be durable when it completes. */
interface OutstandingSave {
  readonly saveId: number;
  lastIndex: LogIndex;
}

export interface LogInit {
  readonly start: EntryId;
  readonly entries: readonly Entry[];
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
}

/** A message contradicts what this member has committed or seen, so a disk of the cluster has returned to a copy. */
export class OtherHistoryError extends InvariantError {}

/** The leader's commit index shows that this member lost entries that it had acknowledged (disk fault or bug). */
export class LostEntriesError extends InvariantError {
  readonly confirmed: LogIndex;
  readonly last: LogIndex;

  constructor(confirmed: LogIndex, last: LogIndex) {
    super('commit beyond the log', { index: confirmed, last });
    this.confirmed = confirmed;
    this.last = last;
  }
}

export class RaftLog {
  #start: EntryId;
  /** Invariant: #entries[i].index === #start.index + 1 + i, and terms never decrease. */
  #entries: Entry[];
  #bytes = 0;
  #commitIndex: LogIndex;
  #appliedIndex: LogIndex;
  #stableIndex: LogIndex;
  #handedIndex: LogIndex;
  #outstanding: OutstandingSave[] = [];
  /** Its blocks hold only consecutive entries, so trimming frees them. */
  readonly #copies = new WireWriter();

  constructor(init: LogInit) {
    this.#start = { term: init.start.term, index: init.start.index };
    this.#entries = init.entries.map((entry) => this.#compact(entry));
    for (const entry of this.#entries) this.#bytes += entryBytes(entry);
    this.#commitIndex = init.commitIndex;
    this.#appliedIndex = init.appliedIndex;
    this.#stableIndex = this.lastIndex;
    this.#handedIndex = this.lastIndex;
    this.assertPointers();
  }

  get startIndex(): LogIndex {
    return this.#start.index;
  }
  get startTerm(): Term {
    return this.#start.term;
  }
  get lastIndex(): LogIndex {
    return this.#start.index + this.#entries.length;
  }
  get lastTerm(): Term {
    return this.#entries.at(-1)?.term ?? this.#start.term;
  }
  get commitIndex(): LogIndex {
    return this.#commitIndex;
  }
  get appliedIndex(): LogIndex {
    return this.#appliedIndex;
  }
  get stableIndex(): LogIndex {
    return this.#stableIndex;
  }
  get handedIndex(): LogIndex {
    return this.#handedIndex;
  }
  /** Total size of the entries in memory. The node uses it to decide when to trim the log. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Returns the term of an entry, or undefined if the entry has been trimmed or does not exist yet. */
  termAt(index: LogIndex): Term | undefined {
    if (index === this.#start.index) return this.#start.term;
    return this.#entries[index - this.#start.index - 1]?.term;
  }

  matches(id: EntryId): boolean {
    return this.termAt(id.index) === id.term;
  }

  /** Returns whether a log that ends at `last` is at least as up to date as this one (Raft §5.4.1). */
  isUpToDate(last: EntryId): boolean {
    return last.term > this.lastTerm || (last.term === this.lastTerm && last.index >= this.lastIndex);
  }

  /** Returns the entries in [from, to], limited by `countMax` and `bytesMax`. The first entry may exceed `bytesMax`. */
  slice(from: LogIndex, bytesMax: number, to: LogIndex = this.lastIndex, countMax = Infinity): readonly Entry[] {
    assert(from > this.#start.index, 'entries before the start are gone', { from, start: this.#start.index });
    const first = from - this.#start.index - 1;
    const end = Math.min(to - this.#start.index, first + countMax);
    let bytes = 0;
    let place = first;
    for (; place < end; place += 1) {
      const entry = this.#entries[place];
      if (entry === undefined) break;
      bytes += entryBytes(entry);
      if (bytes > bytesMax && place > first) break;
    }
    return this.#entries.slice(first, place);
  }

  append(entry: Entry): void {
    assert(entry.index === this.lastIndex + 1, 'append leaves a gap', { index: entry.index, last: this.lastIndex });
    assert(entry.term >= this.lastTerm, 'log terms fall', { term: entry.term, last: this.lastTerm });
    this.#entries.push(this.#compact(entry));
    this.#bytes += entryBytes(entry);
  }

  /**
   * Returns an equal entry that keeps about its own size in memory. Decoded data is a view into a socket read or a block
   * of the Buffer pool, and would keep that whole block alive until the log is trimmed.
   */
  #compact(entry: Entry): Entry {
    const { data } = entry;
    if (data.length >= data.buffer.byteLength * BUFFER_SHARE_MIN) return entry;
    this.#copies.begin(data.length);
    this.#copies.raw(data);
    return { ...entry, data: this.#copies.take() };
  }

  /** Removes every entry after `index`. A conflict with a committed entry means corruption, and fails an assertion. */
  truncateAfter(index: LogIndex): void {
    assert(index >= this.#commitIndex, 'truncating committed entries', { index, commit: this.#commitIndex });
    const removed = this.#entries.splice(index - this.#start.index);
    for (const entry of removed) this.#bytes -= entryBytes(entry);
    this.#stableIndex = Math.min(this.#stableIndex, index);
    this.#handedIndex = Math.min(this.#handedIndex, index);
    // A write in progress must not mark the removed indexes as stable, even if equal entries are appended again later.
    for (const save of this.#outstanding) save.lastIndex = Math.min(save.lastIndex, index);
  }

  /** Returns the first of `entries` that is new or conflicts with the log, or undefined if the log has them all. */
  findNew(entries: readonly Entry[]): Entry | undefined {
    return entries.find((entry) => !this.matches(entry));
  }

  /**
   * Returns the last entry at or before `index` whose term is at most `term`: the last position at which two logs can
   * match. The search stops at the start of the log.
   */
  findTermAtMost(index: LogIndex, term: Term): EntryId {
    let place = Math.min(index, this.lastIndex);
    for (; place > this.#start.index; place -= 1) {
      const here = this.termAt(place);
      if (here !== undefined && here <= term) return { index: place, term: here };
    }
    return { index: Math.min(index, this.#start.index), term: this.#start.term };
  }

  commitTo(index: LogIndex): boolean {
    if (index <= this.#commitIndex) return false;
    if (index > this.lastIndex) throw new LostEntriesError(index, this.lastIndex);
    this.#commitIndex = index;
    return true;
  }

  /** Returns the entries not yet handed to the node, and records that the write `saveId` contains them. */
  handOut(saveId: number): readonly Entry[] {
    const entries = this.#entries.slice(this.#handedIndex - this.#start.index);
    if (entries.length > 0) {
      this.#handedIndex = this.lastIndex;
      this.#outstanding.push({ saveId, lastIndex: this.lastIndex });
    }
    return entries;
  }

  /** Advances the stable index, now that all writes up to `saveId` are durable. */
  saved(saveId: number): void {
    for (let first = this.#outstanding[0]; first !== undefined; first = this.#outstanding[0]) {
      if (first.saveId > saveId) return;
      this.#outstanding.shift();
      this.#stableIndex = Math.max(this.#stableIndex, first.lastIndex);
    }
  }

  get hasUnhanded(): boolean {
    return this.#handedIndex < this.lastIndex;
  }

  /** The highest index that is both committed and durable, and may therefore be applied. */
  get applicableIndex(): LogIndex {
    return Math.min(this.#commitIndex, this.#stableIndex);
  }

  nextToApply(bytesMax: number, countMax: number): readonly Entry[] {
    if (this.applicableIndex <= this.#appliedIndex) return [];
    return this.slice(this.#appliedIndex + 1, bytesMax, this.applicableIndex, countMax);
  }

  appliedTo(index: LogIndex): void {
    // A snapshot that was accepted while the entries up to `index` were being applied already covers them.
    if (index <= this.#start.index) return;
    assert(index >= this.#appliedIndex, 'applied goes back', { index, applied: this.#appliedIndex });
    assert(index <= this.applicableIndex, 'applied beyond the applicable index', {
      index,
      applicable: this.applicableIndex,
    });
    this.#appliedIndex = index;
  }

  /** Drops the entries up to `index`, which the durable state must cover. */
  trimTo(index: LogIndex): EntryId {
    assert(index <= this.#appliedIndex, 'trimming entries not applied', { index, applied: this.#appliedIndex });
    const term = this.termAt(index);
    assert(term !== undefined, 'trimming outside the log', { index, start: this.#start.index });
    const removed = this.#entries.splice(0, index - this.#start.index);
    for (const entry of removed) this.#bytes -= entryBytes(entry);
    this.#start = { index, term };
    return this.#start;
  }

  /**
   * Replaces the whole log with a snapshot. `stableIndex` (durable on disk) moves to the snapshot's index before the
   * snapshot is on disk. That is safe: it is not used until a later write completes, and writes complete in order.
   */
  restore(meta: SnapshotMeta): void {
    assert(meta.index > this.#commitIndex, 'snapshot goes back', { index: meta.index, commit: this.#commitIndex });
    this.#start = { index: meta.index, term: meta.term };
    this.#entries = [];
    this.#bytes = 0;
    this.#commitIndex = meta.index;
    this.#appliedIndex = meta.index;
    this.#stableIndex = meta.index;
    this.#handedIndex = meta.index;
    this.#outstanding = [];
  }

  assertPointers(): void {
    const { startIndex, appliedIndex, commitIndex, lastIndex, stableIndex, handedIndex } = this;
    const pointers = { startIndex, appliedIndex, commitIndex, lastIndex, stableIndex, handedIndex };
    assert(startIndex <= appliedIndex, 'start <= applied', pointers);
    assert(appliedIndex <= commitIndex, 'applied <= commit', pointers);
    assert(commitIndex <= lastIndex, 'commit <= last', pointers);
    assert(appliedIndex <= stableIndex, 'applied <= stable', pointers);
    assert(stableIndex <= handedIndex, 'stable <= handed', pointers);
    assert(handedIndex <= lastIndex, 'handed <= last', pointers);
  }
}
