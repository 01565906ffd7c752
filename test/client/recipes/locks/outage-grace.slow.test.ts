/** Tests leases, locks and elections with `outageGrace` on virtual time. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Client, put, type Term, whenHeld } from '../../../../client/index.ts';
import { fencingHeader } from '../../../../client/integrations/fence/index.ts';
import { type TestCluster, testCluster } from '../../../../testing/index.ts';
import { advanceExactly, changeAlarm } from '../../fixture-internals.ts';

const options = { outageGrace: 120_000 };
const withCode = (code: string) => expect.objectContaining({ code });

let cluster: TestCluster;
let client: Client;
let rival: Client;

beforeEach(async () => {
  cluster = await testCluster();
  client = await cluster.connect('holder');
  rival = await cluster.connect('rival');
});
afterEach(() => cluster.close());

const sleep = (ms: number) => new Promise<void>((resolve) => client.clock.setTimer(resolve, ms));
/** Advances time until `work` settles, and returns its result or error. */
const resultOf = (work: Promise<unknown>) => cluster.advanceUntil(work.catch((error: unknown) => error));

function stopMembers(count = 3) {
  const stopped = cluster.members.slice(0, count);
  for (const member of stopped) cluster.kill(member);
  return () => stopped.forEach((member) => cluster.restart(member));
}

describe.each([
  ['all members are down', () => stopMembers()],
  ['the quorum is lost', () => stopMembers(2)],
  ['no client reaches the members', () => cluster.partition([...cluster.members])],
])('while %s', (_, begin) => {
  it.each([15_000, 110_000])('a lock is at risk for %i ms, and is then held again', async (ms) => {
    const lock = await client.mutex('a').acquire(options);
    const end = begin();
    await cluster.advance(ms);
    expect([lock.state, lock.remainingMs, lock.stopSignal.aborted]).toEqual(['jeopardy', 0, false]);
    expect(() => lock.assertHeld()).toThrow(withCode('LEASE_AT_RISK'));
    expect(JSON.stringify(fencingHeader({ name: 'a', grant: lock }))).toContain(String(lock.token));
    end();
    await cluster.advanceUntil(whenHeld(lock));
    await cluster.advance(200_000);
    expect(await rival.mutex('a').tryAcquire()).toBeNull();
    expect(await lock.release()).toBe(true);
  });

  it.each([1_000, 20_000])('a transaction that starts after %i ms waits for the cluster', async (ms) => {
    const lock = await client.mutex('a').acquire(options);
    const end = begin();
    await cluster.advance(ms);
    void sleep(90_000).then(end);
    expect(await resultOf(client.txn().require(lock).then(put('k', 'v')).commit())).toMatchObject({ ok: true });
  });

  it('a callback that ends at risk has its result after the outage, and no other callback starts', async () => {
    const started = vi.fn<() => void>();
    const running = client.locks.request('a', options, () => sleep(20_000).then(() => 'done'));
    await cluster.advance(1_000);
    const end = begin();
    await cluster.advance(15_000);
    const next = client.locks.request('b', options, started);
    await cluster.advance(80_000);
    expect(started).not.toHaveBeenCalled();
    end();
    expect(await resultOf(Promise.all([running, next]))).toEqual(['done', undefined]);
  });

  it.each([
    ['a read', () => client.kv.get('k')],
    ['assertHeld', (term: Term) => term.assertHeld()],
  ])('lead campaigns again after %s has failed', async (_step, step) => {
    let terms = 0;
    const leading = client.election('e').lead(async (term) => {
      terms += 1;
      if (terms === 1) for (;;) await sleep(500).then<unknown>(() => step(term));
      return terms;
    }, options);
    await cluster.advance(1_000);
    void sleep(40_000).then(begin());
    expect(await resultOf(leading)).toBe(2);
  });
});

