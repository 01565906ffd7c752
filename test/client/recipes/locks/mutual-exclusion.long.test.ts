/**
 * Five processes update three counters under one lock with a two-second TTL. Holders are paused past their TTL between
 * read and write, and workers and Raft leaders are killed and paused. The unfenced counter must lose updates, which
 * proves that the faults work. The fenced counter and the key written with `require` must lose none.
 *
 * By default each fault occurs once and the holder is paused four times, in half a minute. With QUORATE_NIGHTLY=1 the
 * test runs for ten minutes.
 *
 * The second suite tests the locks of etcd's API. Their writes are not fenced, so its only fault is a killed leader.
 * QUORATE_TARGET=etcd runs that suite against etcd.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { type Random, seededRandom } from '../../../../server/lib/random.ts';
import { hasSubject, seed, subject } from '../../../integration/e2e/subject.ts';
import { type Cluster, until, withCluster } from '../../../harness/cluster.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { type CheckResult, checkCycles } from '../../../verification/checkers/mutual-exclusion.ts';
import { FileCounter } from './exclusion/file-counter.ts';
import type { LockKind } from './exclusion/locks.ts';
import type { Register } from './exclusion/messages.ts';
import { Registers } from './exclusion/registers.ts';
import { Workers } from './exclusion/workers.ts';
import { isNightly } from '../../../harness/seed.ts';

/** The minimum duration. At least one round of faults always runs. */
const durationMs = isNightly ? 600_000 : 0;
const workerCount = 5;
const holdMs = 40;
const waitMs = 120_000;
/** The range of pause lengths, all longer than the lock's two-second TTL. */
const stopMs = { from: 3_000, below: isNightly ? 6_000 : 3_500 } as const;
const pauseMs = { from: 300, below: isNightly ? 1_000 : 301 } as const;
const KEY = 'counter';

const faults = ['holderStopped', 'workerStopped', 'workerKilled', 'leaderStopped', 'leaderKilled'] as const;
type Fault = (typeof faults)[number];
/** One round of faults. Every second fault pauses the holder, because only that causes lost updates. */
const round = faults.slice(1).flatMap((fault): Fault[] => ['holderStopped', fault]);

class FaultInjector {
  readonly counts: Record<Fault, number> = {
    holderStopped: 0,
    workerStopped: 0,
    workerKilled: 0,
    leaderStopped: 0,
    leaderKilled: 0,
  };
  readonly #cluster: Cluster;
  readonly #workers: Workers;
  readonly #random: Random;

  constructor(cluster: Cluster, workers: Workers, random: Random) {
    this.#cluster = cluster;
    this.#workers = workers;
    this.#random = random;
  }

  /** Runs whole rounds of faults until `endMs`. */
  async until(endMs: number): Promise<void> {
    do {
      for (const fault of round) {
        await this.#strike(fault);
        this.counts[fault] += 1;
        await delay(this.#within(pauseMs));
      }
    } while (performance.now() < endMs);
  }

  async #strike(fault: Fault): Promise<void> {
    const workers = this.#workers;
    const anyWorker = this.#random.below(workerCount);
    switch (fault) {
      case 'holderStopped':
        return this.#stopWorker(await workers.untilHolding());
      case 'workerStopped':
        return this.#stopWorker(anyWorker);
      case 'workerKilled':
        return workers.kill(anyWorker);
      case 'leaderStopped':
      case 'leaderKilled': {
        const { leader } = await this.#cluster.untilLeadership(waitMs);
        if (fault === 'leaderStopped') {
          leader.pause();
          await delay(this.#within(stopMs));
          leader.resume();
        } else {
          leader.kill();
          await leader.exited();
          await leader.start();
        }
        await this.#cluster.untilSettled(waitMs);
      }
    }
  }

  async #stopWorker(place: number): Promise<void> {
    this.#workers.stop(place);
    await delay(this.#within(stopMs));
    this.#workers.resume(place);
  }

  #within({ from, below }: { readonly from: number; readonly below: number }): number {
    return from + this.#random.below(below - from);
  }
}

