/** Draws the scenario of a crowd drill: more callers wait for one lock than can hold it within their timeouts. */
import { pick, streamOf } from '../../../../testing/virtual/draws.ts';

export const CROWD_SEEDS = { from: 4_294_000_000, to: 4_294_500_000 } as const;

const FORMS = ['lock', 'shared lock', 'semaphore', 'multiLock'] as const;
const FAULTS = ['none', 'leader crash', 'leader transfer', 'broken streams', 'slow disks'] as const;

export interface CrowdScenario {
  readonly form: (typeof FORMS)[number];
  readonly fault: (typeof FAULTS)[number];
  /** The members up to this ID report no crowd, and release every request that is offered. */
  readonly oldMembers: number;
  /** Whether each client starts with the address of one member, instead of following the leader. */
  readonly isSpread: boolean;
}

export function isCrowdSeed(seed: number): boolean {
  return seed >= CROWD_SEEDS.from && seed < CROWD_SEEDS.to;
}

export function drawCrowd(seed: number): CrowdScenario {
  const random = streamOf(seed, 'crowd drill');
  return {
    form: FORMS[seed % FORMS.length] as CrowdScenario['form'],
    fault: FAULTS[seed % FAULTS.length] as CrowdScenario['fault'],
    oldMembers: pick(random, [0, 0, 1, 2]),
    isSpread: random.below(2) === 0,
  };
}

export function ignoresCrowds(seed: number, member: bigint): boolean {
  return isCrowdSeed(seed) && member <= drawCrowd(seed).oldMembers;
}
