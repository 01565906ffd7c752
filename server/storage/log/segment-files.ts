/** Creates and deletes the log's segments in the background, so that an append usually waits only for its own sync. */
import { isDiskFull, systemErrorCode } from '../files.ts';
import type { LogFolder, SyncedFile } from './log-folder.ts';
import { MARK_NAME } from './log-mark.ts';
import { emptySegment, type SegmentHeader, segmentName, segmentNumber } from './segment-format.ts';

/** The name under which a segment is written until it is complete. */
const TEMPORARY_SEGMENT = 'next.tmp';
/** The mark has its own, because a spare segment can be created at the same time. */
const TEMPORARY_MARK = 'synced.tmp';

export interface OpenSegment {
  readonly header: SegmentHeader;
  readonly file: SyncedFile;
}

/** Creates or replaces a file durably. A crash leaves the old file or the new one. */
export async function publishFile(folder: LogFolder, name: string, content: Buffer): Promise<void> {
  const temporary = name === MARK_NAME ? TEMPORARY_MARK : TEMPORARY_SEGMENT;
  try {
    await folder.write(temporary, content);
    await folder.rename(temporary, name);
  } catch (error) {
    // On a full disk, the partial file would keep the space that other writes need.
    await folder.remove(temporary);
    throw error;
  }
  await folder.sync();
}

export async function createSegment(folder: LogFolder, header: SegmentHeader, content: Buffer): Promise<OpenSegment> {
  const name = segmentName(header.number);
  await publishFile(folder, name, content);
  return { header, file: await folder.openSynced(name) };
}

/** Durably deletes the segments and temporary files that `kept` lacks. Files of other programs stay. */
export async function removeLeftovers(folder: LogFolder, kept: readonly SegmentHeader[]): Promise<void> {
  const keptNames = new Set(kept.map(({ number }) => segmentName(number)));
  for (const name of await folder.list()) {
    const isOwn = name === TEMPORARY_SEGMENT || name === TEMPORARY_MARK || segmentNumber(name) !== undefined;
    if (isOwn && !keptNames.has(name)) await folder.remove(name);
  }
  await folder.sync();
}

/** Runs one task at a time. After a failed task, it runs no further ones. */
export class SegmentFiles {
  readonly #folder: LogFolder;
  readonly #onFailure: (error: unknown) => void;
  #tasks: Promise<void> = Promise.resolve();
  /** The zero-filled segment that follows the active one. */
  #spare: OpenSegment | undefined;
  /** The segments that no record needs, until they are deleted. */
  readonly #obsolete = new Set<SegmentHeader>();

  constructor(folder: LogFolder, spare: OpenSegment | undefined, onFailure: (error: unknown) => void) {
    this.#folder = folder;
    this.#spare = spare;
    this.#onFailure = onFailure;
  }

  /** The size of the spare segment and the obsolete ones. */
  get bytes(): number {
    return this.#obsolete.values().reduce((sum, { bytes }) => sum + bytes, this.#spare?.header.bytes ?? 0);
  }

  /**
   * Creates the next segment ahead of its use. A lack of space or of file descriptors is no failure yet, nor is a cleanup
   * job that deletes the new file: the record that needs the segment creates it again.
   */
  prepare(header: SegmentHeader): void {
    this.#run(async () => {
      try {
        this.#spare ??= await createSegment(this.#folder, header, emptySegment(header));
      } catch (error) {
        const code = systemErrorCode(error);
        if (!isDiskFull(error) && code !== 'EMFILE' && code !== 'ENFILE' && code !== 'ENOENT') throw error;
      }
    });
  }

  /** The header of the spare segment, if it exists. */
  get spare(): SegmentHeader | undefined {
    return this.#spare?.header;
  }

  /** Takes the spare segment. Returns undefined if there is none with `bytes` bytes, and the caller then replaces its file. */
  async takeSpare(bytes: number): Promise<OpenSegment | undefined> {
    await this.#tasks;
    const spare = this.#spare;
    this.#spare = undefined;
    if (spare !== undefined && spare.header.bytes >= bytes) return spare;
    await spare?.file.close();
    return undefined;
  }

  /**
   * Deletes segments that no record needs. A file that cannot be deleted, as while a virus scanner reads it, counts toward
   * `bytes` until a later call deletes it.
   */
  remove(segments: readonly SegmentHeader[]): void {
    for (const segment of segments) this.#obsolete.add(segment);
    this.#run(async () => {
      for (const segment of this.#obsolete) {
        const forget = (): boolean => this.#obsolete.delete(segment);
        await this.#folder.remove(segmentName(segment.number)).then(forget, () => undefined);
      }
    });
  }

  /** Waits for the tasks, whose failure has already been reported. */
  async close(): Promise<void> {
    await this.#tasks.catch(() => undefined);
    await this.#spare?.file.close();
  }

  #run(task: () => Promise<void>): void {
    this.#tasks = this.#tasks.then(task);
    this.#tasks.catch(this.#onFailure);
  }
}