describe('a lock with outageGrace', () => {
  it('is lost when the grace ends, and a lock without the option after its TTL', async () => {
    const locks = [await client.mutex('a').acquire(options), await client.mutex('b').acquire()] as const;
    stopMembers();
    await cluster.advance(125_000);
    expect(locks.map(({ signal }) => signal.aborted)).toEqual([false, true]);
    expect(await resultOf(whenHeld(locks[0], { timeout: 1_000 }))).toEqual(withCode('DEADLINE_EXCEEDED'));
    expect(await resultOf(whenHeld(locks[0], { timeout: 5_000 }))).toEqual(withCode('GRANT_LOST'));
    expect(() => fencingHeader({ name: 'a', grant: locks[0] })).toThrow(withCode('GRANT_LOST'));
  });

  it('never passes assertHeld again after a steal, while the other locks of its lease do', async () => {
    const [stolen, kept] = [await client.mutex('a').acquire(options), await client.mutex('b').acquire(options)];
    const end = stopMembers();
    await cluster.advance(15_000);
    const heal = cluster.isolate(client);
    end();
    await cluster.advanceUntil(rival.locks.request('a', { steal: true }, () => undefined));
    heal();
    while (stolen.state !== 'lost') {
      expect(() => stolen.assertHeld()).toThrow(withCode('LEASE_AT_RISK'));
      await advanceExactly(cluster, 1);
    }
    expect(await resultOf(whenHeld(kept))).toBeUndefined();
  });

  it.each([0, 5_000])(
    'passes on after its TTL and a lock-delay of %i ms if only its holder is cut off',
    async (lockDelay) => {
      const running = client.mutex('a').run(() => sleep(30_000), { ...options, lockDelay });
      await cluster.advance(500);
      void sleep(80_000).then(cluster.isolate(client));
      const since = cluster.now;
      await cluster.advanceUntil(rival.mutex('a').acquire());
      expect(cluster.now - since - lockDelay).toBeGreaterThan(9_000);
      expect(cluster.now - since - lockDelay).toBeLessThan(11_000);
      expect(await resultOf(running)).toEqual(withCode('GRANT_LOST'));
    },
  );

  it('reports a release at risk as false if the lease has expired', async () => {
    const lock = await client.mutex('a').acquire(options);
    void sleep(80_000).then(cluster.isolate(client));
    await cluster.advance(15_000);
    expect(await resultOf(lock.release())).toBe(false);
  });

  it('is confirmed on a full store', async () => {
    const lock = await client.mutex('a').acquire(options);
    await changeAlarm(cluster, 'ACTIVATE', 'NOSPACE');
    void sleep(20_000).then(stopMembers());
    await cluster.advance(15_000);
    expect(await resultOf(whenHeld(lock))).toBeUndefined();
  });

  it('does not delay close beyond its timeouts', async () => {
    const running = client
      .mutex('a')
      .run(() => sleep(15_000), options)
      .catch((error: unknown) => error);
    await cluster.advance(500);
    stopMembers();
    await cluster.advance(20_000);
    await cluster.advanceUntil(client.close(), { timeLimit: 11_000 });
    expect(await running).toEqual(withCode('GRANT_LOST'));
  });

  it('ends lead with a timeout that no outage has caused', async () => {
    await rival.mutex('busy').acquire();
    const leading = client.election('e').lead(() => client.mutex('busy').acquire({ timeout: 1_000 }), options);
    expect(await resultOf(leading)).toEqual(withCode('DEADLINE_EXCEEDED'));
  });

  it.each([{ outageGrace: -1 }, { outageGrace: Infinity }])('rejects %o', async (bad) => {
    const error = { code: 'INVALID_ARGUMENT', message: expect.stringContaining(String(bad.outageGrace)) };
    await expect(client.mutex('a').acquire(bad)).rejects.toMatchObject(error);
    await expect(client.lease.grant({ ttl: 10_000, ...bad })).rejects.toMatchObject(error);
  });

  it('rejects a lease that lacks the option', async () => {
    const lease = await client.lease.grant({ ttl: 10_000 });
    await expect(client.mutex('a').acquire({ ...options, lease })).rejects.toThrow('differs from');
  });
});

it.each([0, 120_000])(
  'a mutex with keepFor applies an outageGrace of %i after a use with another',
  async (outageGrace) => {
    const mutex = client.mutex('m', { keepFor: 60_000 });
    await mutex.run(() => undefined, { outageGrace: 120_000 - outageGrace });
    const { signal } = await cluster.advanceUntil(mutex.acquire({ outageGrace }));
    cluster.isolate(client);
    await cluster.advance(30_000);
    expect(signal.aborted).toBe(outageGrace === 0);
  },
);
