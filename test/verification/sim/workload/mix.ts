/** The random parameters of a run's key-value clients: action weights, request rate, key counts and timeouts. */
import type { Random } from '../../../../server/lib/random.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from '../plan/plan-types.ts';
import { between, chance, pick, pickSome, type Weighted } from './draw.ts';

export const ACTION_NAMES = [
  'put',
  'get',
  'range',
  'deleteKey',
  'deleteRange',
  'swapByRevision',
  'swapByValue',
  'txn',
  'readOnlyTxn',
  'append',
  'transfer',
  'compact',
  'sweep',
] as const;

export type ActionName = (typeof ACTION_NAMES)[number];

const DRAWN_ACTIONS = ACTION_NAMES.filter((name) => name !== 'sweep');

export interface ValueSizes {
  /** The exclusive upper bound of a normal value's padding, in bytes. */
  readonly usualMax: number;
  readonly hugePercent: number;
  readonly hugeMax: number;
}

export interface Mix {
  /** The actions that are enabled in this run, with their weights. */
  readonly actions: readonly (Weighted & { readonly name: ActionName })[];
  /** The mean pause between two actions of a client, in ms. */
  readonly thinkMs: number;
  /** The percentage of actions that follow without think time. The other pauses are longer, to keep the mean. */
  readonly burstPercent: number;
  /** The client-side timeouts. Each call draws one of them. */
  readonly timeoutMs: readonly number[];
  /** The percentage of calls that wait longer than the member's own request timeout. */
  readonly endlessPercent: number;
  /** The percentage of calls that send a deadline to the member. */
  readonly deadlinePercent: number;
  /** The percentage of calls that the client cancels shortly after sending them. */
  readonly canceledPercent: number;
  /** The percentage of clients that pick a random member for each call. The others have a preferred member. */
  readonly roamingPercent: number;
  readonly registers: number;
  /** The percentage of key choices that are restricted to the first quarter of the keys. */
  readonly hotPercent: number;
  readonly others: number;
  readonly lists: number;
  readonly accounts: number;
  /** The number of calls after which a key is replaced by a new one. */
  readonly callsPerKey: number;
  readonly sizes: ValueSizes;
  /** How many revisions back historical reads and compactions reach. */
  readonly historyDepth: number;
}

/** The maximum number of clients per register. More would make the linearizability search too slow. */
export const REGISTER_CLIENTS_MAX = 6;

/** A client timeout longer than any member's, so that the member's own error arrives first. */
export const ENDLESS_MS = 30_000;

export function drawMix(plan: Plan, random: Random): Mix {
  // Each client skips one register for every client above the limit, and needs at least one left.
  const registersMin = Math.max(1, plan.clients - REGISTER_CLIENTS_MAX + 1);
  const callsPerSecond = pick(random, [4, 8, 15, 30, 90]);
  return {
    actions: [...drawActions(random), ...drawSweep(plan)],
    // An action makes about 1.5 calls.
    thinkMs: (1500 * plan.clients) / callsPerSecond,
    burstPercent: pick(random, [0, 50, 80, 95]),
    timeoutMs: pickSome(random, [200, 1000, 5000], between(random, 1, 3)),
    endlessPercent: pick(random, [0, 5, 30]),
    deadlinePercent: pick(random, [0, 30, 90]),
    canceledPercent: pick(random, [0, 0, 3]),
    roamingPercent: pick(random, [0, 50, 100]),
    registers: registersMin + random.below(6),
    hotPercent: pick(random, [0, 50, 90]),
    others: between(random, 2, 12),
    lists: between(random, 2, 4),
    accounts: between(random, 2, 6),
    callsPerKey: between(random, 100, 150),
    sizes: {
      usualMax: pick(random, [1, 8, 60, 400]),
      hugePercent: pick(random, [0, 0, 0, 2]),
      hugeMax: 8192,
    },
    historyDepth: pick(random, [3, 20, 100]),
  };
}

/** Draws a random subset of the actions (swarm testing), so that the enabled ones interact more often. */
function drawActions(random: Random): Mix['actions'] {
  const drawn = DRAWN_ACTIONS.filter((name) => name === 'put' || name === 'get' || chance(random, 70));
  return drawn.map((name) => ({
    name,
    weight: name === 'compact' ? pick(random, [1, 4, 12]) : between(random, 4, 24),
  }));
}

/** Uses a separate random stream, so that the sweep action does not change the other draws of a seed. */
function drawSweep({ seed }: Plan): Mix['actions'] {
  const random = streamOf(seed, 'sweep');
  return chance(random, 30) ? [{ name: 'sweep', weight: between(random, 4, 24) }] : [];
}
