/** Draws the watch limits of a run. Each limit is either the default, which is rarely reached, or a small value. */
import { WATCH_LIMITS, type WatchLimits } from '../../../../server/watch/watch-limits.ts';
import { longTail, pick, streamOf } from '../../../../testing/virtual/draws.ts';

/** Upper bounds of the small limits. */
const SMALL = {
  streamBatchesMax: 20,
  streamBytesMax: 5_000,
  sliceRevisionsMax: 40,
  sliceBytesMax: 5_000,
  sliceVisitsMax: 60,
  recentRevisionsMax: 60,
  recentBytesMax: 10_000,
  mergedEventsMax: 20,
  mergedBytesMax: 3_000,
} as const satisfies Partial<WatchLimits>;

/** Caps the slice length when the visit limit is small, because history read beyond the visit limit is wasted. */
const SLICE_REVISIONS_OF_FEW_VISITS = 8;

/** In these seeds, the member's watch memory is so small that most revisions of several events are sent in parts. */
export const WATCH_PARTS_SEEDS = { from: 820_000_000, to: 830_000_000 } as const;

function drawMemoryLimits(seed: number): Partial<WatchLimits> {
  if (seed < WATCH_PARTS_SEEDS.from || seed >= WATCH_PARTS_SEEDS.to) return {};
  const random = streamOf(seed, 'watch memory');
  return {
    revisionBytesMax: pick(random, [500, 1_000, 3_000]),
    partBytesMax: pick(random, [300, WATCH_LIMITS.partBytesMax]),
    bufferBytesMax: pick(random, [3_000, WATCH_LIMITS.bufferBytesMax]),
  };
}

export function drawWatchLimits(seed: number): WatchLimits {
  const random = streamOf(seed, 'watch limits');
  const drawn = Object.entries(SMALL).flatMap(([name, max]) =>
    random.below(2) === 0 ? [] : [[name, 1 + Math.floor(longTail(random, 0, max))] as const],
  );
  const limits: WatchLimits = { ...WATCH_LIMITS, ...Object.fromEntries(drawn), ...drawMemoryLimits(seed) };
  if (limits.sliceVisitsMax > SMALL.sliceVisitsMax) return limits;
  return { ...limits, sliceRevisionsMax: Math.min(limits.sliceRevisionsMax, SLICE_REVISIONS_OF_FEW_VISITS) };
}
