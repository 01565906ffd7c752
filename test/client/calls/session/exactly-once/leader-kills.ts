/** Kills the current leader with SIGKILL on request, one at a time, and restarts it with its data. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Random } from '../../../../../server/lib/random.ts';
import type { Cluster } from '../../../../harness/cluster.ts';

const downMsMax = 1_000;
const longTimeoutMs = 120_000;

export class LeaderKills {
  readonly #cluster: Cluster;
  readonly #random: Random;
  #requested = 0;
  #count = 0;
  #killing: Promise<void> | undefined;

  constructor(cluster: Cluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
  }

  get count(): number {
    return this.#count;
  }

  /** Requests one more kill, which happens once the previously killed member is back. */
  request(): void {
    this.#requested += 1;
    this.#killing ??= this.#killAll();
    // Avoid an unhandled rejection. `finish` reports the failure.
    this.#killing.catch(() => undefined);
  }

  /** Resolves when all requested kills are done and all members are back. */
  async finish(): Promise<void> {
    await this.#killing;
  }

  async #killAll(): Promise<void> {
    while (this.#count < this.#requested) await this.#kill();
    this.#killing = undefined;
  }

  async #kill(): Promise<void> {
    const { leader } = await this.#cluster.untilLeadership(longTimeoutMs);
    leader.kill();
    this.#count += 1;
    await leader.exited();
    await delay(this.#random.below(downMsMax));
    await leader.start();
    await this.#cluster.untilSettled(longTimeoutMs);
  }
}
