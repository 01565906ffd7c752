/** Estimates from a backup how long the old cluster's lock holders can keep working after that cluster has stopped. */
import type { StateWrite } from '../state/model/result.ts';

export class HolderWait {
  #ttlMs = 0;
  #lockDelayMs = 0;
  #outageGraceMs = 0;
  #durationMs = 0;

  /** Every lease counts, because a client can have acquired a lock with it after the backup. */
  add(write: StateWrite): void {
    if (write.kind === 'putLease') {
      this.#ttlMs = Math.max(this.#ttlMs, write.lease.ttlMs);
      this.#outageGraceMs = Math.max(this.#outageGraceMs, write.lease.outageGraceMs ?? 0);
    } else if (write.kind === 'putGrant') {
      this.#lockDelayMs = Math.max(this.#lockDelayMs, write.entry.lockDelayMs);
      this.#durationMs = Math.max(this.#durationMs, write.entry.durationMs ?? 0);
    }
  }

  /** Returns the line for the summary of the restore. */
  describe(): string {
    const delay = this.#lockDelayMs === 0 ? '' : `, and its longest lockDelay is ${seconds(this.#lockDelayMs)}`;
    const found = this.#ttlMs === 0 ? 'has no leases' : `has leases of up to ${seconds(this.#ttlMs)}`;
    const grace =
      this.#outageGraceMs === 0
        ? ''
        : `. Holders with outageGrace can work up to ${seconds(this.#outageGraceMs)} longer`;
    const duration =
      this.#durationMs === 0
        ? ''
        : `. Holders of expiring locks can work for their duration, which is up to ${seconds(this.#durationMs)} in the backup`;
    return (
      'earlier lock holders can keep working for their ttl after the old cluster has stopped: wait that long before the first start. ' +
      `The default is 10 s in the SDK and 60 s over HTTP. The backup ${found}${delay}${grace}${duration}`
    );
  }
}

function seconds(ms: number): string {
  return `${Math.ceil(ms / 1_000)} s`;
}
