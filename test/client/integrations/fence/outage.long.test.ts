/** A leader with `outageGrace` writes to real PostgreSQL while real members are down or unreachable. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Pool } from 'pg';
import { afterAll, beforeAll, describe, it, type TestContext } from 'vitest';
import { connect, isQuorateError, type Term, whenHeld } from '../../../../client/index.ts';
import { createFences, fenced } from '../../../../client/integrations/fence/index.ts';
import { Cluster } from '../../../harness/cluster.ts';
import { FaultProxy } from '../../../harness/fault-proxy.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { openPool } from './postgres-register.ts';

const TTL_MS = 10_000;
const OUTAGE_MS = 60_000;
/** Far longer than `expect.poll` waits, so that a failover that waits for the grace period fails the test. */
const GRACE_MS = 300_000;
const WRITE_PAUSE_MS = 100;
const SOME_WRITES = 10;

interface Candidate {
  readonly terms: Term[];
  /** The error codes of the failed writes, and the error of `lead` if it has rejected. */
  readonly failures: unknown[];
  writes: number;
  electedAtMs: number;
  /** Resolves when the candidate has finished its last write and resigned. */
  stop(): Promise<void>;
}

describe.skipIf(!requireDatabase('postgres')).concurrent('a leader with outageGrace that writes through fenced', () => {
  const port = useDatabase('postgres');
  let pool: Pool;

  beforeAll(async () => {
    pool = openPool(port());
    await createFences(pool);
    await pool.query('CREATE TABLE writes (position serial, name text, token int)');
  });
  afterAll(() => pool.end());

  /** The leader reaches the members only through proxies, which they also advertise. The rival connects directly. */
  async function start(name: string, context: TestContext) {
    const proxies: FaultProxy[] = [];
    const forClients = async (endpoint: string): Promise<string> => {
      const proxy = await FaultProxy.start(endpoint);
      context.onTestFinished(() => proxy.stop());
      proxies.push(proxy);
      return proxy.endpoint;
    };
    const cluster = await Cluster.start({ program: 'quorate', detours: { forClients } });
    context.onTestFinished(() => cluster.end());
    const leader = await campaign(
      name,
      proxies.map(({ endpoint }) => endpoint),
      context,
    );
    await untilMoreWrites(leader, context);
    const rival = await campaign(
      name,
      cluster.members.map(({ spec }) => spec.endpoint),
      context,
    );
    await untilMoreWrites(leader, context);
    return { cluster, proxies, leader, rival };
  }

  async function campaign(name: string, endpoints: readonly string[], context: TestContext): Promise<Candidate> {
    const client = await connect(endpoints, { connectTimeout: 60_000 });
    context.onTestFinished(() => client.close({ timeout: 0 }));
    let isStopped = false;
    const candidate: Candidate = {
      terms: [],
      failures: [],
      writes: 0,
      electedAtMs: Infinity,
      async stop() {
        isStopped = true;
        await leading;
      },
    };
    const record = (error: unknown): unknown => candidate.failures.push(isQuorateError(error) ? error.code : error);
    const write = async (term: Term): Promise<void> => {
      candidate.terms.push(term);
      candidate.electedAtMs = performance.now();
      while (!isStopped && !term.signal.aborted) {
        await fenced(pool, { name, grant: term }, (tx) =>
          tx.query('INSERT INTO writes (name, token) VALUES ($1, $2)', [name, term.token]),
        ).then(() => (candidate.writes += 1), record);
        await delay(WRITE_PAUSE_MS);
      }
    };
    const leading = client.election(name).lead(write, { ttl: TTL_MS, outageGrace: GRACE_MS }).catch(record);
    return candidate;
  }

  /** Stops the candidates. PostgreSQL must then have exactly their acknowledged writes, in the order of the list. */
  async function expectWritesOf(
    name: string,
    candidates: readonly Candidate[],
    { expect }: TestContext,
  ): Promise<void> {
    await Promise.all(candidates.map((candidate) => candidate.stop()));
    const { rows } = await pool.query('SELECT token FROM writes WHERE name = $1 ORDER BY position', [name]);
    expect(rows).toEqual(
      candidates.flatMap(({ writes, terms }) => Array.from({ length: writes }, () => ({ token: terms[0]?.token }))),
    );
  }

  it('keeps its term and fails no write while all members are down for 60 s', async (context) => {
    const { expect } = context;
    const { cluster, leader, rival } = await start('outage', context);
    const term = leader.terms[0] as Term;
    const writesBefore = leader.writes;
    for (const member of cluster.members) member.kill();
    await delay(OUTAGE_MS);
    console.log(`${leader.writes - writesBefore} writes in an outage of ${OUTAGE_MS} ms`);
    expect(() => term.assertHeld()).toThrow(expect.objectContaining({ code: 'LEASE_AT_RISK' }));
    await untilMoreWrites(leader, context);

    await Promise.all(cluster.members.map((member) => member.start()));
    await whenHeld(term);
    // The term must also outlast the TTL that the restarted cluster gives to every lease.
    await delay(1.5 * TTL_MS);
    await term.proclaim('still leading');
    expect([leader.terms.length, rival.terms.length]).toEqual([1, 0]);

    await leader.stop();
    await untilMoreWrites(rival, context);
    await expectWritesOf('outage', [leader, rival], context);
    expect([leader.failures, rival.failures]).toEqual([[], []]);
  });

  it("is replaced if only it is isolated, and commits no write after its successor's first", async (context) => {
    const { expect } = context;
    const { proxies, leader, rival } = await start('isolation', context);
    const term = leader.terms[0] as Term;
    const isolatedAtMs = performance.now();
    for (const proxy of proxies) proxy.hold('toMember', 'toClient');
    await untilMoreWrites(rival, context);
    console.log(
      `the successor led after ${(rival.electedAtMs - isolatedAtMs).toFixed(0)} ms; the target is ${TTL_MS + 2_000} ms`,
    );
    // The isolated leader still sends writes, so only PostgreSQL can stop it.
    await expect.poll(() => leader.failures[0]).toBe('FENCED');

    for (const proxy of proxies) proxy.resume();
    await expect(whenHeld(term)).rejects.toMatchObject({ code: 'GRANT_LOST' });
    await untilMoreWrites(rival, context);
    expect([leader.terms.length, rival.terms.length]).toEqual([1, 1]);
    await expectWritesOf('isolation', [leader, rival], context);
    expect(rival.failures).toEqual([]);
  });
});

async function untilMoreWrites(candidate: Candidate, { expect }: TestContext): Promise<void> {
  const wanted = candidate.writes + SOME_WRITES;
  await expect.poll(() => candidate.writes).toBeGreaterThanOrEqual(wanted);
}
