/** Tests `releaseOnDisconnect` together with `outageGrace` through the public API, on the test cluster. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Client, type Grant, isQuorateError, whenHeld, workSet } from '../../client/index.ts';
import { silentLogger } from '../../client/lib/logger.ts';
import type { ClientProcess } from '../../testing/client-process.ts';
import type { TestCluster } from '../../testing/index.ts';
import { never, startCluster, waitFor } from '../client/fixture.ts';
import { isNightly } from '../harness/seed.ts';
import { Balancer } from './balancer.ts';

const BOTH = { releaseOnDisconnect: true, outageGrace: 120_000 } as const;
const TTL_MS = 10_000;
const TAKEOVER_MS = 2_000;

/** Starts `count` holders of one lock each, and a standby that waits for all the locks. All connect through one balancer. */
async function start({ count = 1, seed = 1, hasStandby = true } = {}) {
  const cluster = await startCluster({ members: 3, seed });
  const balancer = new Balancer(cluster);
  const holders: Client[] = [];
  const taken: number[] = [];
  for (let at = 0; at < count; at += 1) holders.push(await cluster.connect(`holder${at}`, { logger: silentLogger }));
  const locks = await Promise.all(holders.map((holder, at) => holder.mutex(`${at}`).acquire(BOTH)));
  const addStandby = async (): Promise<Client> => {
    const client = await cluster.connect('standby');
    const acquire = (at: number) => client.mutex(`${at}`).acquire(BOTH);
    for (const at of locks.keys())
      acquire(at).then(
        () => taken.push(at),
        () => undefined,
      );
    return client;
  };
  const standby = hasStandby ? await addStandby() : undefined;
  await cluster.advance(1_000);
  const expectKept = async (): Promise<void> => {
    await cluster.advance(2 * TTL_MS);
    expect([taken, locks.filter(({ state }) => state !== 'held').length]).toEqual([[], 0]);
  };
  const [holder, lock] = [holders[0] as Client, locks[0] as Grant];
  return { cluster, balancer, holders, holder, lock, standby: standby as Client, addStandby, taken, expectKept };
}

async function stopMembers(cluster: TestCluster, ms: number): Promise<void> {
  for (const member of cluster.members) cluster.kill(member);
  await cluster.advance(ms);
  for (const member of cluster.members) cluster.restart(member);
}

/** For the deadline of a lease, a jump of the wall clock equals 2 s of synchronous work. */
function blockEventLoop(cluster: TestCluster, client: Client): void {
  (cluster.processOf(client) as ClientProcess).process.jumpWallClock(2_000);
}

type Handle = Pick<Grant, 'signal' | 'assertHeld'>;
type Hold = (client: Client, work: (handle: Handle) => Promise<never>) => Promise<unknown>;
const RECIPES: Readonly<Record<string, Hold>> = {
  lock: (client, work) => client.mutex('a').run(work, BOTH),
  semaphore: (client, work) => client.semaphore('a', { permits: 1 }).run(work, BOTH),
  'multi-lock': (client, work) => client.multiLock(['a', 'b']).run(work, BOTH),
  term: (client, work) => client.election('a').lead(work, BOTH),
  partition: (client, work) => client.partitions('a', { count: 1 }).run(work, BOTH),
  'work item': (client, work) => workSet(client, 'a', { prefix: 'k', value: z.string() }).run(work, BOTH),
  job: (client, work) => client.queue('a', { value: z.string() }).process(work, BOTH),
  feed: (client, work) => client.feed('a', { prefix: 'k' }).consume(({ grant }) => work(grant), BOTH),
};

it.each(Object.entries(RECIPES))(
  'a %s outlasts 25 s without members and a restart of the balancer, and moves within 2 s of a kill',
  async (_, hold) => {
    const cluster = await startCluster({ members: 3 });
    const balancer = new Balancer(cluster);
    const other = await cluster.connect('other');
    await other.queue('a', { value: z.string() }).add('job');
    await other.kv.put('k1', '"v"');
    const signals: AbortSignal[] = [];
    const work = ({ signal }: { signal: AbortSignal }): Promise<never> => {
      signals.push(signal);
      return never();
    };
    for (const name of ['first', 'second']) {
      cluster.spawn(name, (client) => hold(client, work));
      await cluster.advance(1_000);
    }
    await stopMembers(cluster, 25_000);
    await cluster.advance(2 * TTL_MS);
    await balancer.restart({ downMs: 3_000 });
    await cluster.advance(2 * TTL_MS);
    expect(signals.map(({ aborted }) => aborted)).toEqual([false]);
    cluster.kill('first');
    await cluster.advance(TAKEOVER_MS);
    expect(signals).toHaveLength(2);
  },
);

