/** Measures the latency of synced writes, imitating a member's log. */
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Times, summarizeLatencies } from './times.ts';

/** Roughly the size of one batch of log entries. */
const BLOCK = Buffer.alloc(4_096, 'quorate');
/** The size of the test file in blocks, which are overwritten in a cycle. */
const BLOCKS = 256;
const SYNCS_MAX = 5_000;

export interface DiskResult extends Times {
  readonly syncs: number;
}

/** Measures for up to `ms`, using a temporary file in `directory`. */
export async function probeDisk(directory: string, ms: number, signal: AbortSignal): Promise<DiskResult> {
  const path = join(directory, `.quorate-check-${process.pid}`);
  const file = await open(path, 'wx');
  try {
    // The file is filled first, like a preallocated log, so that the measured syncs do not extend it.
    for (let block = 0; block < BLOCKS; block += 1) await file.write(BLOCK, 0, BLOCK.length, block * BLOCK.length);
    await file.sync();
    const took: number[] = [];
    const endsAt = performance.now() + ms;
    while (took.length < SYNCS_MAX && performance.now() < endsAt) {
      signal.throwIfAborted();
      const startedAt = performance.now();
      await file.write(BLOCK, 0, BLOCK.length, (took.length % BLOCKS) * BLOCK.length);
      await file.datasync();
      took.push(performance.now() - startedAt);
    }
    return { syncs: took.length, ...summarizeLatencies(took) };
  } finally {
    await file.close();
    await rm(path, { force: true });
  }
}
