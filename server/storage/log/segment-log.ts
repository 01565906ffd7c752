/**
 * Writes a member's log: Raft's entries and hard state, and the store's metadata. A batch is one record, and one synced
 * write into a zero-filled segment. Only one write is in flight, so a crash can tear only the last record.
 */
import { crc32 } from 'node:zlib';
import { assert } from '../../../common/assert.ts';
import type { Entry, HardState, LogIndex } from '../../raft/types.ts';
import { asEngineError, EngineError, type Pause } from '../engine/engine.ts';
import type { CachedFile, LogFolder, SyncedFile } from './log-folder.ts';
import { findChangedSegment, findDamagedSegment } from './log-check.ts';
import { encodeLogMark, MARK_BYTES, MARK_NAME } from './log-mark.ts';
import { type LogBatch, type LogPosition, positionAfter } from './log-position.ts';
import { type LogMetadata, type SizedRecord, sizeRecord } from './log-record.ts';
import type { StoredLog, UsedSegment } from './read-log.ts';
import { createSegment, type OpenSegment, publishFile, removeLeftovers, SegmentFiles } from './segment-files.ts';
import {
  crcOfHeader,
  emptySegment,
  saltOf,
  sealFrame,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentName,
} from './segment-format.ts';

export interface SegmentSizes {
  /** The log frees disk space in steps of this size. A larger record gets a segment of its own. */
  readonly segmentBytes: number;
  /** The end of each segment that only records without entries may use, so that a trim succeeds on a full disk. */
  readonly reservedBytes: number;
}

export const SEGMENT_SIZES: SegmentSizes = { segmentBytes: 2 * 1024 * 1024, reservedBytes: 16 * 1024 };

export interface NewLog {
  /** A random 64-bit number that clients cannot predict. */
  readonly logId: bigint;
  readonly metadata: LogMetadata;
  readonly hardState: HardState;
}

/** Replaces any log in `folder` with an empty one. If a crash interrupts the call, repeat it. Rejects with EngineError. */
export async function createLog(folder: LogFolder, log: NewLog, sizes = SEGMENT_SIZES): Promise<void> {
  await deleteLog(folder);
  const { logId, metadata, hardState } = log;
  const checkpoint = { metadata, firstSegment: 1 };
  const record = sizeRecord({ sequence: 1, hardState, lastIndex: metadata.logStart.index, entries: [], checkpoint });
  const header = { logId, number: 1, bytes: bytesOfSegmentFor(record, sizes) };
  await publishFile(folder, segmentName(1), segmentWith(header, record)).catch((error: unknown) => {
    throw asEngineError(error);
  });
}

/** Leaves a folder without a log. Rejects with EngineError. */
export async function deleteLog(folder: LogFolder): Promise<void> {
  try {
    await folder.create?.();
    await folder.remove(MARK_NAME);
    await removeLeftovers(folder, []);
  } catch (error) {
    throw asEngineError(error);
  }
}

function segmentWith(header: SegmentHeader, record: SizedRecord): Buffer {
  const content = emptySegment(header);
  sealFrame(record.encode(), saltOf(header), SEGMENT_HEADER_BYTES).copy(content, SEGMENT_HEADER_BYTES);
  return content;
}

interface ActiveSegment extends UsedSegment {
  readonly file: SyncedFile;
  readonly salt: number;
  highestIndex: LogIndex;
  end: number;
  crc: number;
}

interface OpenFiles {
  readonly active: SyncedFile;
  readonly spare: OpenSegment | undefined;
  readonly mark: CachedFile;
}

export class SegmentLog {
  readonly #folder: LogFolder;
  readonly #files: SegmentFiles;
  #mark: CachedFile;
  readonly #sizes: SegmentSizes;
  #full: readonly UsedSegment[];
  #active: ActiveSegment;
  #sequence: number;
  #position: LogPosition;
  #appending: Promise<void> | undefined;
  /** A failed write is never retried, because the content of the disk is then unknown. */
  #failure: EngineError | undefined;
  #closing: Promise<void> | undefined;
  #damage: string | undefined;

