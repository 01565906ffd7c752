/** Continuously makes random puts, deletes and transactions until it is stopped. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from '../../../../client/client.ts';
import { del, type Op, put } from '../../../../client/api/txn.ts';
import { isQuorateError } from '../../../../client/core/quorate-error.ts';
import { type Random, seededRandom } from '../../../../server/lib/random.ts';

/** The prefix of the watched keys. Keys under OTHERS lie outside it. */
export const WATCHED = 'w/';
export const ONE_KEY = 'w/07';
const OTHERS = 'x/';
const KEYS = 24;
const BURST = 4;
const PAUSE_MS = 8;
/** The maximum value size in bytes, large enough that connections are often cut in the middle of a value. */
const VALUE_MAX = 1_200;
/** The call timeout, long enough to retry through a killed member. */
const TIMEOUT_MS = 30_000;

export class Workload {
  readonly #client: Client;
  readonly #random: Random;
  #count = 0;
  #isOver = false;
  #running: Promise<void> | undefined;

  constructor(client: Client, seed: number) {
    this.#client = client;
    this.#random = seededRandom(seed);
  }

  start(): void {
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#running;
  }

  /** Makes `count` writes in consecutive bursts. */
  async write(count: number): Promise<void> {
    for (let left = count; left > 0; left -= BURST) {
      await Promise.all(Array.from({ length: Math.min(left, BURST) }, () => this.#one()));
    }
  }

  /** Writes one final revision that every watcher receives, and returns it. */
  async last(): Promise<number> {
    const ops = [put(ONE_KEY, 'last'), put(`${WATCHED}last`, 'last'), put(`${OTHERS}last`, 'last')];
    const { revision } = await this.#client
      .txn()
      .then(...ops)
      .commit({ timeout: TIMEOUT_MS });
    return revision;
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      await this.write(BURST);
      await delay(PAUSE_MS);
    }
  }

  async #one(): Promise<void> {
    try {
      await this.#write();
    } catch (error) {
      // Ignore a failed write, because the recorded history shows whether it was applied.
      if (!isQuorateError(error)) throw error;
    }
  }

  async #write(): Promise<unknown> {
    const { kv } = this.#client;
    const options = { timeout: TIMEOUT_MS };
    const dice = this.#random.below(100);
    if (dice < 55) return kv.put(this.#key(), this.#value(), options);
    if (dice < 65) return kv.delete(this.#key(), options);
    if (dice < 68) return kv.delete({ prefix: `${WATCHED}1` }, options);
    const keys = new Set(Array.from({ length: 2 + this.#random.below(5) }, () => this.#key()));
    const ops = [...keys].map((key): Op<unknown> => (this.#random.below(4) === 0 ? del(key) : put(key, this.#value())));
    return this.#client
      .txn()
      .then(...ops)
      .commit(options);
  }

  #key(): string {
    const prefix = this.#random.below(5) === 0 ? OTHERS : WATCHED;
    return prefix + String(this.#random.below(KEYS)).padStart(2, '0');
  }

  /** Returns a unique value of random length. */
  #value(): string {
    this.#count += 1;
    return `${this.#count} ${'v'.repeat(this.#random.below(VALUE_MAX))}`;
  }
}