function passes(handle: Handle): boolean {
  try {
    handle.assertHeld();
    return true;
  } catch (error) {
    if (isQuorateError(error, 'LEASE_AT_RISK')) return false;
    throw error;
  }
}

describe.each(Object.entries(RECIPES))('a %s with both options', (_, hold) => {
  /** Starts a holder and a standby. `handles` has an entry for each callback that has started. */
  async function startPair() {
    const cluster = await startCluster({ members: 3 });
    const balancer = new Balancer(cluster);
    const logged: string[] = [];
    const log = (text: string): void => void logged.push(text);
    const holder = await cluster.connect('holder', { logger: { ...silentLogger, info: log, warn: log, error: log } });
    const standby = await cluster.connect('standby', { logger: silentLogger });
    await standby.queue('a', { value: z.string() }).add('job');
    await standby.kv.put('k1', '"v"');
    const handles: Handle[] = [];
    for (const client of [holder, standby]) {
      hold(client, (handle) => (handles.push(handle), never())).catch(() => undefined);
      await cluster.advance(1_000);
    }
    return { cluster, balancer, holder, handles, first: handles[0] as Handle, logged };
  }

  it.each(['running', 'paused'])(
    'is at risk before an unseen close lets a standby replace its %s holder',
    async (state) => {
      const { cluster, balancer, holder, handles, first } = await startPair();
      balancer.refuse(holder);
      if (state === 'paused') cluster.pause(holder);
      balancer.disconnectMembers(holder);
      await waitFor(cluster, () => handles.length === 2, TAKEOVER_MS);
      if (state === 'paused') cluster.resume(holder);
      expect([passes(first), first.signal.aborted]).toEqual([false, false]);
      const waiting = whenHeld(first);
      balancer.accept();
      await expect(cluster.advanceUntil(waiting)).rejects.toMatchObject({ code: 'GRANT_LOST' });
    },
  );

  it('is never at risk in a healthy cluster, and continues silently after pauses and an election', async () => {
    const { cluster, holder, handles, first, logged } = await startPair();
    for (let ms = 0; ms < 3_000; ms += 50) {
      first.assertHeld();
      await cluster.advance(50);
    }
    for (const paused of [holder, cluster.leader, holder]) {
      cluster.pause(paused);
      await cluster.advance(2_000);
      cluster.resume(paused);
      await cluster.advanceUntil(whenHeld(first));
      await cluster.advance(3_000);
    }
    const aboutLeases = logged.filter((text) => /lease|lock|again/.test(text));
    expect([handles.length, passes(first), aboutLeases]).toEqual([1, true, []]);
  });
});

it('a registration outlasts 25 s without members, and ends within 2 s of a kill', async () => {
  const { cluster, holder, standby } = await start();
  await holder.registry('api').register({ id: '1', address: 'api:1', ...BOTH });
  const before = await standby.kv.get('registry/api/1');
  await stopMembers(cluster, 25_000);
  await cluster.advance(2 * TTL_MS);
  expect((await standby.kv.get('registry/api/1'))?.lease).toBe(before?.lease ?? 'a lease');
  cluster.kill(holder);
  await cluster.advance(TAKEOVER_MS);
  expect(await standby.kv.get('registry/api/1')).toBeNull();
});

