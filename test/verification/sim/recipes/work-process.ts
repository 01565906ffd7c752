/** One simulated process that registers itself, owns partitions, adds and runs jobs, and writes to and consumes a feed. */
import {
  del,
  type FeedBatch,
  type FeedSink,
  isQuorateError,
  type Job,
  type Partition,
  put,
  QuorateError,
  type Queue,
} from '../../../../client/index.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { between, chance, pick, pickSome } from '../workload/draw.ts';
import { isExpected, numbers, type ProcessArgs } from './recipe-process.ts';
import { ATTEMPTS, DEPTH_MAX, FED, PARTITIONS, type WorkChecks } from './work-checks.ts';

const RECIPES = ['registry', 'partitions', 'queue', 'feed'] as const;
export const WORK_COUNTERS = [
  'work partition started',
  'work job completed',
  'work feed events',
  'work registry settled',
];

export interface WorkMix {
  readonly recipes: readonly (typeof RECIPES)[number][];
  readonly ttl: number;
  readonly rebalanceDelay: number;
  readonly hasSink: boolean;
  /** Whether writes may fail with NO_SPACE. The members then compact the history, and the clients do not. */
  readonly isStoreFull?: boolean;
}

export function drawWorkMix(seed: number): WorkMix {
  const random = streamOf(seed, 'work mix');
  return {
    recipes: pickSome(random, RECIPES, between(random, 2, RECIPES.length)),
    ttl: pick(random, [2_000, 4_000]),
    rebalanceDelay: pick(random, [0, 0, 1_500]),
    hasSink: chance(random, 50),
  };
}

const THINK_MS = 800;
/** How long the recipes get to settle once the cluster is healthy. The leases of dead processes must expire first. */
const SETTLE_MS = 25_000;
const POLL_MS = 250;

export class WorkProcess {
  isStarted = false;
  readonly #args: ProcessArgs;
  readonly #checks: WorkChecks;
  readonly #mix: WorkMix;
  readonly #queue: Queue<unknown, number>;
  #isQuiet = false;
  #isEnded = false;

  constructor(args: ProcessArgs, checks: WorkChecks, mix: WorkMix) {
    this.#args = args;
    this.#checks = checks;
    this.#mix = mix;
    this.#queue = args.client.queue('q', { value: numbers, maxDepth: DEPTH_MAX });
  }

