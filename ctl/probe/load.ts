/** Generates writes at a fixed rate for `check load`. */
import { setTimeout as delay } from 'node:timers/promises';
import { type Times, summarizeLatencies } from './times.ts';

export interface Load {
  readonly perSecond: number;
  /** Number of concurrent writers. Each has one write in flight. */
  readonly writers: number;
  readonly ms: number;
}

export interface LoadResult extends Times {
  readonly written: number;
  readonly failed: number;
  /** The achieved rate of successful writes. */
  readonly perSecond: number;
}

/** Latency counts from each write's scheduled time, to avoid coordinated omission. */
export async function applyLoad(
  { perSecond, writers, ms }: Load,
  write: (number: number) => Promise<unknown>,
  signal: AbortSignal,
): Promise<LoadResult> {
  const count = Math.ceil((perSecond * ms) / 1_000);
  const startedAt = performance.now();
  const took: number[] = [];
  let next = 0;
  let failed = 0;
  const writeAll = async (): Promise<void> => {
    while (next < count && performance.now() < startedAt + ms) {
      const number = next;
      next += 1;
      const dueAt = startedAt + (number * 1_000) / perSecond;
      await delay(Math.max(0, dueAt - performance.now()));
      signal.throwIfAborted();
      try {
        await write(number);
        took.push(performance.now() - dueAt);
      } catch {
        signal.throwIfAborted();
        failed += 1;
      }
    }
  };
  await Promise.all(Array.from({ length: writers }, writeAll));
  const seconds = Math.max(ms, performance.now() - startedAt) / 1_000;
  return { written: took.length, failed, perSecond: took.length / seconds, ...summarizeLatencies(took) };
}