describe('a holder with both options', () => {
  it('is at risk when the grace period of a disconnect ends, and held again after a confirmation', async () => {
    const { cluster, balancer, lock } = await start();
    balancer.refuse();
    balancer.disconnect();
    await cluster.advance(400);
    lock.assertHeld();
    await cluster.advance(100);
    expect(() => lock.assertHeld()).toThrow(expect.objectContaining({ code: 'LEASE_AT_RISK' }));
    await cluster.advance(1_500);
    balancer.accept();
    await cluster.advanceUntil(whenHeld(lock));
    expect([lock.state, lock.signal.aborted]).toEqual(['held', false]);
  });

  it.each([
    [true, 1_000],
    [{ grace: 3_000 }, 3_000],
    [{ grace: 60_000 }, TTL_MS],
  ])('with releaseOnDisconnect %j relies on a renewal for less than %i ms', async (releaseOnDisconnect, ms) => {
    const { cluster, holder } = await start();
    const lock = await holder.mutex('b').acquire({ ...BOTH, releaseOnDisconnect });
    await cluster.advance(ms / 2);
    expect([lock.state, lock.remainingMs > ms / 2, lock.remainingMs < ms]).toEqual(['held', true, true]);
    cluster.isolate(holder);
    await cluster.advance(ms);
    expect([lock.state, lock.remainingMs, passes(lock)]).toEqual(['jeopardy', 0, false]);
  });

  it('keeps its signal for the outage grace of a pause', async () => {
    const { cluster, balancer, holder, lock } = await start();
    balancer.refuse(holder);
    cluster.pause(holder);
    await cluster.advance(BOTH.outageGrace);
    cluster.resume(holder);
    expect([passes(lock), lock.signal.aborted]).toEqual([false, false]);
  });

  it.each([2_000, 30_000])('runs beside its successor for less than its outageGrace of %i ms', async (outageGrace) => {
    const { cluster, balancer, holder, standby } = await start();
    const lock = await holder.mutex('b').acquire({ ...BOTH, outageGrace });
    const successor = standby.mutex('b').acquire();
    await cluster.advance(1_000);
    balancer.refuse(holder);
    balancer.disconnectMembers(holder);
    await cluster.advanceUntil(successor, { timeLimit: TAKEOVER_MS });
    await cluster.advance(outageGrace);
    expect(lock.signal.reason).toMatchObject({ code: 'GRANT_LOST' });
  });

  it('records a job that has finished in an outage beyond an outageGrace that is shorter than the TTL', async () => {
    const { cluster, holder } = await start();
    const queue = holder.queue('jobs', { value: z.string() });
    await queue.add('job');
    let runs = 0;
    const finish = Promise.withResolvers<void>();
    queue.process(() => ((runs += 1), finish.promise), { ...BOTH, outageGrace: 2_000 }).catch(() => undefined);
    await cluster.advance(1_000);
    const heal = cluster.partition(cluster.members);
    finish.resolve();
    await cluster.advance(5_000);
    heal();
    await cluster.advance(3 * TTL_MS);
    expect(runs).toBe(1);
  });

  it.each([
    [TTL_MS, ['has started', 'is lost']],
    [2_000, ['is shorter than its ttl', 'has started', 'is lost']],
  ])('with an outageGrace of %i ms warns %j when it is isolated', async (outageGrace, expected) => {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
    const cluster = await startCluster({ members: 3 });
    const holder = await cluster.connect('holder', { logger });
    await holder.lease.grant({ ...BOTH, ttl: TTL_MS, outageGrace });
    cluster.isolate(holder);
    await cluster.advance(outageGrace + 1_000);
    const aboutLease = warnings.filter((text) => text.includes('lease'));
    expect(aboutLease).toEqual(expected.map((text) => expect.stringContaining(text)));
  });

  it('has no result of a callback that returns after an unseen takeover', async () => {
    const { cluster, balancer, holder, taken } = await start();
    const finish = Promise.withResolvers<string>();
    const running = holder.mutex('run').run(() => finish.promise, BOTH);
    running.catch(() => undefined);
    await cluster.advance(1_000);
    balancer.refuse(holder);
    balancer.disconnectMembers(holder);
    await waitFor(cluster, () => taken.length === 1, TAKEOVER_MS);
    finish.resolve('done');
    await cluster.advance(40_000);
    balancer.accept();
    await expect(cluster.advanceUntil(running)).rejects.toMatchObject({ code: 'GRANT_LOST' });
  });

  it('uses no attempt of a job that throws LEASE_AT_RISK after a pause, and ends after the next renewal', async () => {
    const { cluster, holder } = await start();
    const queue = holder.queue('jobs', { value: z.string() });
    await queue.add('job');
    const attempts: number[] = [];
    const proceed = Promise.withResolvers<void>();
    const work = async (job: Handle & { attempt: number }): Promise<void> => {
      attempts.push(job.attempt);
      await proceed.promise;
      try {
        job.assertHeld();
      } finally {
        await whenHeld(job);
      }
    };
    queue.process(work, BOTH).catch(() => undefined);
    await cluster.advance(1_000);
    cluster.pause(holder);
    await cluster.advance(2_000);
    cluster.resume(holder);
    proceed.resolve();
    await cluster.advance(TTL_MS);
    expect(attempts).toEqual([1, 1]);
  });

  it('exceeds its progressTimeout although each check follows a pause', async () => {
    const { cluster, holder } = await start();
    const stalled = Promise.withResolvers<AbortSignal>();
    const work = ({ signal }: Handle): Promise<never> => (stalled.resolve(signal), never());
    void holder.mutex('run').run(work, { ...BOTH, progressTimeout: 3_000 });
    await cluster.advance(100);
    for (let pauses = 0; pauses < 4; pauses += 1) {
      cluster.pause(holder);
      await cluster.advance(2_000);
      cluster.resume(holder);
      await cluster.advance(100);
    }
    expect((await stalled.promise).aborted).toBe(true);
  });

  it.each(['pooled', 'own'])('starts a callback on its %s lease although its renewal is late by then', async (kind) => {
    const { cluster, holder, standby } = await start();
    const options = kind === 'own' ? { lease: await holder.lease.grant({ ttl: TTL_MS, ...BOTH }) } : BOTH;
    const first = await standby.mutex('b').acquire();
    const started: string[] = [];
    const calls: Promise<unknown>[] = [];
    for (const name of ['blocking', 'reader']) {
      const work = (): void => {
        started.push(name);
        if (name === 'blocking') blockEventLoop(cluster, holder);
      };
      calls.push(holder.locks.request('b', { ...options, mode: 'shared' }, work));
      await cluster.advance(100);
    }
    calls.push(standby.locks.request('b', () => void started.push('writer')));
    await cluster.advance(100);
    await cluster.advanceUntil(Promise.all([first.release(), ...calls]));
    expect(started).toEqual(['blocking', 'reader', 'writer']);
  });

  it('acquires a lock on its own lease although other work blocks the event loop at the renewal', async () => {
    const { cluster, holder } = await start();
    const lease = await holder.lease.grant({ ttl: TTL_MS, ...BOTH });
    blockEventLoop(cluster, holder);
    const blocking = lease.whenDecided().then(() => blockEventLoop(cluster, holder));
    await cluster.advanceUntil(Promise.all([blocking, holder.mutex('b').acquire({ lease })]));
  });

  it('stops campaigning if every term blocks the event loop and then throws LEASE_AT_RISK', async () => {
    const { cluster, holder } = await start();
    let terms = 0;
    const work = (term: Handle): void => {
      terms += 1;
      blockEventLoop(cluster, holder);
      if (terms < 20) term.assertHeld();
    };
    const leading = holder.election('b').lead(work, BOTH);
    await expect(cluster.advanceUntil(leading, { timeLimit: 600_000 })).rejects.toMatchObject({
      code: 'LEASE_AT_RISK',
    });
    expect(terms).toBe(11);
  });

  it('gets a lease whose grant and binding are slow', async () => {
    const { cluster, holder } = await start();
    const granting = holder.lease.grant({ ttl: TTL_MS, ...BOTH });
    for (let pauses = 0; pauses < 3; pauses += 1) {
      await cluster.advance(1);
      cluster.pause(holder);
      await cluster.advance(1_200);
      cluster.resume(holder);
    }
    await cluster.advanceUntil(whenHeld(await cluster.advanceUntil(granting)));
  });

  it('has stopped when a successor starts after a lockDelay that exceeds the outage grace', async () => {
    const { cluster, balancer, holder, standby } = await start();
    const options = { releaseOnDisconnect: true, outageGrace: 5_000, lockDelay: 6_000 };
    const lock = await holder.mutex('delayed').acquire(options);
    const successor = standby.mutex('delayed').acquire();
    await cluster.advance(1_000);
    balancer.refuse(holder);
    balancer.disconnectMembers(holder);
    await cluster.advanceUntil(successor);
    expect(lock.signal.aborted).toBe(true);
  });

  it('is never held again if its lock was stolen during a disconnect that is shorter than the TTL', async () => {
    const { cluster, balancer, holder, lock, standby } = await start();
    balancer.refuse(holder);
    balancer.disconnect(holder);
    await cluster.advance(500);
    await standby.locks.request('0', { steal: true }, () => undefined);
    balancer.accept();
    await expect(cluster.advanceUntil(whenHeld(lock))).rejects.toMatchObject({ code: 'GRANT_LOST' });
  });

  it('is lost one outage grace after it became at risk', async () => {
    const { cluster, lock } = await start();
    await stopMembers(cluster, BOTH.outageGrace);
    expect(lock.signal.aborted).toBe(false);
    for (const member of cluster.members) cluster.kill(member);
    await cluster.advance(500);
    expect(lock.signal.reason).toMatchObject({ code: 'GRANT_LOST' });
  });

  it('has the result of a callback that returns just as a long outage begins', async () => {
    const { cluster, holder } = await start();
    const finish = Promise.withResolvers<string>();
    const running = holder.mutex('run').run(() => finish.promise, BOTH);
    await cluster.advance(1_000);
    const heal = cluster.partition(cluster.members);
    finish.resolve('done');
    await cluster.advance(60_000);
    heal();
    expect(await cluster.advanceUntil(running)).toBe('done');
  });

  it('dials hardly more often in a long outage than with outageGrace alone', async () => {
    const cluster = await startCluster({ members: 3 });
    const balancer = new Balancer(cluster);
    const [alone, both] = [await cluster.connect('alone'), await cluster.connect('both')];
    await alone.mutex('a').acquire({ outageGrace: BOTH.outageGrace });
    await both.mutex('b').acquire(BOTH);
    await cluster.advance(1_000);
    await balancer.restart({ downMs: 100_000 });
    expect(balancer.refusalsOf(both)).toBeLessThan(1.5 * balancer.refusalsOf(alone));
  });
});