  /**
   * Continues the log that `readLog` has just returned. Everything in `stored` is durable when it resolves. The caller must
   * hold a lock that keeps other processes out of the folder. Rejects with EngineError.
   */
  static async open(folder: LogFolder, stored: StoredLog, sizes = SEGMENT_SIZES): Promise<SegmentLog> {
    const { sequence, hasMark, full, active, spare, tail } = stored.files;
    const opened: (SyncedFile | CachedFile)[] = [];
    const tracked = <File extends SyncedFile | CachedFile>(file: File): File => (opened.push(file), file);
    try {
      const activeFile = tracked(await folder.openSynced(segmentName(active.number)));
      // After a kill or a failed sync, the last record or the erasure of a torn one may be only in the page cache, so
      // write both again. That must precede the removals, because the last record may be the trim that allows them.
      await activeFile.write(tail.bytes, tail.at);
      await removeLeftovers(folder, spare === undefined ? [...full, active] : [...full, active, spare]);
      const markContent = encodeLogMark({ logId: active.logId, sequence, commit: stored.hardState.commit });
      if (!hasMark) await publishFile(folder, MARK_NAME, markContent);
      const mark = tracked(await folder.openCached(MARK_NAME));
      await mark.write(markContent);
      await mark.sync();
      const openSpare = spare && { header: spare, file: tracked(await folder.openSynced(segmentName(spare.number))) };
      return new SegmentLog(folder, stored, sizes, { active: activeFile, spare: openSpare, mark });
    } catch (error) {
      await Promise.allSettled(opened.map((file) => file.close()));
      throw asEngineError(error);
    }
  }

  private constructor(folder: LogFolder, stored: StoredLog, sizes: SegmentSizes, opened: OpenFiles) {
    const { metadata, hardState, entries, files } = stored;
    this.#files = new SegmentFiles(folder, opened.spare, (error) => (this.#failure ??= asEngineError(error)));
    this.#folder = folder;
    this.#mark = opened.mark;
    this.#sizes = sizes;
    this.#full = files.full;
    this.#active = { ...files.active, file: opened.active, salt: saltOf(files.active) };
    this.#sequence = files.sequence;
    this.#position = { metadata, hardState, lastIndex: metadata.logStart.index + entries.length };
    this.#prepareSpare();
  }

  /** The position of the log after the last completed append. Pending appends are not included. */
  get position(): LogPosition {
    return this.#position;
  }

  /** Describes a damaged file that an append or a check has found, until `rewrite` replaces the files. */
  get damage(): string | undefined {
    return this.#damage;
  }

  /** The size of all segments, including the one that is allocated ahead. */
  get bytes(): number {
    return this.#full.reduce((sum, { bytes }) => sum + bytes, this.#active.bytes + this.#files.bytes);
  }

