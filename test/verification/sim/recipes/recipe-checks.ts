/** Compares what the clients of the data recipes saw with the events of the committed log. */
import type { AddResult, Mirror, Outcome, RateLimiterOptions } from '../../../../client/index.ts';
import type { Event } from '../../../../server/state/model/result.ts';
import { SKEW_MS } from '../plan/draw-member-clocks.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { Findings } from '../workload/findings.ts';
import { WALL_START } from '../../../../testing/virtual/process.ts';
import type { WorkloadDeps } from '../world/workload-deps.ts';
import { ClockChecks } from './recipe-clocks.ts';

export const BOUNDED_KEYS_MAX = 3;
/** The fastest that a member's clock runs under the fault `clockRate`. */
const CLOCK_RATE_MAX = 1.1;

interface Addition {
  readonly delta: number;
  outcome: Outcome;
  result?: AddResult;
}

export class RecipeChecks {
  readonly clocks: ClockChecks;
  readonly #plan: Plan;
  readonly #deps: WorkloadDeps;
  readonly #findings: Findings;
  readonly #rate: RateLimiterOptions;
  readonly #additions: Addition[] = [];
  readonly #ids = new Set<number>();
  /** The permits that were granted in each window, by its start. */
  readonly #permits = new Map<number, number>();
  /** When each expiring key may be deleted at the earliest. */
  readonly #deadlines = new Map<string, number>();
  #counted = 0;

  constructor(plan: Plan, deps: WorkloadDeps, findings: Findings, rate: RateLimiterOptions) {
    this.clocks = new ClockChecks(plan, deps, findings);
    this.#plan = plan;
    this.#deps = deps;
    this.#findings = findings;
    this.#rate = rate;
  }

  unique(): number {
    return (this.#counted += 1);
  }

  beginAddition(): Addition {
    const addition: Addition = { delta: this.unique(), outcome: 'unknown' };
    this.#additions.push(addition);
    return addition;
  }

  beginExpiringKey(ttl: number): string {
    const key = `expiring/${this.unique()}`;
    this.#deadlines.set(
      key,
      this.#deps.clock.now() + ttl / (this.#plan.faults.clockRate === undefined ? 1 : CLOCK_RATE_MAX),
    );
    return key;
  }

