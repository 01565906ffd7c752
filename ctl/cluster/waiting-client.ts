/** A client for whoever has time: it waits for its cluster, which may be away for as long as it likes. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from '@quorate/client';
import { failureOf } from '../core/failure.js';
import type { ClientOptions, Cluster } from './cluster.js';

const PAUSE_MS = 500;

export interface Patience extends ClientOptions {
  /** By `performance.now()`. Default: never. */
  readonly giveUpAt?: number;
  /** Called once, with what is in the way. */
  readonly onWait: (reason: string) => void;
}

export async function patientClient(cluster: Cluster, patience: Patience): Promise<Client> {
  const { giveUpAt = Infinity, signal, onWait } = patience;
  for (let failures = 0; ; failures += 1) {
    try {
      return await cluster.client(patience);
    } catch (error) {
      const { exit, message } = failureOf(error);
      if (signal?.aborted === true || exit !== 'unavailable' || performance.now() >= giveUpAt) throw error;
      if (failures === 0) onWait(message);
    }
    await delay(PAUSE_MS, undefined, { signal });
  }
}
