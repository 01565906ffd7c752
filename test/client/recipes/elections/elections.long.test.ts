/**
 * Runs seven candidate processes and one observer per member, while killing and pausing candidates and Raft leaders. It
 * checks that terms never overlap, that tokens rise over time, and that observers move forward and agree. The election
 * may lack a leader for at most the TTL plus a second. A Raft election restarts that time, because it renews all
 * leases, and a candidate connected to a paused member also gets the client's failover time.
 *
 * By default each fault occurs once, in half a minute. With QUORATE_NIGHTLY=1 the test runs for five minutes.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { type Client, connect } from '../../../../client/index.ts';
import { type Random, seededRandom } from '../../../../server/lib/random.ts';
import { seed } from '../../../integration/e2e/subject.ts';
import { type Cluster, until, withCluster } from '../../../harness/cluster.ts';
import { requirePeer } from '../../../harness/etcd.ts';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { Candidates } from './candidates/candidates.ts';
import { gapLimitMs, gapsOf, checkObservations, checkTerms, type Outage, type Seen } from './candidates/checker.ts';
import { isNightly } from '../../../harness/seed.ts';

/** The minimum duration. At least one round of faults always runs. */
const durationMs = isNightly ? 300_000 : 0;
const candidateCount = 7;
const ELECTION = 'captain';
const ttlMs = 2_000;
const termMs = 4_000;
/**
 * The timing bounds. Three probes a second apart detect a silent member, starting up to a second after its last
 * response.
 */
const gapLimits = { ttlMs, graceMs: 1_000, silentMs: 4_000 } as const;
const waitMs = 120_000;

const faults = ['leaderKilled', 'leaderStopped', 'otherKilled', 'memberKilled', 'memberStopped'] as const;
type Fault = (typeof faults)[number];

class FaultInjector {
  readonly counts = Object.fromEntries(faults.map((fault) => [fault, 0])) as Record<Fault, number>;
  readonly outages: Outage[] = [];
  readonly #cluster: Cluster;
  readonly #candidates: Candidates;
  readonly #random: Random;

  constructor(cluster: Cluster, candidates: Candidates, random: Random) {
    this.#cluster = cluster;
    this.#candidates = candidates;
    this.#random = random;
  }

  /** Runs whole rounds of faults until `endMs`. */
  async until(endMs: number): Promise<void> {
    do {
      for (const fault of faults) {
        await this.#strike(fault);
        this.counts[fault] += 1;
        await delay(1_000 + this.#random.below(isNightly ? 2_000 : 500));
      }
    } while (performance.now() < endMs);
  }

  async #strike(fault: Fault): Promise<void> {
    const candidates = this.#candidates;
    const leader = candidates.leader ?? 0;
    switch (fault) {
      case 'leaderKilled':
        return candidates.kill(leader);
      case 'otherKilled':
        return candidates.kill((leader + 1 + this.#random.below(candidateCount - 1)) % candidateCount);
      case 'leaderStopped':
        candidates.signal(leader, 'SIGSTOP');
        await delay(ttlMs + this.#random.below(ttlMs));
        return candidates.signal(leader, 'SIGCONT');
      case 'memberKilled':
        return this.#killMember();
      case 'memberStopped':
        return this.#stopMember();
    }
  }

  async #killMember(): Promise<void> {
    const { leader } = await this.#cluster.untilLeadership(waitMs);
    const from = monotonicMs();
    leader.kill();
    await leader.exited();
    await this.#cluster.untilLeadership(waitMs);
    const leadsAt = monotonicMs();
    this.outages.push({ from, leadsAt, to: leadsAt, isSilent: false });
    await leader.start();
    await this.#cluster.untilSettled(waitMs);
  }

  async #stopMember(): Promise<void> {
    const { leader } = await this.#cluster.untilLeadership(waitMs);
    const stopMs = 2_000 + this.#random.below(2_000);
    const from = monotonicMs();
    leader.pause();
    await this.#cluster.untilLeadership(waitMs);
    const leadsAt = monotonicMs();
    await delay(Math.max(0, from + stopMs - leadsAt));
    leader.resume();
    this.outages.push({ from, leadsAt, to: monotonicMs(), isSilent: true });
    await this.#cluster.untilSettled(waitMs);
  }
}

async function observe(client: Client, seen: Seen[], signal: AbortSignal): Promise<void> {
  for await (const now of client.election(ELECTION).observe({ signal })) {
    seen.push(now === null ? undefined : { token: now.term, leader: Buffer.from(now.leader.value).toString() });
  }
}

describe.runIf(requirePeer('quorate'))('an election among seven processes', () => {
  it('never has two leaders while candidates and members are killed or paused', {
    timeout: durationMs + 2 * waitMs,
  }, async () => {
    await withCluster({ program: 'quorate' }, async (cluster) => {
      const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
      const orders = Array.from({ length: candidateCount }, (_, place) => ({
        name: `candidate ${place}`,
        endpoints,
        election: ELECTION,
        ttlMs,
        termMs,
      }));
      const candidates = new Candidates(orders);
      const injector = new FaultInjector(cluster, candidates, seededRandom(seed));
      const watching = new AbortController();
      const observers = await Promise.all(endpoints.map((endpoint) => connect(endpoint)));
      const sightings = observers.map((): Seen[] => []);
      const observing = observers.map((client, place) => observe(client, sightings[place] ?? [], watching.signal));
      try {
        await until('all candidates', waitMs, async () => (candidates.areReady ? true : undefined));
        await injector.until(performance.now() + durationMs);
      } finally {
        candidates.end();
      }
      watching.abort();
      await Promise.all(observing);
      await Promise.all(observers.map((client) => client.close()));

      const { terms } = candidates;
      const gaps = gapsOf(terms).map((gap) => ({ ...gap, limitMs: gapLimitMs(gap.from, injector.outages, gapLimits) }));
      const plainMs = ttlMs + gapLimits.graceMs;
      const worst = (isPlain: boolean): string => {
        const of = gaps.filter(({ limitMs }) => limitMs > plainMs !== isPlain);
        const [gap] = of.toSorted((a, b) => b.ms / b.limitMs - a.ms / a.limitMs);
        return `${of.length} changes, the worst ${gap?.ms.toFixed(0)} of ${gap?.limitMs.toFixed(0)} ms`;
      };
      console.log(
        `seed ${seed}, ${JSON.stringify(injector.counts)}: ${terms.length} terms, ${candidates.resigned} resigned, ` +
          `observers saw ${sightings.map((seen) => seen.length).join(', ')}; without a leader: ${worst(true)}; ` +
          `around an outage of the cluster's leader: ${worst(false)}; cluster without a leader for ` +
          injector.outages.map(({ from, leadsAt }) => (leadsAt - from).toFixed(0)).join(', '),
      );
      expect(candidates.errors).toEqual([]);
      expect(checkTerms(terms)).toEqual([]);
      expect(checkObservations(sightings, terms)).toEqual([]);
      // At least two leaders are killed or paused, and others take over.
      expect(terms.length).toBeGreaterThan(isNightly ? 20 : 2);
      for (const seen of sightings) expect(seen.length).toBeGreaterThan(isNightly ? 20 : 2);
      for (const fault of faults) expect(injector.counts[fault]).toBeGreaterThan(0);
      // Timing is checked only in the nightly search, because it is meaningless on a busy machine.
      if (isNightly) expect(gaps.filter(({ ms, limitMs }) => ms > limitMs)).toEqual([]);
    });
  });
});