  /**
   * Writes a batch atomically, and resolves when it is durable. A batch that only raises the commit index is not synced,
   * so a power failure may lose it. After one call has rejected with EngineError, all later calls reject too.
   *
   * @throws InvariantError for an invalid batch, or if another call has not settled.
   */
  append(batch: LogBatch): Promise<void> {
    const next = positionAfter(this.#position, batch);
    return this.#exclusively(() => this.#append(batch, next));
  }

  /** Replaces all files with a new segment. `entries` must be all entries after the `logStart` of `metadata`. */
  rewrite(metadata: LogMetadata, entries: readonly Entry[]): Promise<void> {
    const next = { ...this.#position, metadata };
    assert(metadata.logStart.index + entries.length === next.lastIndex, 'a rewrite would lose entries');
    return this.#exclusively(async () => {
      await this.#files.takeSpare(Infinity);
      await this.#writeRecord({ metadata, entries, discardsEntries: true }, next, true);
      this.#position = next;
      await publishFile(this.#folder, MARK_NAME, this.#encodeMark());
      const replaced = this.#mark;
      this.#mark = await this.#folder.openCached(MARK_NAME);
      await replaced.close();
      this.#damage = undefined;
    });
  }

  /** Checks the sizes of the files and the content of the active segment, and returns `damage`. Rejects like `LogFolder.findDamage`. */
  async findDamage(): Promise<string | undefined> {
    const found =
      (await this.#folder.findDamage?.(MARK_NAME, MARK_BYTES)) ??
      (await findDamagedSegment(this.#folder, () => [...this.#full, this.#active, this.#files.spare])) ??
      (await findChangedSegment(this.#folder, () => [this.#active]));
    this.#damage ??= found;
    if (this.#closing === undefined) this.#checkActive();
    return this.#damage;
  }

  /** Verifies the checksums of the full segments, and sets `damage`. */
  async scrub(pause: Pause): Promise<void> {
    const found = await findChangedSegment(this.#folder, () => this.#full, pause);
    this.#damage ??= found;
  }

  /** Waits for the append in flight, makes the commit index durable, and closes the files. */
  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    await this.#appending?.catch(() => undefined);
    try {
      await this.#files.close();
      if (this.#failure === undefined) await this.#mark.sync();
    } catch (error) {
      throw asEngineError(error);
    } finally {
      await Promise.allSettled([this.#active.file.close(), this.#mark.close()]);
    }
  }

  #exclusively(write: () => Promise<void>): Promise<void> {
    assert(this.#appending === undefined, 'appends to the log overlap');
    if (this.#closing !== undefined) return Promise.reject(new EngineError('CLOSED', 'the log is closed'));
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    this.#appending = write().then(
      () => {
        this.#appending = undefined;
      },
      (error: unknown) => {
        this.#appending = undefined;
        this.#failure ??= asEngineError(error);
        throw this.#failure;
      },
    );
    return this.#appending;
  }

  async #append(batch: LogBatch, next: LogPosition): Promise<void> {
    const { term, vote } = next.hardState;
    const changesVote = term !== this.#position.hardState.term || vote !== this.#position.hardState.vote;
    const needsRecord = changesVote || batch.metadata !== undefined || (batch.entries ?? []).length > 0;
    if (needsRecord) await this.#writeRecord(batch, next);
    this.#position = next;
    if (needsRecord) this.#mark.writeNow(this.#encodeMark());
    else await this.#mark.write(this.#encodeMark());
  }

  #encodeMark(): Buffer {
    const { commit } = this.#position.hardState;
    return encodeLogMark({ logId: this.#active.logId, sequence: this.#sequence, commit });
  }

  async #writeRecord(batch: LogBatch, next: LogPosition, needsNewSegment = false): Promise<void> {
    const { metadata, hardState, lastIndex } = next;
    const { entries = [], discardsEntries = false } = batch;
    const isNeeded = ({ highestIndex }: UsedSegment): boolean =>
      !discardsEntries && highestIndex > metadata.logStart.index;
    const sizedWith = (firstSegment: number | undefined): SizedRecord => {
      const checkpoint = firstSegment === undefined ? undefined : { metadata, firstSegment };
      return sizeRecord({ sequence: this.#sequence + 1, hardState, lastIndex, entries, checkpoint });
    };
    let firstSegment = batch.metadata && (this.#full.find(isNeeded) ?? this.#active).number;
    const record = sizedWith(firstSegment);
    const reservedBytes = entries.length > 0 ? this.#sizes.reservedBytes : 0;
    if (needsNewSegment || this.#active.end + record.frameBytes + reservedBytes > this.#active.bytes) {
      firstSegment = [...this.#full, this.#active].find(isNeeded)?.number ?? this.#active.number + 1;
      await this.#startSegment(sizedWith(firstSegment));
    } else await this.#writeToActive(record);
    this.#active.highestIndex = Math.max(this.#active.highestIndex, entries.at(-1)?.index ?? 0);
    this.#sequence += 1;
    // Only the newest segment may be empty, so the spare is created after the active one has a record. A trim may also
    // have made room for a spare that did not fit before.
    if (firstSegment !== undefined) {
      this.#removeBefore(firstSegment);
      this.#prepareSpare();
    }
  }

  async #writeToActive(record: SizedRecord): Promise<void> {
    const active = this.#active;
    const frame = sealFrame(record.encode(), active.salt, active.end);
    const written = active.file.write(frame, active.end);
    const crc = crc32(frame, active.crc);
    this.#checkActive();
    await written;
    active.end += frame.length;
    active.crc = crc;
  }

  #checkActive(): void {
    const { file, number } = this.#active;
    if (file.isLost?.() === true)
      this.#damage ??= `${this.#folder.path}/${segmentName(number)} was deleted, replaced or truncated`;
  }

  /** Writes the first record of the next segment. Without a suitable spare, it creates the file with the record in it. */
  async #startSegment(record: SizedRecord): Promise<void> {
    this.#checkActive();
    const { file: previous, salt: _, ...full } = this.#active;
    const wanted = { logId: full.logId, number: full.number + 1, bytes: bytesOfSegmentFor(record, this.#sizes) };
    const spare = await this.#files.takeSpare(wanted.bytes);
    if (spare === undefined) {
      const content = segmentWith(wanted, record);
      const end = SEGMENT_HEADER_BYTES + record.frameBytes;
      this.#activate(await createSegment(this.#folder, wanted, content), end, crc32(content.subarray(0, end)));
    } else this.#activate(spare, SEGMENT_HEADER_BYTES, crcOfHeader(spare.header));
    this.#full = [...this.#full, full];
    await previous.close();
    if (spare !== undefined) await this.#writeToActive(record);
  }

  #activate({ header, file }: OpenSegment, end: number, crc: number): void {
    this.#active = { ...header, file, salt: saltOf(header), highestIndex: 0, end, crc };
  }

  #removeBefore(firstSegment: number): void {
    const obsolete = this.#full.filter(({ number }) => number < firstSegment);
    this.#full = this.#full.slice(obsolete.length);
    this.#files.remove(obsolete);
  }

  #prepareSpare(): void {
    const { logId, number } = this.#active;
    this.#files.prepare({ logId, number: number + 1, bytes: this.#sizes.segmentBytes });
  }
}

function bytesOfSegmentFor({ frameBytes }: SizedRecord, { segmentBytes, reservedBytes }: SegmentSizes): number {
  return Math.max(segmentBytes, SEGMENT_HEADER_BYTES + frameBytes + reservedBytes);
}
