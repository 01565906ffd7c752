/** Reclaims the space of deleted data on a nearly full disk, by compacting a key range in parts. */
import type { Engine, KeyRange } from './engine/engine.ts';

/**
 * The bytes of data that one engine compaction rewrites. The disk needs this much free space, because the engine
 * deletes the old files only afterwards.
 */
const PART_BYTES = 64 * 1024 * 1024;
const SLICE_ENTRIES = 1_000;

/**
 * Runs the engine's compaction on the range, in parts of about `partBytes`. It finds the end of each part by reading
 * the records, because a key range does not show how many bytes it holds.
 */
export async function compactInParts(engine: Engine, { gte, lt }: KeyRange, partBytes = PART_BYTES): Promise<void> {
  for (let from: Buffer | undefined = gte; from !== undefined;) {
    const end: Buffer | undefined = await endOfPart(engine, { gte: from, lt }, partBytes);
    await engine.compactRange({ gte: from, lt: end ?? lt });
    from = end;
  }
}

/** Returns the key at which the first `partBytes` of the range end, or undefined if the range is smaller. */
async function endOfPart(engine: Engine, range: KeyRange, partBytes: number): Promise<Buffer | undefined> {
  // The iterator must be closed before the compaction, because it keeps the old table files from being deleted.
  const iterator = engine.iterate(range);
  try {
    for (let bytes = 0; ;) {
      const pairs = await iterator.next(SLICE_ENTRIES);
      const last = pairs.at(-1);
      if (last === undefined) return undefined;
      for (const [key, value] of pairs) bytes += key.length + value.length;
      if (bytes >= partBytes) return Buffer.concat([last[0], Buffer.of(0)]);
    }
  } finally {
    await iterator.close();
  }
}
