/**
 * Waits for free disk space at startup and while receiving a snapshot. Exiting instead would only cause a restart loop.
 */
import type { Logger } from '../lib/logger.ts';
import { messageOf } from '../lib/quorate-error.ts';
import type { DiskUsage } from '../member/maintenance/space.ts';
import { EngineError } from '../storage/engine/engine.ts';
import { isDiskFull } from '../storage/files.ts';
import { SnapshotError } from '../storage/storage-errors.ts';
import { spaceAt } from './disk-usage.ts';
import { type WaitOptions, StartupWait } from './startup-wait.ts';

const RETRY_MS = 2_000;
/**
 * Retry opening the storage after this many polls even if the free space has not grown. The open may have failed on a
 * disk quota, which `statfs` does not show.
 */
const OPEN_POLLS_MAX = 15;
/** Free space required to start, or 1 % of the disk if that is less. With less, the member would soon fail again. */
const FREE_BYTES_MIN = 16 * 1024 * 1024;
const FREE_SHARE_MIN = 0.01;
/** Room for the data that the engine has accepted, and has not flushed to a table file yet. */
const UNFLUSHED_BYTES_MAX = 40 * 1024 * 1024;
/**
 * How many times free disk space is checked, 2 s apart, before an incoming snapshot is rejected for lack of space. The
 * sender gives up after 30 s without progress.
 */
const STATE_TRIES = 10;
/**
 * After a snapshot transfer fails for lack of disk space, the next one is rejected unless the free space has grown.
 * That rule ends after this long, because other programs may have been filling the disk at the time.
 */
const TOO_LITTLE_MS = 600_000;

export class DiskSpace {
  readonly #path: string;
  readonly #wait: StartupWait;
  readonly #logger: Logger;
  readonly #statfs: (path: string) => Promise<DiskUsage>;
  /** Free bytes when the current snapshot transfer began. */
  #begunWith = 0;
  #tooLittle = { bytes: 0, at: -Infinity };

  constructor(path: string, { logger, signal }: WaitOptions, retryMs = RETRY_MS, readSpace = spaceAt) {
    this.#path = path;
    this.#wait = new StartupWait(retryMs, signal);
    this.#logger = logger;
    this.#statfs = readSpace;
  }

  /** Retries `open` while it fails for lack of space. An engine needs space to open, and may free some by opening. */
  async opening<T>(open: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await open();
      } catch (error) {
        if (!isOutOfSpace(error)) throw error;
        await this.#more(messageOf(error));
      }
    }
  }

  /**
   * Waits until free disk space grows. Each attempt to open the storage engine reads all its files, and a failed
   * attempt leaves a file behind, so retrying without waiting would use up the freed space.
   */
  async #more(reason: string): Promise<void> {
    // `statfs` fails if the data directory could not even be created.
    const free = (): Promise<number | undefined> =>
      this.#statfs(this.#path).then(
        (space) => space.free,
        () => undefined,
      );
    const before = await free();
    for (let polls = 0; polls < OPEN_POLLS_MAX; polls += 1) {
      await this.#pause({ reason });
      const now = await free();
      if (before === undefined || now === undefined || now > before) return;
    }
  }

  /** Resolves when the disk has the minimum free space for running, and for flushing the state of `replayedBytes` of entries. */
  async enough(replayedBytes = 0): Promise<void> {
    for (;;) {
      const { free, least, freeFiles } = await this.#left();
      const neededBytes = least + Math.min(replayedBytes, UNFLUSHED_BYTES_MAX);
      if (free >= neededBytes) return;
      await this.#pause({ freeBytes: free, neededBytes, ...(freeFiles !== undefined && { freeFiles }) });
    }
  }

  /**
   * Resolves when there is space for more of an incoming snapshot, of which `writtenBytes` are stored. Rejects with
   * SnapshotError after about 20 s; the partial snapshot is then deleted and sent again.
   */
  async enoughForState(writtenBytes: number): Promise<void> {
    const isFirst = writtenBytes === 0;
    for (let tries = 1; ; tries += 1) {
      const { free, least } = await this.#left();
      const needed = isFirst ? least + this.#missed : Math.max(least, Math.min(writtenBytes, UNFLUSHED_BYTES_MAX));
      if (free >= needed) {
        if (isFirst) this.#begunWith = free;
        return;
      }
      await this.#pause({ freeBytes: free, neededBytes: needed });
      if (tries < STATE_TRIES) continue;
      if (!isFirst) this.#tooLittle = { bytes: Math.min(this.#begunWith, free + writtenBytes), at: performance.now() };
      throw new SnapshotError('NO_SPACE', `the receiver's disk has ${free} bytes free, and needs more than ${needed}`);
    }
  }

  /** The free bytes that proved too few for the last snapshot transfer, or 0 after TOO_LITTLE_MS. */
  get #missed(): number {
    const { bytes, at } = this.#tooLittle;
    return performance.now() - at < TOO_LITTLE_MS ? bytes : 0;
  }

  async #left(): Promise<DiskUsage & { readonly least: number }> {
    const space = await this.#statfs(this.#path);
    return { ...space, least: Math.min(FREE_BYTES_MIN, Math.ceil(space.size * FREE_SHARE_MIN)) };
  }

  #pause(found: Readonly<Record<string, unknown>>): Promise<void> {
    return this.#wait.pause(() => {
      this.#logger.error('the disk is full: waiting for space', { dataDir: this.#path, ...found });
    });
  }
}

function isOutOfSpace(error: unknown): boolean {
  return error instanceof EngineError ? error.code === 'NO_SPACE' : isDiskFull(error);
}