describe('a standby takes over', () => {
  it.each([1, 2, 3, 4])('within 2 s of a kill (seed %i)', async (seed) => {
    const { cluster, holder, taken } = await start({ seed });
    await cluster.advance(seed * 900);
    cluster.kill(holder);
    await waitFor(cluster, () => taken.length === 1, TAKEOVER_MS);
  });

  it.each([1_000, 6_000])('within 2 s and a lockDelay of %i ms', async (lockDelay) => {
    const { cluster, holder, standby } = await start();
    await holder.mutex('delayed').acquire({ ...BOTH, outageGrace: 5_000, lockDelay });
    await cluster.advance(1_000);
    cluster.kill(holder);
    await cluster.advanceUntil(standby.mutex('delayed').acquire({ timeout: TAKEOVER_MS + lockDelay }));
  });

  it('within 2 s although another client loses its connections all the time', async () => {
    const { cluster, balancer, holders, holder, taken } = await start({ count: 2 });
    cluster.kill(holder);
    for (let ms = 0; ms < TAKEOVER_MS; ms += 200) {
      balancer.disconnect(holders[1] as Client);
      await cluster.advance(200);
    }
    expect(taken).toEqual([0]);
  });

  it('from a live holder that cannot reconnect, only after that holder is at risk', async () => {
    const { cluster, balancer, holder, lock, taken } = await start();
    balancer.refuse(holder);
    balancer.disconnect(holder);
    await waitFor(cluster, () => taken.length === 1, TAKEOVER_MS);
    expect(() => lock.assertHeld()).toThrow(expect.objectContaining({ code: 'LEASE_AT_RISK' }));
    balancer.accept();
    await waitFor(cluster, () => lock.signal.aborted, TAKEOVER_MS);
  });

  it.each(['pause', 'isolate'] as const)('only after the TTL of a holder with the fault %s', async (fault) => {
    const { cluster, holder, taken } = await start();
    cluster[fault](holder);
    await cluster.advance(TTL_MS - 1_500);
    expect(taken).toEqual([]);
    await waitFor(cluster, () => taken.length === 1, TAKEOVER_MS);
  });

  it('only after the TTL if it has connected after the kill of a lone holder', async () => {
    const { cluster, holder, addStandby, taken } = await start({ hasStandby: false });
    cluster.kill(holder);
    await cluster.advance(100);
    await addStandby();
    await cluster.advance(TTL_MS - 1_500);
    expect(taken).toEqual([]);
    await waitFor(cluster, () => taken.length === 1, TAKEOVER_MS);
  });
});

