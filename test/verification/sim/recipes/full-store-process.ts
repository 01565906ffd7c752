/**
 * One simulated process that fills the store with jobs, consumes them from time to time, and takes a lock. Its registry,
 * partitions and feed are those of a WorkProcess.
 */
import { type Codec, isQuorateError, type Job, put, type Queue } from '../../../../client/index.ts';
import { decodeJob } from '../../../../common/recipes/queue.ts';
import type { FullStore } from '../plan/draw-full-store.ts';
import { between, chance } from '../workload/draw.ts';
import { isExpected, numbers, type ProcessArgs } from './recipe-process.ts';
import { ATTEMPTS, type WorkChecks } from './work-checks.ts';
import { type WorkMix, WorkProcess } from './work-process.ts';

/** More jobs than any store has room for. */
export const FULL_DEPTH_MAX = 300;
/** The time for draining. The leader clears the alarm of a lost member after a minute, and refused jobs back off. */
export const DRAIN_MS = 180_000;
const LOCK_MS = 30_000;
const BURST_JOBS_MAX = 8;
const LETTERS_MAX = 16;
const POLL_MS = 500;
const CALL = { timeout: 5_000 } as const;

export class FullStoreProcess {
  readonly #args: ProcessArgs;
  readonly #checks: WorkChecks;
  readonly #mix: WorkMix & FullStore;
  readonly #work: WorkProcess;
  readonly #queue: Queue<unknown, number>;
  #consuming = new AbortController();
  #isQuiet = false;

  constructor(args: ProcessArgs, checks: WorkChecks, mix: WorkMix & FullStore) {
    this.#args = args;
    this.#checks = checks;
    this.#mix = mix;
    this.#work = new WorkProcess(args, checks, mix);
    const codec: Codec = {
      encode: (job) => String(job).padEnd(args.random.below(mix.jobBytesMax)),
      decode: (bytes) => Buffer.from(bytes).toString(),
    };
    this.#queue = args.client.queue('q', { value: numbers, codec, maxDepth: FULL_DEPTH_MAX });
  }

  get isStarted(): boolean {
    return this.#work.isStarted;
  }

  start(): void {
    this.#work.start();
    void this.#repeat(1_000, () => this.#addJobs());
    void this.#repeat(8_000, () => this.#consumeForAWhile());
    void this.#repeat(2_000, () => this.#lock());
  }

  /** Also stops the consumer, so that the other recipes must settle while the store is still full. */
  quiet(): void {
    this.#isQuiet = true;
    this.#work.quiet();
    this.#consuming.abort();
  }

  end(isKilled: boolean): Promise<void> {
    this.#isQuiet = true;
    return this.#work.end(isKilled);
  }

  /** Waits until the other recipes have settled. Then a new consumer must drain the queue, and the alarm must clear. */
  async settle(others: readonly FullStoreProcess[]): Promise<void> {
    const { client, deps, tally } = this.#args;
    this.#isQuiet = true;
    await this.#work.settle(others.map((other) => other.#work));
    await this.#until('full-lock-refused', LOCK_MS, () => this.#lock().then(() => undefined, String));
    if (deps.space.hasAlarm) tally.add('full store settled during an alarm');
    void this.#consume().catch((error: unknown) => this.#expect(error));
    await this.#until('full-store-not-drained', DRAIN_MS, async () => {
      await this.#deleteLeftovers().catch((error: unknown) => this.#expect(error));
      const problem =
        this.#checks.unfinishedJobs()?.slice(0, 200) ?? (deps.space.hasAlarm ? 'the alarm stays' : undefined);
      return problem ?? client.kv.put('last', '', CALL).then(() => undefined, String);
    });
  }

  async #until(check: string, ms: number, problemOf: () => Promise<string | undefined>): Promise<void> {
    const { deps, findings } = this.#args;
    const endAt = deps.clock.now() + ms;
    for (let problem = await problemOf(); problem !== undefined; problem = await problemOf()) {
      if (deps.clock.now() >= endAt) return findings.add(check, problem);
      await this.#pause(POLL_MS);
    }
  }

  /** Runs `action` after random pauses, until the fault phase ends. */
  async #repeat(pauseMsMax: number, action: () => Promise<unknown>): Promise<void> {
    for (;;) {
      await this.#pause(this.#args.random.below(pauseMsMax));
      if (this.#isQuiet) return;
      await action().catch((error: unknown) => this.#expect(error));
    }
  }

  #lock(): Promise<void> {
    const { client, random, tally } = this.#args;
    return client.mutex('m').run(() => this.#pause(random.below(300)).then(() => tally.add('full store locks')), CALL);
  }

  async #addJobs(): Promise<void> {
    const add = async (): Promise<void> => {
      const job = this.#checks.beginJob();
      await this.#queue.add(job, CALL);
      Object.assign(this.#checks.jobs.get(job) ?? {}, { isAdded: true });
    };
    const burst = Array.from({ length: between(this.#args.random, 1, BURST_JOBS_MAX) }, add);
    await Promise.all(burst.map((added) => added.catch((error: unknown) => this.#expect(error))));
  }

  async #consumeForAWhile(): Promise<void> {
    const { process, random } = this.#args;
    const consuming = new AbortController();
    this.#consuming = consuming;
    process.clock.setTimer(() => consuming.abort(), random.below(4_000));
    await this.#consume();
    if (chance(random, 50)) await this.#deleteLeftovers();
  }

  #consume(): Promise<void> {
    const options = { ttl: this.#mix.ttl, concurrency: 4, attempts: ATTEMPTS, backoff: 300 };
    return this.#queue.process((job) => this.#run(job), { ...options, signal: this.#consuming.signal });
  }

  async #run(job: Job<number>): Promise<void> {
    const { client, random, tally } = this.#args;
    const record = this.#checks.jobs.get(job.value) ?? { completed: 0, failed: 0 };
    this.#checks.runsJob(job);
    await this.#pause(random.below(300));
    if (job.signal.aborted) return;
    try {
      if (chance(random, this.#mix.failingPercent)) throw new Error('by chance');
      record.completed += 1;
      tally.add('work job completed');
      if (this.#isQuiet || chance(random, 50)) return;
      const effect = put(`done/${job.value}`, 'x'.repeat(this.#mix.effectBytes));
      await client.txn().then(effect, job.ackOp()).commit(CALL);
    } catch (error) {
      record.failed += 1;
      throw new Error('failed', { cause: error });
    }
  }

  /** Deletes the effects and some dead letters, as the application would. */
  async #deleteLeftovers(): Promise<void> {
    const { client, deps, tally } = this.#args;
    await client.kv.delete({ prefix: 'done/' }, CALL);
    const { entries } = await client.kv.list({ prefix: 'queue/q/dead/' }, { ...CALL, limit: LETTERS_MAX });
    for (const letter of entries.map(decodeJob)) {
      this.#checks.discards(letter);
      if ((await this.#queue.deleteDeadLetter(letter.id, CALL)) && deps.space.hasAlarm)
        tally.add('dead letters deleted during an alarm');
    }
  }

  #expect(error: unknown): void {
    this.#args.deps.trace(`a request of ${this.#args.process.name} fails: ${String(error)}`);
    if (isExpected(error) || isQuorateError(error, 'NO_SPACE') || isQuorateError(error, 'QUEUE_FULL')) return;
    this.#args.findings.add('work-error', `${this.#args.process.name}: ${String(error)}`);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#args.process.clock.setTimer(resolve, ms));
  }
}
