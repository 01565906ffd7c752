/** Locks that are held through an outage. Each has its own holder and its own rival, with separate clients. */
import { setTimeout as delay } from 'node:timers/promises';
import { settleTimeoutMs, until } from '../../../harness/cluster.ts';

export const LOCKS = 8;
const RETRY_MS = 500;

export interface HeldLock {
  /** Returns whether the client library has reported the loss. */
  isLost(): boolean;
  /** Checks with a request that the cluster still has this acquisition. */
  confirm(): Promise<boolean>;
  release(): Promise<unknown>;
}

export interface LockClient {
  /** Waits for the lock, or rejects if the library cannot wait. */
  acquire(name: string): Promise<HeldLock>;
  close(): unknown;
}

export interface LockCounts {
  /** The locks that are in any of the other counts. */
  readonly lost: number;
  readonly reported: number;
  readonly unconfirmed: number;
  readonly taken: number;
}

export class Locks {
  readonly #clients: LockClient[] = [];
  readonly #held = new Map<string, HeldLock>();
  readonly #taken = new Set<string>();
  #isClosed = false;

  async start(open: () => Promise<LockClient>): Promise<void> {
    for (let index = 0; index < LOCKS; index += 1) {
      const [name, holder, rival] = [`lock-${index}`, await open(), await open()];
      this.#clients.push(holder, rival);
      this.#held.set(name, await holder.acquire(name));
      void this.#contend(rival, name);
    }
  }

  /** Counts the losses. It then releases the locks, to prove that every rival was able to take its lock. */
  async count(): Promise<LockCounts> {
    const all = await Promise.all(
      [...this.#held].map(async ([name, lock]) => {
        const unconfirmed = !(await lock.confirm().catch(() => false));
        const [reported, taken] = [lock.isLost(), this.#taken.has(name)];
        if (!unconfirmed) await lock.release();
        return { lost: reported || unconfirmed || taken, reported, unconfirmed, taken };
      }),
    );
    await until(
      'the rivals to take the released locks',
      settleTimeoutMs,
      async () => this.#taken.size === LOCKS || undefined,
    );
    const sum = (name: keyof LockCounts): number => all.filter((lock) => lock[name]).length;
    return { lost: sum('lost'), reported: sum('reported'), unconfirmed: sum('unconfirmed'), taken: sum('taken') };
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#clients.map(async (client) => client.close()));
  }

  async #contend(rival: LockClient, name: string): Promise<void> {
    while (!this.#isClosed && !this.#taken.has(name))
      await rival.acquire(name).then(
        () => this.#taken.add(name),
        () => delay(RETRY_MS),
      );
  }
}
