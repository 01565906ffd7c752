/**
 * A simulated disk that tracks what was written and what would survive a crash. Writes take effect in order. A synced
 * write makes all earlier writes durable. An unsynced write may be lost, along with all later writes.
 */
import { assert } from '../../../common/assert.ts';
import type { Entry, EntryId, HardState, LogIndex, SnapshotMeta } from '../../../server/raft/types.ts';

export interface DiskImage {
  readonly hardState: HardState;
  /** The position just before the first entry. */
  readonly start: SnapshotMeta;
  readonly entries: readonly Entry[];
  readonly appliedIndex: LogIndex;
}

export interface DiskSave {
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
  readonly snapshot: SnapshotMeta | undefined;
  readonly mustSync: boolean;
}

export class FakeDisk {
  #durable: DiskImage;
  /** The disk image after each write since the last sync. */
  #unsynced: DiskImage[] = [];

  constructor(image: DiskImage) {
    this.#durable = image;
  }

  /** The image that would survive a crash now. */
  get durable(): DiskImage {
    return this.#durable;
  }
  /** The image that the running process reads, including unsynced writes. */
  get written(): DiskImage {
    return this.#unsynced.at(-1) ?? this.#durable;
  }
  get unsyncedWrites(): number {
    return this.#unsynced.length;
  }

  save(save: DiskSave): void {
    let image = this.written;
    if (save.snapshot !== undefined) image = installed(image, save.snapshot);
    if (save.entries.length > 0) image = { ...image, entries: replacedFrom(image, save.entries) };
    if (save.hardState !== undefined) image = { ...image, hardState: save.hardState };
    this.#unsynced.push(image);
    if (save.mustSync) this.sync();
  }

  /** Records the applied index, as the state machine does: without a sync. */
  markApplied(appliedIndex: LogIndex): void {
    this.#unsynced.push({ ...this.written, appliedIndex });
  }

  /** Compacts the log up to `start`, which the durable state must cover. */
  trim(start: SnapshotMeta): void {
    assert(start.index <= this.#durable.appliedIndex, 'trimming what no durable state covers', { index: start.index });
    const { written } = this;
    this.#unsynced.push({ ...written, start, entries: written.entries.filter((entry) => entry.index > start.index) });
  }

  sync(): void {
    this.#durable = this.written;
    this.#unsynced = [];
  }

  /** Simulates a power failure. Only the first `kept` unsynced writes survive. */
  crash(kept: number): void {
    this.#durable = this.#unsynced[Math.min(kept, this.#unsynced.length) - 1] ?? this.#durable;
    this.#unsynced = [];
  }
}

export function lastIndexOf(image: DiskImage): LogIndex {
  return image.start.index + image.entries.length;
}

/** Returns whether `image` contains the entry `id`, or a compacted state that covers it. */
export function holdsEntry(image: DiskImage, id: EntryId): boolean {
  if (id.index <= image.start.index) return true;
  return image.entries[id.index - image.start.index - 1]?.term === id.term;
}

function installed(image: DiskImage, snapshot: SnapshotMeta): DiskImage {
  assert(snapshot.index > image.appliedIndex, 'snapshot older than the state', { index: snapshot.index });
  return { ...image, start: snapshot, entries: [], appliedIndex: snapshot.index };
}

function replacedFrom(image: DiskImage, entries: readonly Entry[]): readonly Entry[] {
  const first = entries[0]?.index ?? 0;
  assert(first > image.start.index, 'writing entries before the start', { first, start: image.start.index });
  assert(first <= lastIndexOf(image) + 1, 'writing entries behind a gap', { first, last: lastIndexOf(image) });
  assert(first > image.appliedIndex, 'replacing entries that were applied', { first, applied: image.appliedIndex });
  return [...image.entries.slice(0, first - image.start.index - 1), ...entries];
}