type World = Awaited<ReturnType<typeof start>>;
const HARMLESS: Readonly<Record<string, (world: World) => Promise<unknown>>> = {
  'a balancer that is down for 0.8 s': ({ balancer }) => balancer.restart({ downMs: 800 }),
  'a balancer that is down for 25 s': ({ balancer }) => balancer.restart({ downMs: 25_000 }),
  'a balancer that closes a connection every 150 ms': ({ balancer }) => balancer.restart({ gapMs: 150, downMs: 3_000 }),
  'a balancer that closes a connection every 2 s, and accepts new ones': ({ balancer }) =>
    balancer.restart({ gapMs: 2_000 }),
  async 'a balancer that disconnects a client every 900 ms'({ cluster, balancer, holders, standby }) {
    balancer.refuse();
    for (const client of [...holders, standby]) {
      balancer.disconnect(client);
      await cluster.advance(900);
    }
    await cluster.advance(3_000);
    balancer.accept();
  },
  async 'a restart of the balancer while a follower is frozen'({ cluster, balancer }) {
    const follower = cluster.members.find((member) => member !== cluster.leader) ?? expect.unreachable();
    cluster.pause(follower);
    balancer.refuse();
    balancer.disconnect();
    await cluster.advance(1_100);
    cluster.resume(follower);
    await balancer.restart({ downMs: 4_000 });
  },
  async 'an outage that only the connections of the standby survive'({ cluster, balancer, holders, standby }) {
    cluster.pause(standby);
    balancer.refuse();
    for (const holder of holders) balancer.disconnect(holder);
    await cluster.advance(3_000);
    cluster.resume(standby);
    await cluster.advance(3_000);
    balancer.accept();
  },
  async 'a crash of each member in turn'({ cluster }) {
    for (const member of cluster.members) {
      cluster.kill(member);
      await cluster.advance(3_000);
      cluster.restart(member);
      await cluster.advance(3_000);
    }
  },
  async 'a leader change during a restart of the balancer'({ cluster, balancer }) {
    balancer.refuse();
    balancer.disconnect();
    await cluster.advance(300);
    cluster.kill(cluster.leader);
    await balancer.restart({ downMs: 5_000 });
  },
  '25 s without members': ({ cluster }) => stopMembers(cluster, 25_000),
};

