/**
 * The decoded durable contents of one member's disk: the hard state, log and applied index that survive any crash. It
 * follows the log's records and the engine's batches as they become durable, without the code that recovers the log.
 */
import { crc32 } from 'node:zlib';
import type { Entry, EntryId, HardState, LogIndex, SnapshotMeta, Term } from '../../../../server/raft/types.ts';
import { decodeApplied } from '../../../../server/storage/codec/codec.ts';
import { appliedSubkey, STATE_SUBKEY_START, stateSubkey } from '../../../../server/storage/codec/keys.ts';
import { openRecord } from '../../../../server/storage/codec/record.ts';
import type { EngineOp } from '../../../../server/storage/engine/engine.ts';
import { decodeLogRecord, type LogMetadata, type LogRecord } from '../../../../server/storage/log/log-record.ts';
import * as format from '../../../../server/storage/log/segment-format.ts';
import type { AppliedPoint } from '../../../../server/storage/member-store.ts';
import type { LogFiles } from '../../../../testing/virtual/log-files.ts';

/** Receives each entry that becomes durable. */
export interface EntryRegistry {
  register(entry: Entry): void;
}

/** A log index whose entry was written or deleted. */
export interface LogChange {
  readonly index: LogIndex;
  /** The term of the previous entry at this index, or undefined if there was none. */
  readonly before: Term | undefined;
}

/** A record of the log, with its place in a segment. */
export interface Frame {
  readonly record: LogRecord;
  readonly start: number;
  readonly end: number;
}

export class DurableImage {
  readonly #entries: EntryRegistry;
  #changes: LogChange[] = [];
  readonly #terms = new Map<LogIndex, Term>();
  #hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  #metadata: LogMetadata | undefined;
  #lastIndex: LogIndex = 0;
  /** The flushed applied record of each generation. */
  readonly #appliedRecords: Map<number, Buffer>;
  /** The place after the last record that was read. */
  #cursor = { segment: 1, offset: format.SEGMENT_HEADER_BYTES };

  constructor(entries: EntryRegistry, appliedRecords = new Map<number, Buffer>()) {
    this.#entries = entries;
    this.#appliedRecords = appliedRecords;
  }

  /** Returns an image with the same state, whose log is read again from the files that exist now. */
  reread(files: LogFiles): DurableImage {
    const image = new DurableImage(this.#entries, this.#appliedRecords);
    for (const segment of segmentsOf(files)) {
      if (!hasRecord(files.durable(format.segmentName(segment)))) continue;
      image.#cursor = { segment, offset: format.SEGMENT_HEADER_BYTES };
      image.#readSegment(files);
    }
    return image;
  }

  /** False until the member's first startup has created the log. */
  get isBooted(): boolean {
    return this.#metadata !== undefined;
  }

  /** The hard state of the last record. The sync mark may have a higher commit index. */
  get hardState(): HardState {
    return this.#hardState;
  }

  get logStart(): SnapshotMeta {
    return this.#metadata?.logStart ?? NO_LOG_START;
  }

  /** The copy of the state that the log names. */
  get generation(): number {
    return this.#metadata?.generation ?? 0;
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  /** The flushed applied index, revision and configuration. Undefined before the first startup. */
  get applied(): AppliedPoint | undefined {
    const record = this.#appliedRecords.get(this.generation);
    return record && decodeApplied(openRecord(appliedSubkey, record, 'the applied point'));
  }

  /** Returns the term of the entry at `index`. It also works for the index just before the first entry. */
  termAt(index: LogIndex): Term | undefined {
    const { logStart } = this;
    if (index === logStart.index) return logStart.term;
    return index < logStart.index ? undefined : this.#terms.get(index);
  }

  /** Returns whether the disk has this entry, or a snapshot that covers its index. */
  holds({ index, term }: EntryId): boolean {
    return index <= this.logStart.index || this.termAt(index) === term;
  }

  /** Returns the log changes since the last call, in order. Use `termAt` for the result. */
  takeChanges(): readonly LogChange[] {
    const changes = this.#changes;
    if (changes.length > 0) this.#changes = [];
    return changes;
  }

  /** Reads the records that have become durable since the last call, and returns their number. */
  readLog(files: LogFiles): number {
    let count = this.#readSegment(files);
    // The log continues in the next segment as soon as that one has a record.
    while (count === 0 && hasRecord(files.durable(format.segmentName(this.#cursor.segment + 1)))) {
      this.#cursor = { segment: this.#cursor.segment + 1, offset: format.SEGMENT_HEADER_BYTES };
      count = this.#readSegment(files);
    }
    return count;
  }

  flushed(ops: readonly EngineOp[]): void {
    for (const op of ops) {
      const { key } = op;
      if (key.length !== APPLIED_KEY_BYTES || !stateSubkey(key).equals(appliedSubkey)) continue;
      const generation = key.readUInt32BE(1);
      if (op.type === 'put') this.#appliedRecords.set(generation, op.value);
      else this.#appliedRecords.delete(generation);
    }
  }

  #readSegment(files: LogFiles): number {
    const { segment, offset } = this.#cursor;
    const frames = framesOf(files.durable(format.segmentName(segment)), offset);
    for (const { record, end } of frames) {
      this.#apply(record);
      this.#cursor.offset = end;
    }
    return frames.length;
  }

  #apply({ hardState, checkpoint, entries, lastIndex }: LogRecord): void {
    this.#hardState = hardState;
    this.#metadata = checkpoint?.metadata ?? this.#metadata;
    for (const entry of entries) {
      this.#entries.register(entry);
      this.#changes.push({ index: entry.index, before: this.#terms.get(entry.index) });
      this.#terms.set(entry.index, entry.term);
    }
    for (let index = lastIndex + 1; index <= this.#lastIndex; index += 1) {
      this.#changes.push({ index, before: this.#terms.get(index) });
      this.#terms.delete(index);
    }
    this.#lastIndex = lastIndex;
  }
}

const NO_LOG_START: SnapshotMeta = { index: 0, term: 0, conf: { voters: [], learners: [] } };
const APPLIED_KEY_BYTES = STATE_SUBKEY_START + appliedSubkey.length;

/** Returns the numbers of the durable segments in ascending order. */
export function segmentsOf(files: LogFiles): readonly number[] {
  return files.durableNames.flatMap((name) => format.segmentNumber(name) ?? []).sort((a, b) => a - b);
}

/** Decodes the complete records of a segment from `offset` on. */
export function framesOf(segment: Buffer | undefined, offset = format.SEGMENT_HEADER_BYTES): readonly Frame[] {
  const frames: Frame[] = [];
  for (let start = offset, payload = payloadAt(segment, start); payload !== undefined;) {
    const end = start + format.frameBytes(payload.length);
    frames.push({ record: decodeLogRecord(payload), start, end });
    start = end;
    payload = payloadAt(segment, start);
  }
  return frames;
}

function hasRecord(segment: Buffer | undefined): boolean {
  return payloadAt(segment, format.SEGMENT_HEADER_BYTES) !== undefined;
}

/** Returns undefined for unused space and for a torn record. */
function payloadAt(segment: Buffer | undefined, start: number): Buffer | undefined {
  if (segment === undefined || start + format.FRAME_HEADER_BYTES > segment.length) return undefined;
  const size = segment.readUInt32BE(start);
  if (size === 0) return undefined;
  const padded = segment.subarray(start + format.FRAME_HEADER_BYTES, start + format.frameBytes(size));
  return crc32(padded) === segment.readUInt32BE(start + 4) ? Buffer.from(padded.subarray(0, size)) : undefined;
}
