/** The fault points that the seeds of one `explore` call have reached, and which faults they have tried at each. */
import type { FaultPointCounts } from '../api.ts';
import { canFail, type Step } from '../steps/process-steps.ts';
import { isClaim, statementPlace } from '../steps/statement.ts';
import type { Kind } from './faults.ts';

/** One kind of fault at one point. */
export interface Pair {
  readonly point: string;
  readonly kind: Kind;
  readonly step: Step;
  /** Orders the pairs that were tried equally often: 0 for the most likely bugs, and always below 1. */
  rank: number;
  tries: number;
  /** The calls of libraries at this point that have had the fault. */
  readonly triedSites: Set<string>;
  /** The number of runs that reached the point, and the last of them. */
  runs: number;
  lastRun: number;
  /** How often all runs have reached the point. */
  visits: number;
}

/** Further pairs get no faults. */
const PAIRS_MAX = 10_000;
/** Further calls get faults only at their results. */
const ASYNC_CALLS_MAX = 10_000;
/** Further calls of libraries at one point get faults only by chance. */
const SITES_MAX = 32;
/** No instance is paused after a further first read. */
const FIRST_READS_MAX = 100;
/** A point that a smaller share of the runs reaches, such as a retry, is rare: no run waits for it. */
const COMMON_SHARE = 0.5;

export function pointOf({ kind, place }: Step): string {
  return `${kind} ${place.id}`;
}

export class Coverage {
  /** True once a client has sent a request. Until then, random faults have no events at which to start. */
  hasEvents = false;
  /** True once a client has got a lock in any seed. */
  hasGrants = false;
  /** The first reads of the instances, and how many seeds have had coincidences. */
  readonly firstReads = new Set<string>();
  coincidences = 0;
  readonly #pairs = new Map<string, Pair>();
  readonly #asyncCalls = new Set<string>();
  /** Statements are points only in a service that claims a fence in SQL, so that released tests keep their faults. */
  #hasClaims = false;
  #run = 0;
  #lastSiteRun = -Infinity;

  get isEmpty(): boolean {
    return this.#pairs.size === 0;
  }

  /** The pairs that most runs reach, and that no run has tried. */
  get untried(): readonly Pair[] {
    return this.#inCode.filter((pair) => pair.tries === 0 && !this.isRare(pair));
  }

