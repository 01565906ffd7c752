/**
 * Reads the files of the data again and again, slowly: a disk can lose a bit that nobody asks for until the next start, when the other
 * members may have lost theirs as well. A member with damage has to stop, and its next start says what can be done.
 */
import type { Clock, Timer } from '../lib/clock.js';
import { createDeferred } from '../lib/deferred.js';
import type { Logger } from '../lib/logger.js';
import type { MemberStore } from './member-store.js';
import { isDamage } from './storage-errors.js';

/** Between two rounds. */
const REST_MS = 15_000;
/** Before each MiB, which takes 5 ms of processor time. So a round over 90 MiB ends within a minute. */
const PAUSE_MS = 500;

export interface FileCheckParts {
  readonly store: Pick<MemberStore, 'checkFiles'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class FileCheck {
  readonly #parts: FileCheckParts;
  readonly #damage = createDeferred<unknown>();
  #timer: Timer | undefined;
  #endPause: ((reason: Error) => void) | undefined;
  #isStopped = false;

  constructor(parts: FileCheckParts) {
    this.#parts = parts;
  }

  /** Resolves with what is wrong, or never. */
  get damage(): Promise<unknown> {
    return this.#damage.promise;
  }

  start(): void {
    void this.#run();
  }

  /** The engine can be closed then: whoever reads ends at its next pause. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#endPause?.(new Error('the member stops'));
  }

  async #run(): Promise<void> {
    const { store, logger } = this.#parts;
    while (!this.#isStopped) {
      try {
        await this.#pause(REST_MS);
        await store.checkFiles(() => this.#pause(PAUSE_MS));
      } catch (error) {
        if (this.#isStopped) return;
        if (isDamage(error)) return this.#damage.resolve(error);
        logger.warn('cannot check the files of the data', { error });
      }
    }
  }

  async #pause(ms: number): Promise<void> {
    if (this.#isStopped) throw new Error('the member stops');
    await new Promise<void>((resolve, reject) => {
      this.#endPause = reject;
      this.#timer = this.#parts.clock.setTimer(resolve, ms);
    });
  }
}
