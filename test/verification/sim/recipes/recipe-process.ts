/** One simulated process of the recipe workload. Its workers run random actions and record the results. */
import {
  append,
  type CallOptions,
  type Client,
  cmp,
  type ErrorCode,
  type Grant,
  isQuorateError,
  type Mirror,
  type RateLimiterOptions,
  revision,
} from '../../../../client/index.ts';
import { isUnavailable } from '../../../../client/core/quorate-error.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { between, chance, pick } from '../workload/draw.ts';
import type { Findings } from '../workload/findings.ts';
import type { Tally } from '../workload/tally.ts';
import type { SdkProcess, WorkloadDeps } from '../world/workload-deps.ts';
import { BOUNDED_KEYS_MAX, type RecipeChecks } from './recipe-checks.ts';

export const ACTIONS = ['add', 'id', 'once', 'permit', 'mirror', 'expire', 'append', 'transfer'] as const;

export interface Mix {
  readonly actions: readonly (typeof ACTIONS)[number][];
  readonly thinkMs: number;
  readonly timeoutsMs: readonly number[];
  /** The mean time until a process is replaced. */
  readonly lifeMs: number;
  readonly rate: RateLimiterOptions;
}

export interface ProcessArgs {
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly tally: Tally;
  readonly client: Client;
  readonly process: SdkProcess;
  readonly random: Random;
}

type RecipeProcessArgs = ProcessArgs & { readonly checks: RecipeChecks; readonly mix: Mix };

const WORKERS = 2;
/** Without faults, a process may be refused in this many windows while the others take their last permits. */
const REFUSALS_MAX = 8;
/** The errors that faults can cause, besides those of an unavailable cluster. */
const EXPECTED: readonly ErrorCode[] = [
  'CLOSED',
  'CANCELED',
  'GRANT_LOST',
  'LEASE_AT_RISK',
  'FENCED',
  'LEASE_NOT_FOUND',
  'UNSUPPORTED',
  'SEQUENCE_SETTLED',
  'REPLY_TOO_OLD',
  'COMPACTED',
];
export const numbers = {
  '~standard': { version: 1, vendor: 'sim', validate: (value: unknown) => ({ value: Number(value) }) },
} as const;

export function isExpected(error: unknown): boolean {
  return error === 'failed run' || isUnavailable(error) || EXPECTED.some((code) => isQuorateError(error, code));
}

export class RecipeProcess {
  readonly #args: RecipeProcessArgs;
  #mirror: Promise<Mirror<number> | undefined> | undefined;
  #lastId = 0;
  #isQuiet = false;

  constructor(args: RecipeProcessArgs) {
    this.#args = args;
  }

  start(): void {
    if (this.#args.mix.actions.includes('mirror')) this.#openMirror();
    for (let worker = 0; worker < WORKERS; worker += 1) void this.#work();
  }

  quiet(): void {
    this.#isQuiet = true;
  }

  /** Completes each action once, and returns the revision of a last write. */
  async proveLive(): Promise<number> {
    const { mix, client } = this.#args;
    this.#openMirror();
    for (const action of mix.actions) {
      // An append stays unsupported if a member is lost before the feature level is raised.
      while (!(await this.#run(action, { timeout: Infinity })) && action !== 'append') await this.#pause(200);
    }
    return (await client.kv.put('last', '', { timeout: Infinity })).revision;
  }

  /** Takes one permit, and obeys `retryAfter`. */
  async awaitPermit(): Promise<void> {
    const { client, checks, findings, mix, process } = this.#args;
    for (let refusals = 0; refusals < REFUSALS_MAX; refusals += 1) {
      const { ok, retryAfter } = await client.rateLimiter('rate', mix.rate).take(1, { timeout: Infinity });
      if (ok) return checks.gotPermits(1);
      await this.#pause(retryAfter);
    }
    findings.add('recipe-rate-stuck', `${process.name} was refused ${REFUSALS_MAX} times by an idle limiter`);
  }

  async catchUp(last: number): Promise<void> {
    const mirror = await this.#mirror;
    await mirror?.waitFor(last);
    if (mirror !== undefined) this.#args.checks.mirrors(mirror);
  }

  async end(isKilled: boolean): Promise<void> {
    this.#isQuiet = true;
    if (!isKilled) await this.#args.client.close({ timeout: 1_000 });
    this.#args.process.end();
  }

  async #work(): Promise<void> {
    const { random, mix } = this.#args;
    while (!this.#isQuiet) {
      await this.#run(pick(random, mix.actions), { timeout: pick(random, mix.timeoutsMs) });
      await this.#pause(random.below(2 * mix.thinkMs));
    }
  }

  /** Returns whether the action succeeded. */
  async #run(action: Mix['actions'][number], options: CallOptions): Promise<boolean> {
    try {
      await this[action](options);
      this.#args.tally.add(`recipe ${action} ok`);
      return true;
    } catch (error) {
      this.#expect(error);
      return false;
    }
  }

  #expect(error: unknown): undefined {
    if (!isExpected(error)) this.#args.findings.add('recipe-error', `${this.#args.process.name}: ${String(error)}`);
  }

