/**
 * Scrubs the store's files: verifies their checksums continuously and slowly in the background. Otherwise bit rot could
 * go unnoticed until the next restart, when the peers' copies may be corrupt too. A member that finds corruption must
 * stop, and its next start reports how to recover.
 */
import type { Clock, Timer } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import type { MemberStore } from './member-store.ts';
import { isCorruption } from './storage-errors.ts';

/** The pause between two passes over the files. */
const REST_MS = 15_000;
/** The pause before each MiB of the state and each segment of the log. Scrubbing then uses about 2 % of a core. */
const PAUSE_MS = 500;

export interface ScrubberDeps {
  readonly store: Pick<MemberStore, 'checkFiles'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class Scrubber {
  readonly #deps: ScrubberDeps;
  readonly #corruption = Promise.withResolvers<unknown>();
  #timer: Timer | undefined;
  #endPause: ((reason: Error) => void) | undefined;
  #isStopped = false;

  constructor(deps: ScrubberDeps) {
    this.#deps = deps;
  }

  /** Resolves with the error when corruption is found, and stays pending otherwise. */
  get corruption(): Promise<unknown> {
    return this.#corruption.promise;
  }

  start(): void {
    void this.#run();
  }

  /** Stops scrubbing, so that the engine can be closed. A pass in progress ends at its next pause. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#endPause?.(new Error('the member is stopping'));
  }

  async #run(): Promise<void> {
    const { store, logger } = this.#deps;
    while (!this.#isStopped) {
      try {
        await this.#pause(REST_MS);
        await store.checkFiles(() => this.#pause(PAUSE_MS));
      } catch (error) {
        if (this.#isStopped) return;
        if (isCorruption(error)) return this.#corruption.resolve(error);
        logger.warn('failed to scrub the data files', { error });
      }
    }
  }

  async #pause(ms: number): Promise<void> {
    if (this.#isStopped) throw new Error('the member is stopping');
    await new Promise<void>((resolve, reject) => {
      this.#endPause = reject;
      this.#timer = this.#deps.clock.setTimer(resolve, ms);
    });
  }
}
