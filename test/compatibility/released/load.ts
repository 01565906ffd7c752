/**
 * The workload of the rolling update test: each client writes, contends for one lock and holds another. One watches.
 * No call may fail, and `check` compares the clients' results with the store.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type * as Sdk from '../../../client/index.ts';
import { type Client, type Grant, revision, type Watch } from '../../../client/index.ts';
import { expect } from 'vitest';
import { until } from '../../harness/cluster.ts';
import { isNightly } from '../../harness/seed.ts';

const WRITER = 'writer/';
/** Long enough that no call times out on a busy machine. */
const waitTimeoutMs = 120_000;
/** The pause of each client between its operations in `throttledDuring`. */
const throttleMs = 200;

/** A client with the SDK that has created it. */
interface Party {
  readonly sdk: typeof Sdk;
  readonly client: Client;
  /** A lock that the client holds from start to end. */
  readonly kept: Grant;
}

export class Load {
  readonly #parties: readonly Party[];
  /** The last acknowledged value of each writer. */
  readonly #written: number[] = [];
  /** The fencing tokens, in the order in which the lock was held. */
  readonly #tokens: number[] = [];
  readonly #watch: Watch;
  /** The last value of each writer that the watch has delivered. */
  readonly #seen: number[] = [];
  readonly #work: readonly Promise<void>[];
  #isOver = false;
  #isThrottled = false;

  private constructor(parties: readonly Party[], watch: Watch) {
    this.#parties = parties;
    this.#watch = watch;
    this.#work = [
      ...parties.map(({ client }, writer) => this.#write(client, writer)),
      ...parties.map((party) => this.#incrementUnderLock(party)),
      this.#follow(),
    ];
  }

  /** Starts one client for each element of `sdks`. The first one also watches. */
  static async start(endpoints: readonly string[], sdks: readonly (typeof Sdk)[]): Promise<Load> {
    const parties = await Promise.all(
      sdks.map(async (sdk, index) => {
        const client = await sdk.connect(endpoints, { timeout: waitTimeoutMs, connectTimeout: waitTimeoutMs });
        return { sdk, client, kept: await client.mutex(`kept-${index}`).acquire({ ttl: waitTimeoutMs }) };
      }),
    );
    const [first] = parties;
    if (first === undefined) throw new Error('a load needs an SDK');
    return new Load(parties, first.client.watch({ prefix: WRITER }, { from: revision(1) }));
  }

  /** Resolves once every writer has written `writes` more values and the lock was acquired `turns` more times. */
  async more(writes: number, turns: number): Promise<void> {
    const goals = this.#parties.map((_, writer) => (this.#written[writer] ?? 0) + writes);
    const tokens = this.#tokens.length + turns;
    const isReached = (): boolean =>
      goals.every((goal, writer) => (this.#written[writer] ?? 0) >= goal) && this.#tokens.length >= tokens;
    const reached = until('the workload to make progress', waitTimeoutMs, async () => isReached() || undefined);
    await Promise.race([reached, Promise.all(this.#work)]);
  }

  /** Slows the workload down while `work` runs, so that starting processes get the CPU, except in the nightly search. */
  async throttledDuring<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#isThrottled = !isNightly;
    try {
      return await work();
    } finally {
      this.#isThrottled = false;
    }
  }

  /** Stops the workload and checks its results against the store. */
  async check(): Promise<void> {
    this.#isOver = true;
    const { length } = this.#work;
    await Promise.all(this.#work.slice(0, length - 1));
    const isSeen = (): boolean => this.#written.every((value, writer) => value === this.#seen[writer]);
    await until('the watch to see the last values', waitTimeoutMs, async () => isSeen() || undefined);
    this.#watch.close();
    await Promise.all(this.#work);
    const client = this.#parties[0]?.client;
    for (const [writer, last] of this.#written.entries()) {
      const kv = await client?.kv.get(`${WRITER}${writer}`);
      expect(kv?.text()).toBe(String(last));
      // Each value was written exactly once.
      expect(kv?.version).toBe(last);
    }
    for (const { kept } of this.#parties) kept.assertHeld();
    for (const [turn, token] of this.#tokens.entries()) expect(token).toBeGreaterThan(this.#tokens[turn - 1] ?? 0);
    expect((await client?.kv.get('turns'))?.text()).toBe(String(this.#tokens.length));
    await Promise.all(this.#parties.map((one) => one.client.close()));
  }

  async #write(client: Client, writer: number): Promise<void> {
    for (let value = 1; !this.#isOver; value += 1) {
      await client.kv.put(`${WRITER}${writer}`, String(value));
      this.#written[writer] = value;
      if (this.#isThrottled) await delay(throttleMs);
    }
  }

  /** Increments a counter under the lock. Two simultaneous holders would lose an increment. */
  async #incrementUnderLock({ client, sdk }: Party): Promise<void> {
    while (!this.#isOver) {
      await client.mutex('turns').run(
        async (lock) => {
          const turns = Number((await client.kv.get('turns'))?.text() ?? 0) + 1;
          await client
            .txn()
            .require(lock)
            .then(sdk.put('turns', String(turns)), sdk.fence('mark', lock))
            .commit();
          this.#tokens.push(lock.token);
        },
        { ttl: waitTimeoutMs },
      );
      if (this.#isThrottled) await delay(throttleMs);
    }
  }

  /** Checks that the watch delivers every value of every writer, in order. */
  async #follow(): Promise<void> {
    for await (const batch of this.#watch) {
      if (batch.kind !== 'events') continue;
      for (const event of batch.events) {
        if (event.kind !== 'put') throw new Error('unexpected delete event');
        const writer = Number(event.kv.key.toString().slice(WRITER.length));
        expect(event.kv.text()).toBe(String((this.#seen[writer] ?? 0) + 1));
        this.#seen[writer] = Number(event.kv.text());
      }
    }
  }
}
