/**
 * Kills members with SIGKILL while clients read and write. The clients' history must pass the same checkers as the
 * simulator's histories, and all members must end with identical data.
 *
 * With QUORATE_NIGHTLY=1, more members are killed, and real etcd runs the same test to validate the checkers. Quorate's
 * outage after a leader crash must also be no longer than etcd's in the same run. That comparison uses a rank test,
 * because the medians of so few random outages are too noisy.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type Random, seededRandom } from '../../../server/lib/random.ts';
import type { AppendRecord } from '../../verification/checkers/append-op.ts';
import { registersIn } from '../../verification/checkers/linearizable-register.ts';
import { type Cluster, withCluster } from '../../harness/cluster.ts';
import { type Program, requirePeer } from '../../harness/etcd.ts';
import { describeSpread, mannWhitneyZ, spreadOf } from './figures.ts';
import { History, isAcknowledged } from './history.ts';
import { violationsOf } from './history-checks.ts';
import { type Round, runKillCycle, type Victim } from './kill-cycle.ts';
import { measureLeaderDeath } from './leader-loss.ts';
import { hasSubject, seed, subject } from './subject.ts';
import { readTimeline } from './timeline.ts';
import { Writers } from './writers.ts';
import { isNightly } from '../../harness/seed.ts';
import { needsNightly } from '../../harness/requirements.ts';

const rounds = isNightly ? 32 : 4;
const writerCount = 6;
const deathsOfEach = 21;
/** Maximum number of violations shown per checker. */
const violationsShown = 8;
const testTimeoutMs = 300_000;
/** Threshold of the rank test, in standard deviations. Equally long outages exceed it in one run of 1,000. */
const excessMax = 3;

/** With fewer acknowledged writes, the run would prove nothing. */
const acknowledgedMin = isNightly ? 500 : 100;

for (const program of new Set([subject, ...(isNightly ? (['etcd 3.4'] as const) : [])])) {
  describe.runIf(requirePeer(program))(`${program} while members are killed`, () => {
    it('has no lost, phantom or reordered writes', { timeout: testTimeoutMs }, async () => {
      const folder = await mkdtemp(join(tmpdir(), 'quorate-history-'));
      const run = { type: 'run', program, seed, startedAt: new Date().toISOString() } as const;
      const history = new History(run, join(folder, 'history.jsonl'));
      console.log(`${program}: seed ${seed}, history in ${history.path}`);
      await withCluster({ program }, (cluster) => killAndCheck(cluster, history));
      await rm(folder, { recursive: true });
    });
  });
}

async function killAndCheck(cluster: Cluster, history: History): Promise<void> {
  const random = seededRandom(seed);
  const firstRevision = await cluster.lastRevision();
  const writers = new Writers({ count: writerCount, members: cluster.members, history, random });
  try {
    reportKills(cluster.program, await runKillCycle({ cluster, history, random, rounds }));
  } finally {
    await writers.stop();
    await history.close();
  }
  await cluster.untilSettled();
  const { revision, hashes } = await cluster.hashes();
  const members = Object.fromEntries(
    await Promise.all(
      cluster.members.map(async ({ name, client }) => [name, await readTimeline(client, revision)] as const),
    ),
  );
  const { operations, appends } = history;
  const startMs = performance.now();
  const violations = violationsOf({ operations, appends, members, firstRevision });
  reportChecks(cluster.program, history, violations.length, performance.now() - startMs);
  expect(someOfEach(violations)).toEqual([]);
  expect(new Set(Object.values(hashes)).size, `hashes at ${revision}: ${JSON.stringify(hashes)}`).toBe(1);
  expect(operations.filter(isAcknowledged).length).toBeGreaterThan(acknowledgedMin);
  expect(registersIn(operations).length, 'registers').toBeGreaterThan(0);
  expect(appends.filter(isAppended).length, 'appends').toBeGreaterThan(0);
}

function someOfEach(violations: readonly string[]): readonly string[] {
  const counts = new Map<string, number>();
  return violations.filter((violation) => {
    const checker = violation.slice(0, violation.indexOf(':'));
    const count = (counts.get(checker) ?? 0) + 1;
    counts.set(checker, count);
    return count <= violationsShown;
  });
}

function isAppended({ ops, outcome }: AppendRecord): boolean {
  return outcome === 'ok' && ops.some(({ kind }) => kind === 'append');
}

function reportKills(program: Program, kills: readonly Round[]): void {
  const killed = kills.reduce((sum, round) => sum + round.killed, 0);
  console.log(`${program}: ${kills.length} rounds, ${killed} processes killed`);
  const recoveries = (victim: Victim): string =>
    describeSpread(spreadOf(kills.filter((round) => round.victim === victim).map(({ recoveryMs }) => recoveryMs)));
  console.log(`time to the next acknowledged write after the death of the leader: ${recoveries('leader')}`);
  console.log(`  of a follower: ${recoveries('follower')}; of all members, from their restart: ${recoveries('all')}`);
}

function reportChecks(program: Program, { operations, appends }: History, violations: number, tookMs: number): void {
  const outcomes = { ok: 0, failed: 0, unknown: 0 };
  for (const { outcome } of operations) outcomes[outcome.kind] += 1;
  console.log(
    `${program}: ${operations.length} operations checked (${outcomes.ok} ok, ${outcomes.failed} failed, ` +
      `${outcomes.unknown} unknown; ${operations.filter(isAcknowledged).length} acknowledged writes), ` +
      `${registersIn(operations).length} registers, ${appends.length} list transactions ` +
      `(${appends.filter(isAppended).length} appended): ${violations} violations, ${(tookMs / 1000).toFixed(1)} s of checking`,
  );
}

describe.runIf(needsNightly() && hasSubject() && requirePeer('etcd 3.4'))(`${subject} after a leader crash`, () => {
  it('resumes accepting writes at least as quickly as etcd', { timeout: testTimeoutMs }, async () => {
    const random = seededRandom(seed);
    const outages = await withCluster({ program: subject }, (ours) =>
      withCluster({ program: 'etcd 3.4' }, (theirs) => alternate(ours, theirs, random)),
    );
    const excess = mannWhitneyZ(outages.ours, outages.theirs);
    console.log(
      `no writes after the leader's death: ${subject} ${describeSpread(spreadOf(outages.ours))}; ` +
        `etcd ${describeSpread(spreadOf(outages.theirs))}; ours rank ${excess.toFixed(1)} deviations above`,
    );
    expect(excess).toBeLessThan(excessMax);
  });
});

interface Outages {
  readonly ours: number[];
  readonly theirs: number[];
}

/** Kills the leaders of both clusters alternately, so that background load affects both alike. */
async function alternate(ours: Cluster, theirs: Cluster, random: Random): Promise<Outages> {
  const outages: Outages = { ours: [], theirs: [] };
  for (let death = 0; death < deathsOfEach; death += 1) {
    outages.ours.push(await measureLeaderDeath(ours, random));
    outages.theirs.push(await measureLeaderDeath(theirs, random));
  }
  return outages;
}
