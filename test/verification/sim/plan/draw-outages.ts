/** Draws the scenario of an outage drill: locks with and without `outageGrace`, an outage, and a fault of one holder. */
import { between, pick, streamOf } from '../../../../testing/virtual/draws.ts';

export const OUTAGE_SEEDS = { from: 4_294_900_000, to: 4_294_950_000 } as const;
/** From this seed on, every holder has both `outageGrace` and `releaseOnDisconnect`. */
export const OUTAGE_TAKEOVERS_FROM = 4_294_935_000;

const OUTAGES = ['none', 'members down', 'no quorum', 'clients cut off', 'restore'] as const;
const FAULTS = ['none', 'isolated', 'paused', 'suspended', 'killed'] as const;

export interface OutageScenario {
  readonly outage: (typeof OUTAGES)[number] | 'balancer restart';
  readonly releaseOnDisconnect: boolean;
  readonly outageMs: number;
  /** The fault of one holder, which begins just before the outage and outlasts it. */
  readonly fault: (typeof FAULTS)[number];
  /** Whether a proxy closes the members' side of that holder's connections when the fault begins. */
  readonly hasUnseenClose: boolean;
  /** Whether another client steals the locks of that holder after the outage. */
  readonly hasSteal: boolean;
  /** Whether the holder returns within a TTL of the other clients, so that its lease may still be alive. */
  readonly returnsEarly: boolean;
  /** Whether all members have restarted once before, so that the leases have already been at risk. */
  readonly isSecondOutage: boolean;
  readonly ttl: number;
  readonly outageGrace: number;
}

export function isOutageSeed(seed: number): boolean {
  return seed >= OUTAGE_SEEDS.from && seed < OUTAGE_SEEDS.to;
}

export function drawOutages(seed: number): OutageScenario {
  const random = streamOf(seed, 'outage drill');
  const releaseOnDisconnect = seed >= OUTAGE_TAKEOVERS_FROM;
  const kind = OUTAGES[seed % OUTAGES.length] as OutageScenario['outage'];
  const outage = releaseOnDisconnect && kind === 'clients cut off' ? 'balancer restart' : kind;
  const fault = FAULTS[Math.floor(seed / OUTAGES.length) % FAULTS.length] as OutageScenario['fault'];
  const ttl = pick(random, [4_000, 4_000, 4_000, 4_000, 10_000]);
  return {
    outage,
    releaseOnDisconnect,
    // The manual requires a wait of one TTL before a restore.
    outageMs: outage === 'none' ? 0 : Math.round(ttl * between(random, outage === 'restore' ? 1 : 0.3, 3)),
    fault,
    hasSteal: fault !== 'none' && random.below(2) === 0,
    returnsEarly: fault !== 'killed' && random.below(3) > 0,
    isSecondOutage: random.below(4) === 0,
    ttl,
    outageGrace: pick(random, [2 * ttl, 120_000, 120_000]),
    hasUnseenClose: releaseOnDisconnect && random.below(3) > 0,
  };
}