  start(): void {
    this.isStarted = true;
    for (const recipe of this.#mix.recipes) void this.#keep(() => this[recipe]());
    void this.#produce();
  }

  quiet(): void {
    this.#isQuiet = true;
  }

  /** Joins the surviving processes, and waits until all recipes have settled among them. */
  async settle(others: readonly WorkProcess[]): Promise<void> {
    const { findings, tally } = this.#args;
    const all = [...others, this];
    this.quiet();
    this.start();
    if (this.#mix.isStoreFull !== true) await this.#args.client.kv.put('last', '', { timeout: Infinity });
    const problemOf = {
      registry: async () => (await Promise.all(all.map((process) => process.#wrongInstances()))).find(Boolean),
      partitions: () => this.#checks.unsettledPartitions(all.map((process) => process.#args.process)),
      queue: () => this.#checks.unfinishedJobs(),
      feed: () => this.#checks.unfedEvents(),
    };
    let leftMs = SETTLE_MS;
    for (const recipe of this.#mix.recipes) {
      let problem = await problemOf[recipe]();
      for (; problem !== undefined && leftMs > 0; problem = await problemOf[recipe]()) {
        leftMs -= POLL_MS;
        await this.#pause(POLL_MS);
      }
      if (problem === undefined) tally.add(`work ${recipe} settled`);
      else findings.add(`work-${recipe}-unsettled`, problem);
    }
  }

  async end(isKilled: boolean): Promise<void> {
    const { client, process } = this.#args;
    this.#isQuiet = this.#isEnded = true;
    this.#checks.instances.delete(process.name);
    if (!isKilled) await client.close({ timeout: 1_000 });
    process.end();
    for (const owner of this.#checks.owners) if (owner.process === process) this.#checks.owners.delete(owner);
  }

  async registry(): Promise<void> {
    const { client, process, random } = this.#args;
    const check = (): boolean => this.#isQuiet || chance(random, 70);
    this.#checks.instances.add(process.name);
    await this.#wrongInstances();
    const options = { id: process.name, address: 'a:1', ttl: this.#mix.ttl, check, checkInterval: 2_000 };
    const { signal } = await client.registry('r').register(options);
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    throw signal.reason;
  }

  async #wrongInstances(): Promise<string | undefined> {
    const { client, process } = this.#args;
    const list = await client
      .registry('r')
      .instances({ timeout: POLL_MS })
      .catch((error: unknown) => this.#expect(error));
    const [got, wanted] = [list?.ready.map(({ id }) => id).join(), [...this.#checks.instances].sort().join()];
    return got === wanted && list?.stale === false
      ? undefined
      : `${process.name} lists [${got}], and [${wanted}] are alive`;
  }

  partitions(): Promise<void> {
    const { client, process, random, tally, findings } = this.#args;
    const { ttl, rebalanceDelay } = this.#mix;
    const own = async (partition: Partition): Promise<void> => {
      const owner = { process, partition };
      this.#checks.owners.add(owner);
      this.#checks.checkOwners();
      tally.add('work partition started');
      if (!partition.signal.aborted)
        await new Promise((resolve) => partition.signal.addEventListener('abort', resolve));
      await this.#pause(random.below(400));
      this.#checks.checkOwners();
      this.#checks.owners.delete(owner);
      try {
        partition.assertHeld();
      } catch (error) {
        if (String(error).includes('handed over'))
          findings.add('work-handover', `partition ${partition.index} moved while its function ran`);
      }
    };
    return client.partitions('p', { count: PARTITIONS, rebalanceDelay, stopTimeout: 600_000 }).run(own, { ttl });
  }

  queue(): Promise<void> {
    const { client, random, tally } = this.#args;
    const run = async (job: Job<number>): Promise<void> => {
      const record = this.#checks.jobs.get(job.value) ?? { completed: 0, failed: 0 };
      this.#checks.runsJob(job);
      await this.#pause(random.below(600));
      if (job.signal.aborted) return;
      try {
        if (chance(random, 20)) throw new Error('by chance');
        record.completed += 1;
        tally.add('work job completed');
        if (chance(random, 50))
          await client
            .txn()
            .then(put(`done/${job.value}`, ''), job.ackOp())
            .commit({ timeout: 1_000 });
      } catch (error) {
        record.failed += 1;
        throw new Error('failed', { cause: error });
      }
    };
    return this.#queue.process(run, {
      ttl: this.#mix.ttl,
      concurrency: between(random, 1, 2),
      attempts: ATTEMPTS,
      backoff: 300,
    });
  }

  feed(): Promise<void> {
    const { client, random, tally } = this.#args;
    const { sink: stored } = this.#checks;
    const take = (batch: FeedBatch, after?: number): void => {
      this.#checks.fed(batch, after);
      tally.add(`work feed ${batch.kind}`);
      if (batch.kind === 'resync' && batch.revision > 0) tally.add('work feed resync after a compaction');
    };
    const claim = async (token: number): Promise<void> => {
      await this.#pause(random.below(200));
      if (token < stored.token) throw new QuorateError('FENCED');
      stored.token = token;
    };
    const sink: FeedSink = {
      load: ({ grant }) => claim(grant.token).then(() => stored.cursor),
      async store({ grant }, cursor, batch) {
        await claim(grant.token);
        if (batch !== undefined) take(batch, stored.cursor);
        stored.cursor = cursor;
      },
    };
    const handle = (batch: FeedBatch): Promise<void> => this.#pause(random.below(200)).then(() => take(batch));
    return client.feed('f', { prefix: FED }).consume(this.#mix.hasSink ? sink : handle, { ttl: this.#mix.ttl });
  }

  /** Queues are UNSUPPORTED until all members have been connected at once. Any other end of a recipe is a fault. */
  async #keep(run: () => Promise<void>): Promise<void> {
    const { findings, process } = this.#args;
    for (;;) {
      const error = await run().catch((thrown: unknown) => thrown);
      if (this.#isEnded && (error === undefined || isQuorateError(error, 'CLOSED'))) return;
      if (!isQuorateError(error, 'UNSUPPORTED')) return findings.add('work-error', `${process.name}: ${String(error)}`);
      await this.#pause(1_000);
    }
  }

  async #produce(): Promise<void> {
    const { random } = this.#args;
    const { recipes } = this.#mix;
    const expect = (error: unknown): undefined => this.#expect(error);
    while (!this.#isQuiet) {
      const options = { timeout: pick(random, [200, 5_000]) };
      if (recipes.includes('queue')) await this.#addJob(options).catch(expect);
      if (recipes.includes('feed')) await this.#write(options).catch(expect);
      this.#checks.checkOwners();
      await this.#pause(random.below(2 * THINK_MS));
    }
  }

  async #addJob(options: { readonly timeout: number }): Promise<void> {
    const { random } = this.#args;
    const job = this.#checks.beginJob();
    const more = { ...(chance(random, 30) && { id: `id${random.below(3)}` }), delay: pick(random, [0, 0, 0, 700]) };
    const { added } = await this.#queue.add(job, { ...options, ...more });
    Object.assign(this.#checks.jobs.get(job) ?? {}, { isAdded: added });
  }

  /** A compaction makes a feed that is behind take a new snapshot. */
  async #write(options: { readonly timeout: number }): Promise<void> {
    const { client, random } = this.#args;
    const ops = pickSome(random, ['a', 'b', 'c'], between(random, 1, 2)).map((key) =>
      chance(random, 30) ? del(FED + key) : put(FED + key, String(random.below(1_000))),
    );
    const { revision } = await client
      .txn()
      .then(...ops)
      .commit(options);
    if (this.#mix.isStoreFull !== true && chance(random, 10)) await client.kv.compact(revision, options);
  }

  #expect(error: unknown): undefined {
    if (isExpected(error) || isQuorateError(error, 'QUEUE_FULL')) return;
    if (this.#mix.isStoreFull === true && isQuorateError(error, 'NO_SPACE')) return;
    this.#args.findings.add('work-error', `${this.#args.process.name}: ${String(error)}`);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#args.process.clock.setTimer(resolve, ms));
  }
}
