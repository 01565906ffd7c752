/**
 * Finds damage in the segments of an open log. The log deletes and replaces segments meanwhile, so a segment counts only if
 * `needed` still returns it after its check.
 */
import type { Pause } from '../engine/engine.ts';
import { isCorruption } from '../storage-errors.ts';
import type { LogFolder } from './log-folder.ts';
import { scanSegment, type SegmentHeader, segmentName } from './segment-format.ts';

type Needed = () => readonly (SegmentHeader | undefined)[];

/** Describes the first segment that is missing or has another size. */
export function findDamagedSegment(folder: LogFolder, needed: Needed): Promise<string | undefined> {
  return findFirst(needed, async ({ number, bytes }) => folder.findDamage?.(segmentName(number), bytes));
}

/** Describes the first segment whose content is corrupt. No write may be in flight to these segments. */
export function scrubSegments(folder: LogFolder, needed: Needed, pause: Pause): Promise<string | undefined> {
  if (folder.findDamage === undefined) return Promise.resolve(undefined);
  return findFirst(needed, async ({ logId, number }) => {
    await pause();
    const path = `${folder.path}/${segmentName(number)}`;
    try {
      const found = scanSegment(path, await folder.read(segmentName(number)));
      const isIntact = found.logId === logId && found.number === number && !found.isTorn && found.payloads.length > 0;
      return isIntact ? undefined : `${path} is corrupt`;
    } catch (error: unknown) {
      // `findDamagedSegment` reports a file that is missing or inaccessible.
      return isCorruption(error) ? error.message : undefined;
    }
  });
}

async function findFirst(
  needed: Needed,
  check: (segment: SegmentHeader) => Promise<string | undefined>,
): Promise<string | undefined> {
  for (const segment of needed()) {
    const damage = segment && (await check(segment));
    if (damage !== undefined && needed().includes(segment)) return damage;
  }
  return undefined;
}
