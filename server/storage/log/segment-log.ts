/**
 * Writes a member's log: Raft's entries and hard state, and the store's metadata. A batch is one record, and one synced
 * write into a zero-filled segment. Only one write is in flight, so a crash can tear only the last record.
 */
import { assert } from '../../../common/assert.ts';
import type { HardState, LogIndex } from '../../raft/types.ts';
import { EngineError } from '../engine/engine.ts';
import { asEngineError } from '../engine/write-queue.ts';
import type { CachedFile, LogFolder, SyncedFile } from './log-folder.ts';
import { encodeLogMark, MARK_NAME } from './log-mark.ts';
import { type LogBatch, type LogPosition, positionAfter } from './log-position.ts';
import { type LogMetadata, type SizedRecord, sizeRecord } from './log-record.ts';
import type { StoredLog, UsedSegment } from './read-log.ts';
import { type OpenSegment, publishFile, removeLeftovers, SegmentFiles } from './segment-files.ts';
import { emptySegment, saltOf, sealFrame, SEGMENT_HEADER_BYTES, segmentName } from './segment-format.ts';

export interface SegmentSizes {
  /** The log frees disk space in steps of this size. A larger record waits for the creation of a segment of its own. */
  readonly segmentBytes: number;
  /** The end of each segment that only records without entries may use, so that a trim succeeds on a full disk. */
  readonly reservedBytes: number;
}

const SEGMENT_SIZES: SegmentSizes = { segmentBytes: 2 * 1024 * 1024, reservedBytes: 16 * 1024 };

export interface NewLog {
  /** A random 64-bit number that clients cannot predict. */
  readonly logId: bigint;
  readonly metadata: LogMetadata;
  readonly hardState: HardState;
}

/** Deletes any log in `folder`, and creates one without entries. If a crash interrupts the call, repeat it. */
export async function createLog(folder: LogFolder, log: NewLog, sizes = SEGMENT_SIZES): Promise<void> {
  await folder.remove(MARK_NAME);
  await removeLeftovers(folder, []);
  const { logId, metadata, hardState } = log;
  const checkpoint = { metadata, firstSegment: 1 };
  const record = sizeRecord({ sequence: 1, hardState, lastIndex: metadata.logStart.index, entries: [], checkpoint });
  const header = { logId, number: 1, bytes: bytesOfSegmentFor(record, sizes) };
  const content = emptySegment(header);
  sealFrame(record.encode(), saltOf(header), SEGMENT_HEADER_BYTES).copy(content, SEGMENT_HEADER_BYTES);
  await publishFile(folder, segmentName(1), content);
}

interface ActiveSegment extends UsedSegment {
  readonly file: SyncedFile;
  readonly salt: number;
  highestIndex: LogIndex;
  /** The offset of the next record. */
  end: number;
}

interface OpenFiles {
  readonly active: SyncedFile;
  readonly spare: OpenSegment | undefined;
  readonly mark: CachedFile;
}

export class SegmentLog {
  readonly #files: SegmentFiles;
  readonly #mark: CachedFile;
  readonly #sizes: SegmentSizes;
  #full: readonly UsedSegment[];
  #active: ActiveSegment;
  #sequence: number;
  #position: LogPosition;
  #appending: Promise<void> | undefined;
  /** A failed write is never retried, because the content of the disk is then unknown. */
  #failure: EngineError | undefined;
  #closing: Promise<void> | undefined;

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
    this.#mark = opened.mark;
    this.#sizes = sizes;
    this.#full = files.full;
    this.#active = { ...files.active, file: opened.active, salt: saltOf(files.active), end: files.end };
    this.#sequence = files.sequence;
    this.#position = { metadata, hardState, lastIndex: metadata.logStart.index + entries.length };
    this.#prepareSpare();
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
    assert(this.#appending === undefined, 'appends to the log overlap');
    if (this.#closing !== undefined) return Promise.reject(new EngineError('CLOSED', 'the log is closed'));
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const next = positionAfter(this.#position, batch);
    this.#appending = this.#append(batch, next).finally(() => (this.#appending = undefined));
    return this.#appending;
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

  async #append(batch: LogBatch, next: LogPosition): Promise<void> {
    const { term, vote, commit } = next.hardState;
    const changesVote = term !== this.#position.hardState.term || vote !== this.#position.hardState.vote;
    const needsRecord = changesVote || batch.metadata !== undefined || (batch.entries ?? []).length > 0;
    try {
      if (needsRecord) await this.#writeRecord(batch, next);
      this.#position = next;
      const mark = encodeLogMark({ logId: this.#active.logId, sequence: this.#sequence, commit });
      if (needsRecord) this.#mark.writeNow(mark);
      else await this.#mark.write(mark);
    } catch (error) {
      this.#failure ??= asEngineError(error);
      throw this.#failure;
    }
  }

  async #writeRecord(batch: LogBatch, { metadata, hardState, lastIndex }: LogPosition): Promise<void> {
    const { entries = [], discardsEntries = false } = batch;
    const isNeeded = ({ highestIndex }: UsedSegment): boolean =>
      !discardsEntries && highestIndex > metadata.logStart.index;
    const sizedWith = (firstSegment: number | undefined): SizedRecord => {
      const checkpoint = firstSegment === undefined ? undefined : { metadata, firstSegment };
      return sizeRecord({ sequence: this.#sequence + 1, hardState, lastIndex, entries, checkpoint });
    };
    let firstSegment = batch.metadata && (this.#full.find(isNeeded) ?? this.#active).number;
    let record = sizedWith(firstSegment);
    const reservedBytes = entries.length > 0 ? this.#sizes.reservedBytes : 0;
    const startsSegment = this.#active.end + record.frameBytes + reservedBytes > this.#active.bytes;
    if (startsSegment) {
      firstSegment = [...this.#full, this.#active].find(isNeeded)?.number ?? this.#active.number + 1;
      record = sizedWith(firstSegment);
      await this.#startSegment(bytesOfSegmentFor(record, this.#sizes));
    }
    const active = this.#active;
    await active.file.write(sealFrame(record.encode(), active.salt, active.end), active.end);
    active.end += record.frameBytes;
    active.highestIndex = Math.max(active.highestIndex, entries.at(-1)?.index ?? 0);
    this.#sequence += 1;
    // Only the newest segment may be empty, so the spare is created after the active one has a record. A trim may also
    // have made room for a spare that did not fit before.
    if (firstSegment !== undefined) {
      this.#removeBefore(firstSegment);
      this.#prepareSpare();
    }
  }

  async #startSegment(neededBytes: number): Promise<void> {
    const { logId, number, bytes, highestIndex, file: fullFile } = this.#active;
    const { header, file } = await this.#files.take({ logId, number: number + 1, bytes: neededBytes });
    this.#full = [...this.#full, { logId, number, bytes, highestIndex }];
    this.#active = { ...header, file, salt: saltOf(header), highestIndex: 0, end: SEGMENT_HEADER_BYTES };
    await fullFile.close();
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