describe.runIf(requirePeer('quorate'))('five processes that share a mutex under faults', () => {
  it('lose no update with fencing tokens, and lose some without them', {
    timeout: durationMs + 2 * waitMs,
  }, async () => {
    await withCluster({ program: 'quorate' }, async (cluster) => {
      const registers = await Registers.start();
      const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
      const orders = Array.from({ length: workerCount }, (_, place) => ({
        name: `worker ${place}`,
        endpoints,
        url: registers.url,
        holdMs,
      }));
      const workers = new Workers('worker.ts', orders);
      const injector = new FaultInjector(cluster, workers, seededRandom(seed));
      try {
        await injector.until(performance.now() + durationMs);
      } finally {
        await workers.end();
      }
      const client = await connect(endpoints.join());
      const entry = await client.kv.get(KEY);
      await client.close();
      registers.close();
      const { plain, fenced } = registers;
      // The key's version counts the writes, and its value counts the increments that survived.
      const guarded = { writes: entry?.version ?? 0, lost: (entry?.version ?? 0) - Number(entry?.text() ?? 0) };
      const { counts } = injector;
      console.log(`seed ${seed}, ${JSON.stringify(counts)}, ${JSON.stringify(workers.tally)}`);
      for (const [name, { writes, lost }] of Object.entries({ plain, fenced, guarded } as const)) {
        console.log(
          `${name}: ${writes} writes, ${lost} lost; as the workers saw it ${JSON.stringify(workers.writes[name as Register])}`,
        );
      }
      console.log(
        `stale writes: plain ${plain.stale}, fenced ${fenced.stale}; ${registers.refused} requests refused at the middleware`,
      );
      expect(workers.errors).toEqual([]);
      for (const fault of faults) expect(counts[fault]).toBeGreaterThan(0);
      // Every acknowledged write was applied, and no write was applied twice.
      for (const [{ writes }, received] of [
        [plain, workers.writes.plain],
        [fenced, workers.writes.fenced],
        [guarded, workers.writes.guarded],
      ] as const) {
        expect(received.acknowledged).toBeGreaterThan(20);
        expect(writes).toBeGreaterThanOrEqual(received.acknowledged);
        expect(writes).toBeLessThanOrEqual(received.sent);
      }
      expect(plain.lost).toBeGreaterThan(0);
      expect(plain.stale).toBeGreaterThan(0);
      expect(registers.refused).toBeGreaterThan(0);
      expect(workers.writes.guarded.refused).toBeGreaterThan(0);
      expect({ fenced: fenced.lost, stale: fenced.stale, guarded: guarded.lost }).toEqual({
        fenced: 0,
        stale: 0,
        guarded: 0,
      });
    });
  });
});

/** Enough for the first workers to reach the cycle in which they abandon the lock (see etcd-worker.ts). */
const cyclesMin = isNightly ? 200 : 80;
const leaderKills = isNightly ? 3 : 1;
/** Cycles before and after each leader kill, so that every kill happens while the lock is in use. */
const cyclesBetween = 20;

/** Runs the workers through the leader kills, and checks their cycles. Workers without a lock need no cluster. */
async function runEtcdWorkers(kind: LockKind, cluster?: Cluster): Promise<CheckResult> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-mutex-'));
  const counterFile = join(folder, 'counter');
  const counter = FileCounter.create(counterFile);
  const endpoints = cluster?.members.map(({ spec }) => spec.endpoint) ?? [];
  const configs = Array.from({ length: workerCount }, (_, worker) => ({ worker, kind, endpoints, counterFile, seed }));
  const workers = new Workers('etcd-worker.ts', configs);
  const cycles = workers.criticalSections;
  const waitFor = (what: string, isDone: () => boolean): Promise<true> =>
    until(what, waitMs, async () => {
      expect(workers.errors).toEqual([]);
      return isDone() || undefined;
    });
  const untilCycles = (count: number): Promise<true> => waitFor(`${count} cycles`, () => cycles.length >= count);
  try {
    await waitFor('a cycle of every worker', () => new Set(cycles.map(({ worker }) => worker)).size === workerCount);
    if (cluster !== undefined) {
      for (let kill = 0; kill < leaderKills; kill += 1) {
        await untilCycles(cycles.length + cyclesBetween);
        const { leader } = await cluster.untilLeadership(waitMs);
        leader.kill();
        await leader.exited();
        await untilCycles(cycles.length + cyclesBetween);
        await leader.start();
        await cluster.untilSettled(waitMs);
      }
    }
    await untilCycles(Math.max(cyclesMin, cycles.length + cyclesBetween));
    await workers.finish();
    expect(workers.errors).toEqual([]);
    return checkCycles(cycles, counter.read());
  } finally {
    console.log(`${subject}, ${kind}: seed ${seed}, ${cycles.length} cycles`);
    await workers.end();
    await rm(folder, { recursive: true, force: true });
  }
}

describe.runIf(hasSubject())(`five etcd client processes that increment a counter (server: ${subject})`, () => {
  it.each([
    ["etcd's Lock service", 'service'],
    ['lock() of the npm package etcd3', 'npm'],
  ] as const)('never hold the lock together or lose an update with %s, despite leader kills', async (_, kind) => {
    await withCluster({ program: subject }, async (cluster) => {
      expect(await runEtcdWorkers(kind, cluster)).toEqual({ lost: 0, overlaps: [], tokens: [], overdue: 0 });
    });
  });

  it('run concurrently and lose updates without a lock (negative control)', async () => {
    const { lost, overlaps } = await runEtcdWorkers('none');
    expect(lost).toBeGreaterThan(0);
    expect(overlaps.length).toBeGreaterThan(0);
  });
});
