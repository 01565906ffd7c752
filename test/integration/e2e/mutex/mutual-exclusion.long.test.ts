/**
 * Five processes increment a counter outside the cluster under one lock, while the leader is killed and restarted. No
 * two may hold the lock at once, and no update may be lost. As a control, workers without a lock must lose updates.
 * QUORATE_TARGET=etcd runs the test against etcd.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type Cluster, until, withCluster } from '../../../harness/cluster.js';
import { isExploring } from '../../../harness/seed.js';
import { hasSubject, seed, subject } from '../subject.js';
import { type Cycle, checkCycles } from './cycle.js';
import type { LockKind } from './locks.js';
import { OutsideRegister } from './register.js';
import { Workers } from './workers.js';

const workerCount = 5;
/** Enough for the first workers to reach the cycle in which they abandon the lock (see worker.ts). */
const cyclesMin = isExploring ? 200 : 80;
const killCount = isExploring ? 3 : 1;
/** Cycles to wait for before and after each leader kill, so that every kill happens while the lock is in use. */
const cyclesBetween = 20;
/** A run takes less than a minute on an idle machine, and several minutes on a busy one. */
const waitTimeoutMs = 120_000;
const timeoutMs = 400_000;

interface Run {
  readonly cycles: readonly Cycle[];
  readonly count: number;
}

function untilCycles({ cycles }: Workers, count: number): Promise<unknown> {
  return until(`${count} cycles`, waitTimeoutMs, async () => cycles.length >= count || undefined);
}

async function killLeaders(cluster: Cluster, workers: Workers): Promise<void> {
  for (let kill = 0; kill < killCount; kill += 1) {
    await untilCycles(workers, workers.cycles.length + cyclesBetween);
    const { leader } = await cluster.untilLeadership(waitTimeoutMs);
    leader.kill();
    await leader.exited();
    await untilCycles(workers, workers.cycles.length + cyclesBetween);
    await leader.start();
    await cluster.untilSettled(waitTimeoutMs);
  }
}

/** Runs the workers until each has completed a cycle. Workers without a lock need no cluster. */
async function run(kind: LockKind, cluster?: Cluster): Promise<Run> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-mutex-'));
  const registerFile = join(folder, 'register');
  const register = OutsideRegister.create(registerFile);
  const endpoints = cluster?.members.map(({ spec }) => spec.endpoint) ?? [];
  const workers = new Workers(workerCount, { kind, endpoints, registerFile, seed });
  try {
    await workers.start();
    if (cluster !== undefined) await killLeaders(cluster, workers);
    const activeCount = (): number => new Set(workers.cycles.map(({ worker }) => worker)).size;
    await until('a cycle of every worker', waitTimeoutMs, async () => activeCount() === workerCount || undefined);
    await untilCycles(workers, Math.max(cyclesMin, workers.cycles.length + cyclesBetween));
    await workers.finish();
    return { cycles: workers.cycles, count: register.read() };
  } finally {
    workers.kill();
    await rm(folder, { recursive: true, force: true });
  }
}

function report(kind: LockKind, { cycles, count }: Run): void {
  const each = Array.from(
    { length: workerCount },
    (_, worker) => cycles.filter((cycle) => cycle.worker === worker).length,
  );
  const { lost, overlaps } = checkCycles(cycles, count);
  const longest = Math.max(...cycles.map(({ fromUs, toUs }) => toUs - fromUs)) / 1e6;
  console.log(
    `${subject}, ${kind}: seed ${seed}, ${cycles.length} cycles (${each.join(', ')}), ` +
      `longest ${longest.toFixed(2)} s; ` +
      `register ${count}, ${lost} updates lost, ${overlaps.length} overlaps`,
  );
}

describe.runIf(hasSubject())(`${subject}: five processes and one lock`, () => {
  it.each(['npm', 'service'] as const)(
    '%s: holders never overlap, and no update is lost',
    { timeout: timeoutMs },
    async (kind) => {
      await withCluster({ program: subject }, async (cluster) => {
        const result = await run(kind, cluster);
        report(kind, result);
        const { cycles, count } = result;
        expect(checkCycles(cycles, count)).toEqual({ lost: 0, overlaps: [], tokens: [], overdue: 0 });
        expect(cycles.length).toBeGreaterThanOrEqual(cyclesMin);
        expect(new Set(cycles.map(({ worker }) => worker)).size).toBe(workerCount);
      });
    },
  );

  it('without a lock updates are lost, and the checker notices', { timeout: timeoutMs }, async () => {
    const result = await run('none');
    report('none', result);
    const { lost, overlaps } = checkCycles(result.cycles, result.count);
    expect(lost).toBeGreaterThan(0);
    expect(overlaps.length).toBeGreaterThan(0);
  });
});
