import type { SegmentSizes } from '../../../../server/storage/log/segment-log.ts';
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { isDrillSeed } from './draw-failover.ts';

/** Many records exceed the smallest size, and then get a segment of their own. */
const SEGMENT_BYTES = [1024, 4096, 16_384] as const;
/** A drill has deadlines, so its appends must rarely wait for a new segment, as on a real disk. */
const DRILL_SEGMENT_BYTES = 65_536;

export function drawSegmentSizes(seed: number): SegmentSizes {
  const segmentBytes = isDrillSeed(seed) ? DRILL_SEGMENT_BYTES : pick(streamOf(seed, 'segments'), SEGMENT_BYTES);
  return { segmentBytes, reservedBytes: 256 };
}
