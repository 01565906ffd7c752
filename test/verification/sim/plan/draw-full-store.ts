/** Draws the space of the runs in which the recipes fill the store, and must drain it again without an operator. */
import { between, pick, streamOf } from '../../../../testing/virtual/draws.ts';

export const FULL_STORE_SEEDS = { from: 4_280_000_000, to: 4_290_000_000 } as const;

export interface FullStore {
  /** The resource that runs out. Members compact their history when it is nearly used up. */
  readonly resource: 'quota' | 'memory';
  /** The quota, or the heap limit of every member. */
  readonly limitBytes: number;
  readonly jobBytesMax: number;
  /** The size of the value that a consumer may store together with an acknowledgement. */
  readonly effectBytes: number;
  /** The percentage of attempts that fail. At 100, the store fills with dead letters. */
  readonly failingPercent: number;
}

export function isFullStoreSeed(seed: number): boolean {
  return seed >= FULL_STORE_SEEDS.from && seed < FULL_STORE_SEEDS.to;
}

/** Returns undefined for the seeds of other runs. */
export function drawFullStore(seed: number): FullStore | undefined {
  if (!isFullStoreSeed(seed)) return undefined;
  const random = streamOf(seed, 'full store');
  const quotaBytes = Math.round(between(random, 12_000, 40_000));
  const smallQuota = { resource: 'quota', limitBytes: quotaBytes, jobBytesMax: 2_000, effectBytes: 100 } as const;
  const sizes = pick<Omit<FullStore, 'failingPercent'>>(random, [
    smallQuota,
    smallQuota,
    // A few effects of this size use up the part of the reserve that is for data.
    { ...smallQuota, effectBytes: 300_000 },
    { resource: 'memory', limitBytes: 800_000, jobBytesMax: 15_000, effectBytes: 100 },
  ]);
  return { ...sizes, failingPercent: pick(random, [0, 20, 20, 100]) };
}
