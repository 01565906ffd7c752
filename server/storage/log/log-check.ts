/**
 * Finds damage in the segments of an open log. The log deletes and replaces segments meanwhile, so a segment counts only if
 * `needed` still returns it after its check.
 */
import { crc32 } from 'node:zlib';
import type { Pause } from '../engine/engine.ts';
import { isCorruption } from '../storage-errors.ts';
import type { LogFolder } from './log-folder.ts';
import type { UsedSegment } from './read-log.ts';
import { type SegmentHeader, segmentName } from './segment-format.ts';

type Needed<Segment> = () => readonly (Segment | undefined)[];

/** Describes the first segment that is missing or has another size. */
export function findDamagedSegment(folder: LogFolder, needed: Needed<SegmentHeader>): Promise<string | undefined> {
  return findFirst(needed, async ({ number, bytes }) => folder.findDamage?.(segmentName(number), bytes));
}

/** Describes the first segment whose content differs from what the completed writes have stored. */
export async function findChangedSegment(
  folder: LogFolder,
  needed: Needed<UsedSegment>,
  pause?: Pause,
): Promise<string | undefined> {
  if (folder.findDamage === undefined) return undefined;
  return findFirst(needed, async ({ number, end, crc }) => {
    await pause?.();
    try {
      const content = await folder.read(segmentName(number));
      return crc32(content.subarray(0, end)) === crc ? undefined : `${folder.path}/${segmentName(number)} is corrupt`;
    } catch (error: unknown) {
      // `findDamagedSegment` reports a file that is missing or inaccessible.
      return isCorruption(error) ? error.message : undefined;
    }
  });
}

async function findFirst<Segment>(
  needed: Needed<Segment>,
  check: (segment: Segment) => Promise<string | undefined>,
): Promise<string | undefined> {
  for (const segment of needed()) {
    const damage = segment === undefined ? undefined : await check(segment);
    if (damage !== undefined && needed().includes(segment)) return damage;
  }
  return undefined;
}
