/**
 * A member whose disk is full waits for space: when it starts, and when it gets the state of the leader beside its own. If it ended, it
 * would only be started again, in vain.
 */
import type { StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import type { Logger } from '../lib/logger.js';
import { EngineError } from '../storage/engine/engine.js';
import { isDiskFull } from '../storage/files.js';
import { SnapshotError } from '../storage/storage-errors.js';
import { type Patience, PatientWait } from './startup-wait.js';

const RETRY_MS = 2_000;
/** An open that found no space is tried again after so many looks at most: a quota may have ended that the disk does not tell. */
const OPEN_LOOKS_MAX = 15;
/** With less a member would soon end again. On a small disk a hundredth of it is enough. */
const FREE_BYTES_MIN = 16 * 1024 * 1024;
const FREE_SHARE_MIN = 0.01;
/** Inodes: an engine makes and deletes several files at a time, and one that cannot make its next log may never close. */
const FREE_FILES_MIN = 32;
/** An engine keeps so much in its log and in memory, and then writes all of it once more, into a table. */
const REWRITTEN_BYTES_MAX = 64 * 1024 * 1024;
/** Whoever sends a state gives up after 30 s in which none of it is taken. */
const STATE_TRIES = 10;
/** In vain a state is taken no more often than this. */
const TOO_LITTLE_MS = 600_000;

interface Space {
  readonly free: number;
  readonly size: number;
  /** How many more files the disk takes, where that is too few. Then it counts as full. */
  readonly freeFiles?: number;
}

export class DiskSpace {
  readonly #path: string;
  readonly #wait: PatientWait;
  readonly #logger: Logger;
  readonly #look: (path: string) => Promise<Space>;
  /** What was free when the state that comes began. */
  #begunWith = 0;
  #tooLittle = { bytes: 0, at: -Infinity };

  constructor(path: string, { logger, signal }: Patience, retryMs = RETRY_MS, look = spaceAt) {
    this.#path = path;
    this.#wait = new PatientWait(retryMs, signal);
    this.#logger = logger;
    this.#look = look;
  }

  /** Tries until `open` no longer fails for want of space: an engine needs some to open, and may free some by it. */
  async opening<T>(open: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await open();
      } catch (error) {
        if (!isForWantOfSpace(error)) throw error;
        await this.#more(error instanceof Error ? error.message : String(error));
      }
    }
  }

  /** Each open reads all files first, and leaves one more where it fails. In vain it would keep the disk busy, and take what is freed. */
  async #more(reason: string): Promise<void> {
    // Where not even the directory could be made, nothing is known.
    const free = (): Promise<number | undefined> =>
      this.#look(this.#path).then(
        (space) => space.free,
        () => undefined,
      );
    const before = await free();
    for (let looks = 0; looks < OPEN_LOOKS_MAX; looks += 1) {
      await this.#pause({ reason });
      const now = await free();
      if (before === undefined || now === undefined || now > before) return;
    }
  }

  /** Resolves when there is enough to go on. */
  async enough(): Promise<void> {
    for (;;) {
      const { free, least, freeFiles } = await this.#left();
      if (free >= least) return;
      await this.#pause({ freeBytes: free, neededBytes: least, ...(freeFiles !== undefined && { freeFiles }) });
    }
  }

  /**
   * Resolves when there is enough for more of a state that another member sends, `writtenBytes` of which are here. Rejects with
   * SnapshotError after a while: then what has come is deleted, and it is sent anew.
   */
  async enoughForState(writtenBytes: number): Promise<void> {
    const isFirst = writtenBytes === 0;
    for (let tries = 1; ; tries += 1) {
      const { free, least } = await this.#left();
      const needed = isFirst ? least + this.#missed : Math.max(least, Math.min(writtenBytes, REWRITTEN_BYTES_MAX));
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

  /** With so much free the last state did not fit. Others may have taken some of it, so this counts for a while only. */
  get #missed(): number {
    const { bytes, at } = this.#tooLittle;
    return performance.now() - at < TOO_LITTLE_MS ? bytes : 0;
  }

  async #left(): Promise<Space & { readonly least: number }> {
    const space = await this.#look(this.#path);
    return { ...space, least: Math.min(FREE_BYTES_MIN, Math.ceil(space.size * FREE_SHARE_MIN)) };
  }

  #pause(found: Readonly<Record<string, unknown>>): Promise<void> {
    return this.#wait.pause(() => {
      this.#logger.error('the disk is full: waiting for space', { dataDir: this.#path, ...found });
    });
  }
}

export async function spaceAt(path: string): Promise<Space> {
  return spaceOf(await statfs(path));
}

/** Some disks take any number of files, and say 0. */
export function spaceOf({ bavail, blocks, bsize, files, ffree }: StatsFs): Space {
  const size = blocks * bsize;
  return files > 0 && ffree < FREE_FILES_MIN ? { free: 0, size, freeFiles: ffree } : { free: bavail * bsize, size };
}

function isForWantOfSpace(error: unknown): boolean {
  return error instanceof EngineError ? error.code === 'NO_SPACE' : isDiskFull(error);
}