  /** `before` is the highest ID that the process had when it made the call. */
  gotId(id: number, before: number): void {
    if (this.#ids.has(id)) this.#findings.add('recipe-ids', `the ID ${id} was issued twice`);
    if (id <= before) this.#findings.add('recipe-ids', `one process got ${id} after ${before}`);
    this.#ids.add(id);
  }

  /** A runner may lose its lock before it starts, but it cannot have read that there is no result. */
  runs(key: string): void {
    const [stored] = this.#eventsOf(`once/${key}`, true);
    if (stored === undefined) return;
    const isLockLost = this.#deps.leaseRecords?.lives.some(({ ended }) => ended?.cause === 'expired');
    if (isLockLost !== true) this.#findings.add('recipe-once', `${key} runs although its result is stored`);
  }

  gotResult(key: string, result: number): void {
    const stored = this.#eventsOf(`once/${key}`, true).map(({ kv }) => kv.value);
    if (stored.join() !== String(result))
      this.#findings.add('recipe-once', `${key} returned ${result}, and the log has ${stored.join()}`);
  }

  /** A permit must be used in the window of its reservation. Near a boundary, members disagree by their clock skew. */
  gotPermits(permits: number): void {
    // With monotonic clocks that drift by percents, the quorum clock leaves true time, by which this check counts.
    if (this.#plan.faults.clockRate !== undefined) return;
    const { limit, window } = this.#rate;
    const now = WALL_START + this.#deps.clock.now();
    const start = Math.floor(now / window) * window;
    if (now < start + this.clocks.lagMs || now >= start + window - SKEW_MS) return;
    const sum = (this.#permits.get(start) ?? 0) + permits;
    this.#permits.set(start, sum);
    const additions = this.#deps
      .history()
      .events.filter(({ type, kv }) => type === 'put' && kv.key.endsWith(`/${window}/${start}`));
    const reserved = additions.reduce((total, event) => total + changeOf(event), 0);
    if (sum <= Math.min(limit, reserved)) return;
    this.#findings.add(
      'recipe-rate',
      `${sum} permits in the window at ${start - WALL_START}: ${reserved} reserved, limit ${limit}`,
    );
  }

  mirrors(mirror: Mirror<number>): void {
    const stored = new Map<string, number>();
    for (const { type, kv, revision } of this.#eventsOf('mirrored/')) {
      if (revision.main > mirror.revision) break;
      const key = kv.key.slice('mirrored/'.length);
      if (type === 'put') stored.set(key, Number(kv.value));
      else stored.delete(key);
    }
    const [is, wanted] = [mirror, stored].map((map) =>
      [...map]
        .map((entry) => entry.join('='))
        .sort()
        .join(),
    );
    if (is !== wanted)
      this.#findings.add(
        'recipe-mirror',
        `at revision ${mirror.revision}, a mirror has {${is}}, and the store {${wanted}}`,
      );
  }

  judge(): void {
    this.#judgeCounter();
    this.#judgeExpiry();
    this.#judgeAppends();
    const sum = this.#eventsOf('account/').reduce((total, event) => total + changeOf(event), 0);
    if (sum !== 0) this.#findings.add('recipe-transact', `the accounts add up to ${sum}`);
  }

  #judgeCounter(): void {
    const events = this.#eventsOf('counter/sum');
    const known = new Set(this.#additions.map(({ delta }) => delta));
    for (const event of events) {
      if (!known.has(changeOf(event))) this.#findings.add('recipe-counter', `no client added ${changeOf(event)}`);
    }
    for (const { delta, outcome, result } of this.#additions) {
      const own = events.filter((event) => changeOf(event) === delta);
      const isRight = outcome === 'unknown' ? own.length <= 1 : own.length === Number(outcome === 'applied');
      const isReported =
        result === undefined || (own[0]?.kv.value === String(result.value) && own[0].revision.main === result.revision);
      if (isRight && isReported) continue;
      this.#findings.add(
        'recipe-counter',
        `the addition of ${delta} is ${outcome} with the sum ${result?.value}, and the log has it ${own.length} times`,
      );
    }
  }

  #judgeExpiry(): void {
    for (const { ended } of this.#deps.leaseRecords?.lives ?? []) {
      for (const key of ended?.keys ?? []) {
        const earlyMs = (this.#deadlines.get(key) ?? 0) - (ended?.atMs ?? 0);
        if (earlyMs > 1) this.#findings.add('recipe-ttl', `${key} expired ${earlyMs} ms early`);
      }
    }
    const left = this.#eventsOf('expiring/').reduce((count, { type }) => count + (type === 'put' ? 1 : -1), 0);
    if (left > 0) this.#findings.add('recipe-ttl', `${left} keys never expired`);
  }

  #judgeAppends(): void {
    let [last, count] = ['', 0];
    for (const { type, kv } of this.#eventsOf('bounded/')) {
      count += type === 'put' ? 1 : -1;
      if (count > BOUNDED_KEYS_MAX)
        this.#findings.add('recipe-append', `${kv.key} is key number ${count} of its prefix`);
      if (type === 'delete') continue;
      if (kv.key <= last) this.#findings.add('recipe-append', `${kv.key} was appended after ${last}`);
      last = kv.key;
    }
  }

  #eventsOf(prefix: string, isExact = false): readonly Event[] {
    return this.#deps.history().events.filter(({ kv }) => (isExact ? kv.key === prefix : kv.key.startsWith(prefix)));
  }
}

function changeOf({ kv, prevKv }: Event): number {
  return Number(kv.value) - Number(prevKv?.value ?? 0);
}
