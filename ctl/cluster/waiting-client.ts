/** Connects for long-running commands, retrying while the cluster is unavailable. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from '@quorate/client';
import { failureOf } from '../core/failure.js';
import type { ClientOptions, Cluster } from './cluster.js';

const PAUSE_MS = 500;

export interface RetryOptions extends ClientOptions {
  /** When to stop retrying, as a `performance.now()` value. Default: never. */
  readonly giveUpAt?: number;
  /** Called once, with the error message of the first failed attempt. */
  readonly onWait: (reason: string) => void;
}

export async function connectWithRetry(cluster: Cluster, options: RetryOptions): Promise<Client> {
  const { giveUpAt = Infinity, signal, onWait } = options;
  for (let failures = 0; ; failures += 1) {
    try {
      return await cluster.client(options);
    } catch (error) {
      const { exit, message } = failureOf(error);
      if (signal?.aborted === true || exit !== 'unavailable' || performance.now() >= giveUpAt) throw error;
      if (failures === 0) onWait(message);
    }
    await delay(PAUSE_MS, undefined, { signal });
  }
}
