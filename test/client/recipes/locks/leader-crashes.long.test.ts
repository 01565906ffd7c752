/**
 * Tests SDK mutexes on real members in virtual time, while Raft leaders die, connections break and waiters' leases
 * expire. It checks that holders never overlap, no lock gets stuck, and tokens rise.
 */
import { describe, expect, it } from 'vitest';
import { type Client, type Grant, isQuorateError } from '../../../../client/index.ts';
import { type Random, seededRandom } from '../../../../server/lib/random.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { runs } from '../../../harness/seed.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { startCluster } from '../../fixture.ts';
import { advanceExactly, internalsOf, leaderOf } from '../../fixture-internals.ts';

/** The tests use virtual time. The long timeout only allows for a busy machine. */
const longTimeout = { timeout: 300_000 };
const CLIENTS = 3;
const TTL_MS = 5_000;
const SEEDS = runs({ always: 1, nightly: 10 });
const DEATHS_PER_SEED = 30;
const REVOCATIONS = runs({ always: 15, nightly: 200 });

interface Setup {
  readonly cluster: TestCluster;
  readonly clients: readonly Client[];
  readonly random: Random;
}

async function setUp(seed: number): Promise<Setup> {
  const cluster = await startCluster({ members: 3, seed });
  const clients: Client[] = [];
  for (let place = 0; place < CLIENTS; place += 1) {
    clients.push(await cluster.connect(`client ${place}`));
  }
  return { cluster, clients, random: seededRandom(seed) };
}

/** Records when the holders of one lock acquire and release it, and checks mutual exclusion and token order. */
class Watchdog {
  readonly tokens: number[] = [];
  readonly violations: string[] = [];
  readonly #holders = new Set<Grant>();

  enter(grant: Grant): void {
    for (const other of this.#holders) {
      if (other.state === 'held' || other.state === 'jeopardy')
        this.violations.push(`${other.token} beside ${grant.token}`);
    }
    if (grant.token <= (this.tokens.at(-1) ?? 0)) this.violations.push(`${grant.token} after ${this.tokens.at(-1)}`);
    this.tokens.push(grant.token);
    this.#holders.add(grant);
  }

  leave(grant: Grant): void {
    this.#holders.delete(grant);
  }
}

/** Acquires the lock, retrying if the lease is lost while waiting. */
async function untilGranted(client: Client, name: string, onLoss: () => void): Promise<Grant> {
  for (;;) {
    try {
      return await client.mutex(name).acquire({ ttl: TTL_MS, timeout: 60_000 });
    } catch (error) {
      if (!isQuorateError(error, 'LEASE_LOST') && !isQuorateError(error, 'GRANT_LOST')) throw error;
      onLoss();
    }
  }
}

async function killTheLeader({ cluster, random }: Setup): Promise<void> {
  while (internalsOf(cluster).findLeader() === undefined) await advanceExactly(cluster, 10);
  const { leader } = cluster;
  cluster.kill(leader);
  await advanceExactly(cluster, 50 + random.below(400));
  cluster.restart(leader);
}

describe('a crash of the Raft leader', longTimeout, () => {
  /** Runs trials. In each, all clients take the lock once and the leader dies at a random moment. */
  const trialsOf = async (seed: number, trials: number): Promise<{ kills: number; grants: number; lost: number }> => {
    const setup = await setUp(seed);
    const { cluster, clients, random } = setup;
    const sum = { kills: 0, grants: 0, lost: 0 };
    for (let trial = 0; trial < trials; trial += 1) {
      const name = `n${trial % 3}`;
      const watchdog = new Watchdog();
      const round = clients.map(async (client, place) => {
        await advanceExactly(cluster, place * random.below(12));
        const grant = await untilGranted(client, name, () => {
          sum.lost += 1;
        });
        watchdog.enter(grant);
        await advanceExactly(cluster, random.below(25));
        watchdog.leave(grant);
        if (grant.state === 'lost') sum.lost += 1;
        else await grant.release().catch(() => undefined);
        sum.grants += 1;
      });
      const death = advanceExactly(cluster, random.below(60)).then(async () => {
        await killTheLeader(setup);
        sum.kills += 1;
      });
      await cluster.advanceUntil(Promise.all([...round, death]), { timeLimit: 120_000 });
      expect(watchdog.violations).toEqual([]);
      expect(watchdog.tokens).toHaveLength(CLIENTS);
    }
    // Wait for the leases of releases with an unknown outcome to expire. No grant may remain after that.
    await cluster.advance(TTL_MS + 3_000);
    expect(leaderOf(cluster).node.machine.grants.names()).toEqual([]);
    await cluster.advanceUntil(Promise.all(clients.map((client) => client.close())));
    await cluster.close();
    return sum;
  };

  it('during any step of acquiring, waiting and releasing leaves no lock stuck and none held twice', async () => {
    const sum = { kills: 0, grants: 0, lost: 0 };
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      const { kills, grants, lost } = await trialsOf(seed, DEATHS_PER_SEED);
      sum.kills += kills;
      sum.grants += grants;
      sum.lost += lost;
    }
    expect(sum.grants).toBe(SEEDS * DEATHS_PER_SEED * CLIENTS);
    console.info(JSON.stringify(sum));
    expect(sum.kills).toBe(SEEDS * DEATHS_PER_SEED);
    // Few grants are lost, because a lease normally survives a leader election.
    expect(sum.lost).toBeLessThan(sum.grants / 10);
  });
});

describe('revoking the lease of a lock waiter', longTimeout, () => {
  it('removes the waiter at once, and the next waiter gets the lock', async () => {
    const setup = await setUp(99);
    const { cluster, clients, random } = setup;
    const [one, two, three] = clients as [Client, Client, Client];
    for (let trial = 0; trial < REVOCATIONS; trial += 1) {
      const name = `m${trial % 5}`;
      const holder = await one.mutex(name).acquire();
      const lease = await two.lease.grant({ ttl: 60_000 });
      let diedAt = Infinity;
      const dead = codeOf(two.mutex(name).acquire({ lease })).then((code) => ({ code, at: cluster.now }));
      await cluster.advance(5);
      const alive = three.mutex(name).acquire();
      await cluster.advance(5 + random.below(30));
      // Another client revokes the lease, so that the waiter learns of it only from the cluster.
      await one.lease.revoke(lease.id);
      diedAt = cluster.now;
      const { code, at } = await cluster.advanceUntil(dead);
      expect(code).toMatch(/^(GRANT_LOST|LEASE_LOST)$/);
      expect(at - diedAt).toBeLessThan(50);
      expect(await holder.release()).toBe(true);
      const next = await cluster.advanceUntil(alive);
      expect(next.token).toBe(holder.token + 1);
      await next.release();
    }
    await cluster.advanceUntil(Promise.all(clients.map((client) => client.close())));
  });
});