it.each(Object.entries(HARMLESS))('no lock moves after %s, but a later kill moves it', async (_, inject) => {
  for (let seed = 1; seed <= 3; seed += 1) {
    const world = await start({ count: 3, seed });
    await inject(world);
    await world.expectKept();
    world.cluster.kill(world.holder);
    await world.cluster.advance(TAKEOVER_MS);
    expect([seed, world.taken]).toEqual([seed, [0]]);
    await world.cluster.close();
  }
});

it('a lone holder keeps its lock while the balancer slowly closes its connections', async () => {
  const { balancer, expectKept } = await start({ hasStandby: false });
  await balancer.restart({ gapMs: 3_000, downMs: 25_000 });
  await expectKept();
});

it('no lock of a fleet moves in a staggered restart of the balancer, and all move after a kill', {
  timeout: 600_000,
}, async () => {
  // With the standby, that is the most clients that a test cluster allows.
  const count = isNightly ? 999 : 100;
  const { cluster, balancer, holders, standby, taken, expectKept } = await start({ count });
  balancer.refuse();
  for (const [at, client] of [...holders, standby].entries()) {
    balancer.disconnect(client);
    if (at % Math.ceil(count / 20) === 0) await cluster.advance(200);
  }
  await balancer.restart({ downMs: 1_000 });
  await expectKept();
  for (const holder of holders) cluster.kill(holder);
  await cluster.advance(TAKEOVER_MS);
  expect(taken).toHaveLength(count);
});
