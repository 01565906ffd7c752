/** Runs HTTP probes against a container, as the kubelet does. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Probe } from './set-spec.ts';

/**
 * The factor by which drills shorten probe periods, the preStop sleep and the restart backoff. Timeouts are unchanged.
 */
export const PACE = 5;

export interface Target {
  readonly url: string;
  readonly probe: Probe;
}

/** Sleeps for `seconds` divided by PACE, or until `over` is aborted. */
export async function pause(seconds: number, over: AbortSignal): Promise<void> {
  await delay((seconds * 1_000) / PACE, undefined, { signal: over }).catch(() => undefined);
}

/** Probes periodically. Yields true for each success, and false for each failure once `failureThreshold` is reached. */
export async function* probeResults({ url, probe }: Target, over: AbortSignal): AsyncGenerator<boolean> {
  for (let failures = 0; !over.aborted; await pause(probe.periodSeconds, over)) {
    const isHealthy = await probeOnce(url, probe.timeoutSeconds ?? 1);
    failures = isHealthy ? 0 : failures + 1;
    if (!over.aborted && (isHealthy || failures >= probe.failureThreshold)) yield isHealthy;
  }
}

async function probeOnce(url: string, timeoutSeconds: number): Promise<boolean> {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(timeoutSeconds * 1_000), redirect: 'manual' });
    await response.body?.cancel();
    return response.status >= 200 && response.status < 400;
  } catch {
    return false;
  }
}