  get hasCalls(): boolean {
    return [...this.#pairs.values()].some(({ step }) => step.kind === 'result');
  }

  /** True if a tracked call had no frame of the application in its stack. */
  get hasUnknownCalls(): boolean {
    return this.#inCode.some(isUnknownCall);
  }

  get counts(): FaultPointCounts {
    const pairs = this.#inCode;
    const reached = new Set(pairs.map(({ point }) => point)).size;
    const open = new Set(pairs.filter((pair) => pair.tries === 0 || isUnknownCall(pair)).map(({ point }) => point))
      .size;
    return { reached, tried: reached - open };
  }

  /** The pairs whose point is a place in the application's code. */
  get #inCode(): readonly Pair[] {
    return [...this.#pairs.values()].filter(({ step }) => step.kind !== 'reply' && step.place.isInternal !== true);
  }

  startRun(): void {
    this.#run += 1;
  }

  /** True if this run or the previous one has tried a new call of a library, so that more are likely to follow. */
  get isFindingSites(): boolean {
    return this.#lastSiteRun >= this.#run - 1;
  }

  addTry(pair: Pair, step: Step, weight: number): void {
    if (isUntriedSite(pair, step)) this.#lastSiteRun = this.#run;
    if (pair.triedSites.size < SITES_MAX) pair.triedSites.add(step.place.librarySite ?? '');
    pair.tries += weight;
  }

  addFirstRead(name: string): void {
    if (this.firstReads.size < FIRST_READS_MAX) this.firstReads.add(name);
  }

  isRare({ runs, lastRun }: Pair): boolean {
    return runs < (lastRun === this.#run ? this.#run : this.#run - 1) * COMMON_SHARE;
  }

  /** Returns the lowest cost of the pairs that this run will probably reach. */
  lowestCost(): number {
    return [...this.#pairs.values()].reduce(
      (min, pair) => (this.isRare(pair) ? min : Math.min(min, costOf(pair))),
      Infinity,
    );
  }

  /** Returns false for a call that must return its result at once. In a library, it can share its point with queries. */
  canInterrupt(step: Step): boolean {
    return step.mayBeSynchronous !== true || this.#asyncCalls.has(callOf(step));
  }

  /** Records that the run has reached a step, and returns the pairs of its point with each of `kinds`. */
  reach(step: Step, kinds: readonly Kind[], isHolder: boolean): readonly Pair[] {
    if (step.call !== undefined) {
      if (this.#asyncCalls.size < ASYNC_CALLS_MAX) this.#asyncCalls.add(callOf(step.call));
      this.reach({ ...step.call, mayBeSynchronous: false }, kinds, isHolder);
    }
    if (!this.#hasClaims && isClaim(step.place)) {
      this.#hasClaims = true;
      for (const [key, pair] of this.#pairs) if (statementPlace(pair.step.place) !== undefined) this.#pairs.delete(key);
    }
    const place = this.#hasClaims ? statementPlace(step.place) : undefined;
    const placed = place === undefined ? step : { ...step, place };
    const point = pointOf(placed);
    const isAddable = step.mayBeSynchronous !== true && this.#pairs.size < PAIRS_MAX;
    return kinds.flatMap((kind) => {
      const key = `${kind} ${point}`;
      if (!isUseful(kind, step) || (!isAddable && !this.#pairs.has(key))) return [];
      const pair = this.#pairs.getOrInsertComputed(key, () => newPair(point, kind, placed));
      pair.rank = Math.min(pair.rank, rankOf(step, kind, isHolder));
      if (pair.lastRun < this.#run) pair.runs += 1;
      pair.lastRun = this.#run;
      pair.visits += 1;
      return [pair];
    });
  }
}

/** The pair with the lowest cost is tried first. */
export function costOf({ tries, rank }: Pair): number {
  return tries + rank;
}

/** Returns whether `step` is a call of a library, and the pair's fault has so far hit only other calls at its point. */
export function isUntriedSite({ tries, triedSites }: Pair, { method, place: { librarySite = '' } }: Step): boolean {
  return tries > 0 && method !== undefined && triedSites.size < SITES_MAX && !triedSites.has(librarySite);
}

function newPair(point: string, kind: Kind, step: Step): Pair {
  return { point, kind, step, rank: 1, tries: 0, triedSites: new Set(), runs: 0, lastRun: 0, visits: 0 };
}

function callOf({ method, place }: Step): string {
  return `${method} ${place.librarySite} < ${place.id}`;
}

/** An unknown place may stand for many calls, so it never counts as tried. */
function isUnknownCall({ step }: Pair): boolean {
  return step.place.isUnknown === true && (step.kind === 'call' || step.kind === 'result');
}

function isUseful(kind: Kind, step: Step): boolean {
  if (kind === 'failCall') return canFail(step);
  // A process receives a signal only while it waits.
  if (kind === 'stopClient') return step.kind !== 'check' && step.kind !== 'call';
  // A check changes nothing, so a kill after it equals a kill at the previous step.
  return kind !== 'killClient' || step.kind !== 'check';
}

function rankOf(step: Step, kind: Kind, isHolder: boolean): number {
  if (kind === 'pauseClient' && (step.kind === 'check' || step.isAfterCheck === true)) return 0;
  if (kind !== 'pauseClient' && kind !== 'killClient') return 0.125;
  // A fault at a result usually has the same effect as one at the next call.
  return (step.kind === 'result' ? 0.5 : 0.125) + (isHolder ? 0 : 0.125);
}
