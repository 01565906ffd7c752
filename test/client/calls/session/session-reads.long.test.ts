/**
 * Tests `session` reads on all members while members lag, pause and restart. Each read must include its client's
 * writes, and be no older than anything that client has seen. As a control, concurrent `serializable` reads must
 * violate both rules.
 *
 * QUORATE_NIGHTLY=1 runs 1,000,000 reads, in a few minutes. The default is 20,000.
 */
import { describe, expect, it } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { seed } from '../../../integration/e2e/subject.ts';
import { type Cluster, withCluster } from '../../../harness/cluster.ts';
import { DelayedLinks } from '../../../harness/delayed-links.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { CountingTransport, type ReadCounts } from './reads/counting-transport.ts';
import { type LagCounts, LaggingMembers } from './reads/lagging-members.ts';
import { type Broken, violationsOf, ReadingClient, type ReadKind } from './reads/reading-client.ts';
import { isNightly } from '../../../harness/seed.ts';

const readsMin = isNightly ? 1_000_000 : 20_000;
/** The minimum number of reads that each member must serve. */
const answersMin = readsMin / 10;
const roundsMin = isNightly ? 10 : 2;
/** The control must exceed these numbers of stale serializable reads. */
const staleMin = isNightly ? { ownWrite: 20, backwards: 100 } : { ownWrite: 5, backwards: 25 };
const clientCount = 3;

interface Run {
  readonly reads: Readonly<Record<ReadKind, number>>;
  readonly broken: Readonly<Record<ReadKind, Broken>>;
  readonly examples: readonly string[];
  readonly writes: number;
  /** The read counts of each member. */
  readonly counts: readonly ReadCounts[];
  readonly lags: LagCounts;
  readonly seconds: number;
}

async function run(cluster: Cluster, links: DelayedLinks): Promise<Run> {
  const random = seededRandom(seed);
  const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
  const transport = new CountingTransport();
  const lagging = new LaggingMembers(cluster, links, random);
  const clients: ReadingClient[] = [];
  const sessionReads = (): number => clients.reduce((sum, { reads }) => sum + reads.session, 0);
  let hasFailed = false;
  // On a busy machine, a member may be down for most of the reads.
  const haveAllAnswered = (): boolean =>
    endpoints.every((one) => (transport.counts.get(one)?.answers ?? 0) > answersMin);
  // The number of reads that meet a lagging member depends on the speed of the machine.
  const hasLagged = (): boolean => {
    const { ownWrite, backwards } = violationsOf(clients, 'serializable');
    const isOvertaken = [...transport.counts.values()].some(({ overtaken }) => overtaken > readsMin / 1_000);
    return ownWrite > staleMin.ownWrite && backwards > staleMin.backwards && isOvertaken;
  };
  const isEnough = (): boolean =>
    sessionReads() >= readsMin && lagging.counts.rounds >= roundsMin && haveAllAnswered() && hasLagged();
  const isOver = (): boolean => hasFailed || isEnough();
  const sdk = await Promise.all(
    Array.from({ length: clientCount }, () => connect(endpoints, { transport, connectTimeout: 60_000 })),
  );
  for (const [number, client] of sdk.entries()) {
    clients.push(new ReadingClient({ client, number, clients: clientCount, random, isOver }));
  }
  const beganMs = performance.now();
  const work = [lagging.run(isOver), ...clients.map((client) => client.run())];
  await Promise.all(
    work.map((part) =>
      part.catch((error: unknown) => {
        hasFailed = true;
        throw error;
      }),
    ),
  );
  const seconds = (performance.now() - beganMs) / 1_000;
  await Promise.all(sdk.map((client) => client.close()));
  return {
    reads: { session: sessionReads(), serializable: clients.reduce((sum, { reads }) => sum + reads.serializable, 0) },
    broken: { session: violationsOf(clients, 'session'), serializable: violationsOf(clients, 'serializable') },
    examples: clients.flatMap(({ examples }) => examples),
    writes: clients.reduce((sum, { writes }) => sum + writes, 0),
    counts: endpoints.map((endpoint) => transport.counts.get(endpoint) ?? { answers: 0, overtaken: 0 }),
    lags: lagging.counts,
    seconds,
  };
}

function report({ reads, broken, writes, counts, lags, seconds }: Run): void {
  const rate = (reads.session + reads.serializable) / seconds;
  console.log(
    `seed ${seed}: ${reads.session} session and ${reads.serializable} serializable reads among ${writes} writes in ` +
      `${seconds.toFixed(1)} s (${rate.toFixed(0)} reads/s); by member ${JSON.stringify(counts)}; ` +
      `${lags.rounds} rounds of a delay, a stop and a restart, ${lags.leaders} of leaders; ` +
      `broken promises: session ${JSON.stringify(broken.session)}, serializable ${JSON.stringify(broken.serializable)}`,
  );
}

describe.skipIf(!requirePeer('quorate'))('reads on members that lag, pause and restart', () => {
  it("are monotonic and see the client's writes with session consistency, unlike serializable reads", {
    timeout: isNightly ? 3_000_000 : 400_000,
  }, async () => {
    const links = new DelayedLinks();
    const forPeers = (endpoint: string): Promise<string> => links.open(endpoint);
    let outcome: Run;
    try {
      outcome = await withCluster({ program: 'quorate', detours: { forPeers } }, (cluster) => run(cluster, links));
    } finally {
      await links.end();
    }
    report(outcome);
    const { reads, broken, examples, counts, lags, writes } = outcome;
    expect(examples).toEqual([]);
    expect(broken.session).toEqual({ ownWrite: 0, backwards: 0, torn: 0 });
    // The control: serializable reads on the same members are stale.
    expect(broken.serializable.ownWrite).toBeGreaterThan(staleMin.ownWrite);
    expect(broken.serializable.backwards).toBeGreaterThan(staleMin.backwards);
    expect(broken.serializable.torn).toBe(0);
    // With fewer reads, the run would not be meaningful.
    expect(reads.session).toBeGreaterThanOrEqual(readsMin);
    expect(lags.rounds).toBeGreaterThanOrEqual(roundsMin);
    expect(writes).toBeGreaterThan(readsMin / 200);
    for (const { answers } of counts) expect(answers).toBeGreaterThan(answersMin);
    expect(counts.filter(({ overtaken }) => overtaken > readsMin / 1_000).length).toBeGreaterThan(0);
  });
});
