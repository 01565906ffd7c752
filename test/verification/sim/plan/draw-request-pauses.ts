/** Decides whether the `pause` fault also hits followers that have just sent a lease request to the leader. */
import type { Plan } from './plan-types.ts';

/** Other seeds pause only at random times, so that recorded seeds still reproduce. */
export const REQUEST_PAUSE_SEEDS = { from: 800_000_000, to: 810_000_000 } as const;

export function hasRequestPauses({ seed, faults }: Plan): boolean {
  return seed >= REQUEST_PAUSE_SEEDS.from && seed < REQUEST_PAUSE_SEEDS.to && faults.pause !== undefined;
}
