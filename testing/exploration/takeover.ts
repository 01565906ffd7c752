/** Decides when a pause at a step ends: once another process has taken over and done its work. */
import type { Injector } from './injector.ts';

/** A takeover is finished, or is not coming, if no other process has held a lock or taken a step for this long. */
const QUIET_MS = 2_000;
/** How long the other processes get for their work, in case they never finish. */
const WORK_MS_MAX = 20_000;
/** A lock with a longer TTL and lock-delay is not outlasted. */
const LOSS_MS_MAX = 180_000;

export class Takeover {
  readonly #injector: Injector;
  readonly #client: string;
  readonly #point: string;
  readonly #startedAt: number;
  readonly #locks: readonly string[];
  /** When the paused process had lost its locks. Without a lock, its leases count, such as that of a queue job. */
  #lostAt: number | undefined;
  #activeAt = 0;
  /** When another process first reached the point of the pause after the loss. */
  #passedAt: number | undefined;

  constructor(injector: Injector, client: string, point: string) {
    this.#injector = injector;
    this.#client = client;
    this.#point = point;
    this.#startedAt = injector.cluster.now;
    this.#locks = injector.cluster.events.locksOf(client);
  }

  /** True once the paused process has lost its locks, and no lock-delay keeps the others from them. */
  get hasBegun(): boolean {
    const { cluster, leaseTtlMs } = this.#injector;
    const { events, now } = cluster;
    const isLost =
      this.#locks.length === 0
        ? now - this.#startedAt >= leaseTtlMs
        : !events.isHolder(this.#client) && !this.#locks.some((lock) => events.isDelayed(lock));
    if (isLost || now - this.#startedAt >= LOSS_MS_MAX) this.#lostAt ??= now;
    return this.#lostAt !== undefined;
  }

  get isDone(): boolean {
    if (!this.hasBegun) return false;
    const { events, now } = this.#injector.cluster;
    const lostAt = this.#lostAt ?? now;
    const isHeld = this.#locks.some((lock) => events.isHeld(lock));
    if (now - lostAt >= WORK_MS_MAX) return true;
    if (this.#passedAt === undefined) return !isHeld && now - Math.max(lostAt, this.#activeAt) >= QUIET_MS;
    return (this.#locks.length > 0 && !isHeld) || now - this.#passedAt >= QUIET_MS;
  }

  /** Records a step of another process. */
  stepTaken(point: string): void {
    this.#activeAt = this.#injector.cluster.now;
    if (point === this.#point && this.hasBegun) this.#passedAt ??= this.#activeAt;
  }
}