  #openMirror(): void {
    const { client, checks } = this.#args;
    this.#mirror = client.mirror('mirrored/', { value: numbers }).then(
      (mirror) => {
        checks.mirrors(mirror);
        mirror.onChange(() => checks.mirrors(mirror));
        return mirror;
      },
      (error: unknown) => this.#expect(error),
    );
  }

  /** Each addition has its own delta, which identifies it in the log. */
  async add(options: CallOptions): Promise<void> {
    const addition = this.#args.checks.beginAddition();
    try {
      addition.result = await this.#args.client.counter('sum').add(addition.delta, options);
      addition.outcome = 'applied';
    } catch (error) {
      if (isQuorateError(error)) addition.outcome = error.outcome;
      throw error;
    }
  }

  async id(options: CallOptions): Promise<void> {
    const { client, checks, random } = this.#args;
    const before = this.#lastId;
    const id = await client.ids('id', { block: between(random, 1, 3) }).next(options);
    checks.gotId(id, before);
    this.#lastId = Math.max(this.#lastId, id);
  }

  /** All processes use the same key for a few seconds. */
  async once(options: CallOptions): Promise<void> {
    const { client, checks, random, deps } = this.#args;
    const key = `task${Math.floor(deps.clock.now() / 3_000)}`;
    const run = async (grant: Grant): Promise<number> => {
      checks.runs(key);
      // Faults rarely end a lock within one run. After a release, the next runner overtakes this one in the same way.
      if (chance(random, 15)) await grant.release(options);
      await this.#pause(random.below(1_500));
      // oxlint-disable-next-line typescript/only-throw-error -- a function may throw any value
      if (chance(random, 20)) throw 'failed run';
      return checks.unique();
    };
    checks.gotResult(key, await client.once(key, run, { ...options, lockTtl: 2_000 }));
  }

  async permit(options: CallOptions): Promise<void> {
    const { client, checks, random, mix } = this.#args;
    for (let burst = between(random, 1, 4); burst > 0; burst -= 1) {
      const permits = between(random, 1, Math.ceil(mix.rate.limit / 3));
      if ((await client.rateLimiter('rate', mix.rate).take(permits, options)).ok) checks.gotPermits(permits);
    }
  }

  /** Changes the mirrored keys. A compaction makes the mirrors that are behind reload them. */
  async mirror(options: CallOptions): Promise<void> {
    const { client, checks, random } = this.#args;
    const key = `mirrored/${random.below(4)}`;
    const written = await (chance(random, 40)
      ? client.kv.delete(key, options)
      : client.kv.put(key, String(checks.unique()), options));
    if (chance(random, 40)) await client.kv.compact(revision(written.revision), options);
    if (!chance(random, 30)) return;
    const unrelated = await client.kv.put('unrelated', '', options);
    const mirror = await this.#mirror;
    await mirror?.waitFor(unrelated.revision, options);
    if (mirror !== undefined) checks.mirrors(mirror);
  }

  async expire(options: CallOptions): Promise<void> {
    const { client, checks, random } = this.#args;
    const ttl = between(random, 1_000, 4_000);
    await client.kv.put(checks.beginExpiringKey(ttl), '', { ...options, ttl });
  }

  /** Appends to a prefix of limited size, or empties it. */
  async append(options: CallOptions): Promise<void> {
    const { client } = this.#args;
    const hasRoom = cmp({ prefix: 'bounded/' }).count.lessThan(BOUNDED_KEYS_MAX);
    const { ok } = await client.txn().if(hasRoom).then(append('bounded/', '')).commit(options);
    if (!ok) await client.kv.delete({ prefix: 'bounded/' }, options);
  }

  /** Moves an amount between two of three accounts, whose sum stays 0. */
  async transfer(options: CallOptions): Promise<void> {
    const { client, random } = this.#args;
    const first = random.below(3);
    await client.transact(async (tx) => {
      for (const [account, amount] of [
        [first, -1],
        [(first + 1) % 3, 1],
      ] as const) {
        const key = `account/${account}`;
        tx.put(key, String(Number((await tx.get(key))?.text() ?? 0) + amount));
        await this.#pause(random.below(100));
      }
    }, options);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#args.process.clock.setTimer(resolve, ms));
  }
}
