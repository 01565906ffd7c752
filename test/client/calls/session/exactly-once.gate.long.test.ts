/**
 * Tests exactly-once writes while connections break at every point and leaders are killed. Each write's result is
 * checked against the log that a raw watch records. As a control, a client that retries blindly must be caught writing
 * twice.
 *
 * QUORATE_NIGHTLY=1 runs 40,000 puts on ten keys and 20,000 transactions, in a few minutes. The default is 3 % of that.
 */
import { describe, expect, it } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { seed } from '../../../integration/e2e/subject.ts';
import { type Cluster, withCluster } from '../../../harness/cluster.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { FaultProxy } from '../../../harness/fault-proxy.ts';
import { ArmedFaults, type FaultKind } from '../../../harness/random-faults.ts';
import { checkHistory, type Verdict } from './exactly-once/checker.ts';
import { LeaderKills } from './exactly-once/leader-kills.ts';
import { openAccounts, runLoad, total } from './exactly-once/load.ts';
import { NaiveWriter } from './exactly-once/naive-writer.ts';
import { SdkWriter } from './exactly-once/sdk-writer.ts';
import { logOf, WatchedLog } from './exactly-once/watched-log.ts';
import type { WriteCall } from './exactly-once/write-call.ts';
import type { Writer } from './exactly-once/writer.ts';
import { isNightly } from '../../../harness/seed.ts';

interface Size {
  readonly puts: number;
  readonly transfers: number;
  /** The number of completed calls between two leader kills. */
  readonly callsPerKill: number;
  /** The number of completed calls between two connection faults. */
  readonly callsPerFault: number;
}

const size: Size = isNightly
  ? { puts: 40_000, transfers: 20_000, callsPerKill: 3_000, callsPerFault: 40 }
  : { puts: 1_200, transfers: 600, callsPerKill: 600, callsPerFault: 10 };
const controlSize: Size = isNightly
  ? { puts: 400, transfers: 200, callsPerKill: 300, callsPerFault: 8 }
  : { puts: 200, transfers: 100, callsPerKill: 300, callsPerFault: 8 };
const writerCount = 5;
const longTimeoutMs = 120_000;
const violationsShown = 20;

interface Run {
  readonly calls: readonly WriteCall[];
  readonly verdict: Verdict;
  readonly injected: Readonly<Record<FaultKind, number>>;
  readonly kills: number;
  readonly retries: number;
  readonly reconnects: number;
  readonly lastRevision: number;
  readonly resumed: number;
  readonly seconds: number;
}

type WriterKind = 'sdk' | 'naive';

/** Runs a cluster whose members advertise the addresses of fault-injecting proxies. */
async function withProxies<T>(
  faults: ArmedFaults,
  use: (cluster: Cluster, behind: readonly string[]) => Promise<T>,
): Promise<T> {
  const proxies: FaultProxy[] = [];
  const forClients = async (endpoint: string): Promise<string> => {
    const proxy = await FaultProxy.start(endpoint, { randomFaults: faults });
    proxies.push(proxy);
    return proxy.endpoint;
  };
  try {
    return await withCluster({ program: 'quorate', detours: { forClients } }, (cluster) =>
      use(
        cluster,
        proxies.map(({ endpoint }) => endpoint),
      ),
    );
  } finally {
    await Promise.all(proxies.map((proxy) => proxy.stop()));
  }
}

async function run(kind: WriterKind, { puts, transfers, callsPerKill, callsPerFault }: Size): Promise<Run> {
  const random = seededRandom(seed);
  const faults = new ArmedFaults(random);
  return withProxies(faults, async (cluster, behind) => {
    const direct = cluster.members.map(({ spec }) => spec.endpoint);
    await openAccounts(async (key, value) => cluster.members[0]?.client.put(key, value, longTimeoutMs));
    const log = new WatchedLog(direct);
    const opened = await openWriters(kind, behind);
    const { writers } = opened;
    const kills = new LeaderKills(cluster, random);
    const beganMs = performance.now();
    const onEnded = (count: number): void => {
      if (count % callsPerFault === 0) faults.arm();
      if (count % callsPerKill === callsPerKill / 2) kills.request();
    };
    const calls = await runLoad({ puts, transfers, writers, random, onEnded });
    const seconds = (performance.now() - beganMs) / 1_000;
    faults.disarm();
    await kills.finish();
    const counts = writers.map((writer) => writer.counts());
    // Closing the session settles all abandoned writes, so that none can be applied later.
    await opened.close();
    const lastRevision = await settledRevision(cluster);
    await log.untilRevision(lastRevision, longTimeoutMs);
    log.stop();
    for (const endpoint of direct) {
      const again = await logOf(endpoint, lastRevision, longTimeoutMs);
      if (JSON.stringify(again) !== JSON.stringify(log.puts)) throw new Error(`${endpoint} returns another history`);
    }
    const verdict = checkHistory({ calls, log: log.puts, lastRevision, versions: await versionsIn(cluster), total });
    return {
      calls,
      verdict,
      injected: faults.injected,
      kills: kills.count,
      retries: counts.reduce((sum, { retries }) => sum + retries, 0),
      reconnects: counts.reduce((sum, { reconnects }) => sum + reconnects, 0),
      lastRevision,
      resumed: log.resumed,
      seconds,
    };
  });
}

