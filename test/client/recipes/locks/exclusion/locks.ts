/** The interface of the lock implementations that the workers contend for. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Random } from '../../../../../server/lib/random.ts';

export type LockKind = 'npm' | 'service' | 'none';

export interface Held {
  readonly token: number | undefined;
  /** The earliest performance.now() at which the lock's lease can expire without a keepalive. */
  readonly endsAtMs: number;
  /** Releases the lock, and retries until the release is confirmed. */
  release(): Promise<void>;
  /** Lets the lock expire with its lease. Undefined if this kind of lock does not support that. */
  readonly abandon: (() => void) | undefined;
}

export interface ExclusiveLock {
  /** Acquires the lock. Retries through any cluster failure, without a timeout. */
  acquire(options: { readonly ttlSeconds: number }): Promise<Held>;
  close(): void;
}

/** A lock that excludes nothing: the negative control of the test. */
export class NoLock implements ExclusiveLock {
  async acquire(): Promise<Held> {
    return { token: undefined, endsAtMs: Infinity, release: async () => undefined, abandon: undefined };
  }

  close(): void {}
}

/** Sleeps for a random time before a retry, so that contenders do not retry in lockstep. */
export async function pause(random: Random, msMax: number): Promise<void> {
  await delay(1 + random.below(msMax));
}
