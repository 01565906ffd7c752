/** The random parameters of a run's lease clients: TTLs, renewal patterns and action weights. */
import type { Random } from '../../../../server/lib/random.ts';
import { between, chance, pick, pickSome, type Weighted } from './draw.ts';

export const LEASE_ACTION_NAMES = ['grant', 'attach', 'move', 'renew', 'timeToLive', 'leases', 'revoke'] as const;

export type LeaseActionName = (typeof LEASE_ACTION_NAMES)[number];

export const UPKEEPS = ['none', 'steady', 'edge', 'irregular', 'anew'] as const;

/**
 * A renewal pattern. `none`: never renew. `steady`: renew every third of the TTL. `edge`: renew just before or after
 * expiry. `irregular`: renew at random times. `anew`: revoke around expiry and immediately grant the same ID again.
 */
export type Upkeep = (typeof UPKEEPS)[number];

export interface LeaseMix {
  /** The actions that are enabled in this run, with their weights. */
  readonly actions: readonly (Weighted & { readonly name: LeaseActionName })[];
  readonly upkeeps: readonly Upkeep[];
  /** The TTLs to request, in seconds. The server raises those below its minimum. */
  readonly ttls: readonly number[];
  /** The maximum number of leases that all clients hold at once. */
  readonly leasesMax: number;
  /** The number of distinct lease IDs that clients choose from. Fewer IDs cause more collisions. */
  readonly chosenIds: number;
  readonly chosenPercent: number;
  /** The mean pause between two actions of a client, in ms. */
  readonly thinkMs: number;
  readonly timeoutMs: readonly number[];
  readonly deadlinePercent: number;
  /** The maximum number of keys that one action attaches. */
  readonly keysMax: number;
}

export function drawLeaseMix(random: Random): LeaseMix {
  const hasLong = chance(random, 30);
  return {
    actions: drawActions(random),
    upkeeps: pickSome(random, UPKEEPS, between(random, 2, UPKEEPS.length)),
    ttls: [1, between(random, 2, 4), between(random, 3, 8), ...(hasLong ? [between(random, 15, 60)] : [])],
    leasesMax: pick(random, [3, 8, 20]),
    chosenIds: pick(random, [2, 6, 1000]),
    chosenPercent: pick(random, [20, 60, 100]),
    thinkMs: pick(random, [200, 600, 1500]),
    timeoutMs: pickSome(random, [200, 1000, 5000], between(random, 1, 3)),
    deadlinePercent: pick(random, [0, 30, 90]),
    keysMax: pick(random, [1, 3, 6]),
  };
}

/** Draws the enabled actions. `grant` and `attach` are always included, because the others depend on them. */
function drawActions(random: Random): LeaseMix['actions'] {
  const drawn = LEASE_ACTION_NAMES.filter((name) => name === 'grant' || name === 'attach' || chance(random, 75));
  return drawn.map((name) => ({ name, weight: WEIGHTS[name] * between(random, 1, 4) }));
}

const WEIGHTS: Readonly<Record<LeaseActionName, number>> = {
  grant: 5,
  attach: 6,
  move: 3,
  renew: 2,
  timeToLive: 2,
  leases: 1,
  revoke: 1,
};