interface Writers {
  readonly writers: readonly Writer[];
  readonly close: () => Promise<void>;
}

async function openWriters(kind: WriterKind, behind: readonly string[]): Promise<Writers> {
  const numbers = Array.from({ length: writerCount }, (_, number) => number);
  if (kind === 'naive') {
    const writers = numbers.map(() => new NaiveWriter(behind));
    return {
      writers,
      close: async () => {
        await Promise.all(writers.map((writer) => writer.close()));
      },
    };
  }
  const reader = await connect(behind);
  const writers = await Promise.all(numbers.map((number) => SdkWriter.open(behind, reader, `writer-${number}`)));
  return {
    writers,
    async close() {
      await Promise.all([reader.close(), ...writers.map((writer) => writer.close())]);
    },
  };
}

/** Returns the revision of all members once they have applied everything. */
async function settledRevision(cluster: Cluster): Promise<number> {
  await cluster.untilSettled(longTimeoutMs);
  const [member] = cluster.members;
  // A linearizable read includes every write that was acknowledged or applied.
  const { revision } = (await member?.client.range({ key: 'x' }, longTimeoutMs)) ?? { revision: 0 };
  await cluster.untilRevision(revision, longTimeoutMs);
  return revision;
}

/** Returns the version of each key, on which all members must agree. */
async function versionsIn(cluster: Cluster): Promise<ReadonlyMap<string, number>> {
  const stories = await Promise.all(
    cluster.members.map(async ({ client }) => {
      const { kvs } = await client.range({ key: '\0', rangeEnd: '\0', serializable: true }, longTimeoutMs);
      return kvs.map(({ key, version }) => [key, version] as const);
    }),
  );
  const [first, ...others] = stories;
  for (const history of others) expect(history).toEqual(first);
  return new Map(first);
}

function countsBy(texts: readonly string[]): Readonly<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (const text of texts) counts[text] = (counts[text] ?? 0) + 1;
  return counts;
}

function report(kind: WriterKind, outcome: Run): void {
  const { calls, verdict, injected, kills, retries, reconnects, lastRevision, resumed, seconds } = outcome;
  const puts = calls.filter(({ keys }) => keys.length === 1).length;
  const codes = countsBy(calls.flatMap(({ ending }) => ('code' in ending ? [`${ending.outcome} ${ending.code}`] : [])));
  console.log(
    `${kind}: seed ${seed}, ${puts} puts and ${calls.length - puts} transfers (${verdict.moved} moved) in ` +
      `${seconds.toFixed(1)} s; faults ${JSON.stringify(injected)}, ${kills} leaders killed; ` +
      `${retries} writes sent again, ${reconnects} connections lost; endings ${JSON.stringify(verdict.endings)}, ` +
      `codes ${JSON.stringify(codes)}; log of ${lastRevision} revisions, resumed ${resumed} times; ` +
      `violations ${JSON.stringify(countsBy(verdict.violations.map(({ kind: what }) => what)))}`,
  );
}

/** Checks that the run had enough calls and faults to be meaningful. */
function expectEnough({ calls, verdict: { endings, moved }, injected, kills, retries }: Run): void {
  const made = size.puts + size.transfers;
  const faults = made / size.callsPerFault;
  expect(calls.length).toBe(made);
  expect(kills).toBe(made / size.callsPerKill);
  for (const kind of ['beforeRequest', 'afterRequest', 'beforeReply', 'afterReply'] as const) {
    expect(injected[kind], kind).toBeGreaterThan(faults / 10);
  }
  for (const kind of ['halfOpen', 'pause'] as const) expect(injected[kind], kind).toBeGreaterThan(faults / 100);
  expect(retries).toBeGreaterThan(made / 10);
  expect(endings.ok).toBeGreaterThan(made / 2);
  expect(moved).toBeGreaterThan(size.transfers / 5);
  for (const ending of ['notApplied', 'unknown', 'proven'] as const) {
    expect(endings[ending], ending).toBeGreaterThan(made / 2_000);
  }
  // Fewer than one write in a thousand fails with `applied`, so a short run may have none.
  if (isNightly) expect(endings.applied, 'applied').toBeGreaterThan(0);
}

describe.skipIf(!requirePeer('quorate'))('writes under broken connections and leader kills', () => {
  it('are applied at most once, in agreement with the outcome that the SDK reports', {
    timeout: isNightly ? 3_000_000 : 500_000,
  }, async () => {
    const outcome = await run('sdk', size);
    report('sdk', outcome);
    expect(outcome.verdict.violations.slice(0, violationsShown)).toEqual([]);
    expectEnough(outcome);
  });

  it('are applied twice by a client that retries naively, which proves that the test detects duplicates', {
    tags: 'expensive',
    timeout: 300_000,
  }, async () => {
    const outcome = await run('naive', controlSize);
    report('naive', outcome);
    const { twice = 0, miscounted = 0 } = countsBy(outcome.verdict.violations.map(({ kind }) => kind));
    expect(twice).toBeGreaterThan(10);
    expect(miscounted).toBeGreaterThan(5);
  });
});
