/** Tests `releaseOp` on real members in virtual time. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { add, type Client, cmp, get, type Grant, type GrantEvent, put } from '../../../../client/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { startCluster } from '../../fixture.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

let cluster: SdkCluster;
let client: Client;
let other: Client;

async function open(): Promise<void> {
  cluster = new SdkCluster(3);
  await cluster.startAll();
  client = await cluster.connect({ namespace: 'app/', random: seededRandom(1) });
  other = await cluster.connect({ namespace: 'app/', random: seededRandom(2), transport: cluster.quiet });
}

const sleep = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimer(resolve, ms));
const scenario = (title: string, body: () => Promise<void>) => it(title, () => cluster.run(body(), 120_000));
const finish = (lock: Pick<Grant, 'releaseOp'>, options = {}) =>
  client.txn().then(put('k', 'v'), lock.releaseOp()).commit(options);
const isFree = async () => (await other.mutex('x').tryRun(() => undefined)).acquired;
const versionOf = async (key: string) => (await other.kv.get(key))?.version ?? 0;
const leader = () => cluster.nodes.leader() ?? expect.unreachable();

/** Counts the log entries of a critical section. Of three runs, the lowest count has no periodic entry of the leader. */
async function entriesOf(body: (lock: Grant) => Promise<unknown>, mutex = client.mutex('x')): Promise<number> {
  const counts: number[] = [];
  for (let run = 0; run < 3; run += 1) {
    const before = leader().node.status().lastIndex;
    await mutex.run(body);
    await sleep(20);
    counts.push(leader().node.status().lastIndex - before);
  }
  return Math.min(...counts);
}

const kinds: Record<string, (client: Client) => Promise<Grant>> = {
  mutex: (own) => own.mutex('x').acquire({ lockDelay: 3_600_000 }),
  'cached mutex': (own) => own.mutex('x', { keepFor: 3_600_000 }).acquire(),
  'multi-lock': (own) => own.multiLock(own === client ? ['x', 'y'] : ['y']).acquire(),
  semaphore: (own) => own.semaphore('x', { permits: 3 }).acquire({ weight: 2 }),
  'read lock': (own) => (own === client ? own.rwLock('x').read() : own.rwLock('x').write()),
  'write lock': (own) => (own === client ? own.rwLock('x').write() : own.rwLock('x').read()),
};

describe('lock.releaseOp() in a transaction', () => {
  beforeEach(open);

  scenario('takes two log entries instead of three', async () => {
    const guarded = (lock: Grant) => client.txn().require(lock);
    expect(await entriesOf((lock) => guarded(lock).then(put('k', 'v')).commit())).toBe(3);
    expect(await entriesOf((lock) => guarded(lock).then(put('k', 'v'), lock.releaseOp()).commit())).toBe(2);
    expect(await entriesOf(finish, client.mutex('x', { keepFor: 5_000 }))).toBe(1);
  });

  for (const [kind, acquire] of Object.entries(kinds)) {
    scenario(`passes a ${kind} to the next waiter`, async () => {
      const lock = await acquire(client);
      const waiting = acquire(other);
      await sleep(300);
      const committing = finish(lock);
      expect(() => lock.assertHeld()).toThrow('GRANT_LOST');
      expect((await waiting).token).toBeGreaterThan(lock.token);
      expect(await versionOf('k')).toBe(1);
      await committing;
      expect([lock.state, lock.remainingMs, lock.signal.aborted, await lock.release()]).toEqual([
        'released',
        0,
        false,
        true,
      ]);
      await expect(finish(lock)).rejects.toMatchObject({ code: 'GRANT_LOST' });
    });
  }

  scenario('lets the callback of run acquire the released lock again', async () => {
    const mutex = client.mutex('x');
    const inner = await mutex.run(async (lock) => {
      await finish(lock);
      return mutex.tryRun(({ token }) => token - lock.token);
    });
    expect(inner).toEqual({ acquired: true, result: 1 });
  });

  scenario('ends a term without a new campaign', async () => {
    const next = await client.election('e').lead(async (term) => {
      await finish(term);
      return other.election('e').lead(({ token }) => token - term.token);
    });
    expect([next, await versionOf('k')]).toEqual([1, 1]);
  });

  scenario('lets the local queue of a mutex continue', async () => {
    client = await cluster.connect({ namespace: 'app/', random: seededRandom(3), waitForOwnLocks: true });
    const mutex = client.mutex('x', { keepFor: 5_000 });
    await Promise.all([1, 2, 3].map(() => mutex.run(finish)));
    expect([await versionOf('k'), (await mutex.tryRun(finish)).acquired]).toEqual([3, true]);
  });

  scenario('releases only the locks of the branch that runs, and keeps the results in place', async () => {
    const [x, y] = [await client.mutex('x').acquire(), await client.mutex('y').acquire()];
    const txn = client.txn().if(cmp('k').exists()).then(y.releaseOp());
    const { results } = await txn.else(x.releaseOp(), put('k', 'v', { ttl: 60_000 }), x.releaseOp(), get('k')).commit();
    expect(results).toMatchObject([undefined, { revision: 2 }, undefined, { version: 1 }]);
    expect([x.state, y.state, await isFree(), await other.mutex('y').tryAcquire()]).toEqual([
      'released',
      'held',
      true,
      null,
    ]);
  });

  scenario('releases the lock of a client with another namespace', async () => {
    const lock = await client.mutex('x').acquire();
    await (await cluster.connect({ namespace: 'b/' })).txn().then(lock.releaseOp()).commit();
    expect([lock.state, await isFree()]).toEqual(['released', true]);
  });

  scenario('keeps the order of writes that are not awaited', async () => {
    const lock = await client.mutex('x').acquire();
    const [first, second, wasHeld] = await Promise.all([finish(lock), client.kv.put('k', 'later'), lock.release()]);
    expect([first.revision, second.revision, wasHeld]).toEqual([2, 3, true]);
  });
});

describe('lock.releaseOp() under failures', () => {
  beforeEach(open);

  scenario('keeps the lock if the transaction is rejected', async () => {
    const lock = await client.mutex('x').acquire();
    const ops = {
      KEY_NOT_FOUND: put('k', '', { keepValue: true }),
      OUT_OF_BOUNDS: add('k', 2, { max: 1 }),
      EMPTY_KEY: put('', ''),
    };
    for (const [code, op] of Object.entries(ops))
      await expect(client.txn().then(lock.releaseOp(), op).commit()).rejects.toMatchObject({ code });
    await expect(finish(lock, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'CANCELED' });
    expect([lock.state, await isFree()]).toEqual(['held', false]);
  });

  scenario('writes nothing after another client got the lock', async () => {
    const lock = await client.mutex('x').acquire();
    await leader().grants.force({ kind: 'grantForce', name: 'app/mutex/x', token: lock.token });
    const next = await other.mutex('x').acquire();
    await expect(finish(lock)).rejects.toMatchObject({ code: 'FENCED' });
    await sleep(500);
    expect([lock.state, next.state, await versionOf('k')]).toEqual(['lost', 'held', 0]);
  });

  scenario('writes nothing after a lock with keepFor was lost', async () => {
    const lock = await client.mutex('x', { keepFor: 5_000 }).acquire();
    await leader().grants.force({ kind: 'grantForce', name: 'app/mutex/x', token: lock.token });
    await expect(finish(lock)).rejects.toMatchObject({ code: expect.stringMatching(/^(FENCED|GRANT_LOST)$/) });
    expect(await versionOf('k')).toBe(0);
  });

  scenario('writes nothing in the branch without the release after the lock was lost', async () => {
    const lock = await client.mutex('x').acquire();
    await leader().grants.force({ kind: 'grantForce', name: 'app/mutex/x', token: lock.token });
    const txn = client.txn().if(cmp('k').exists()).then(lock.releaseOp()).else(put('k', 'v'));
    await expect(txn.commit()).rejects.toMatchObject({ code: 'FENCED' });
    expect(await versionOf('k')).toBe(0);
  });

  for (const lost of [1, 2]) {
    scenario(`applies once if message ${lost} is lost`, async () => {
      await client.mutex('x').run((lock) => {
        let messages = 0;
        cluster.network.fault = () => ((messages += 1) === lost ? 'cutBefore' : 'none');
        return finish(lock);
      });
      expect([await versionOf('k'), await isFree()]).toEqual([1, true]);
    });
  }

  for (const lost of ['request', 'reply']) {
    scenario(`gives up the lock after a timeout with a lost ${lost}`, async () => {
      const mutex = client.mutex('x');
      const lock = await mutex.acquire();
      cluster.network.fault = (_, direction) => (direction === lost ? 'cutBefore' : 'none');
      await expect(finish(lock, { timeout: 300 })).rejects.toMatchObject({ outcome: 'unknown' });
      expect([lock.state, lock.signal.aborted]).toEqual(['released', true]);
      cluster.network.fault = () => 'none';
      const next = await mutex.acquire({ timeout: 5_000 }).catch((error: unknown) => error);
      expect(next).toMatchObject({ token: lock.token + 1 });
    });
  }

  scenario('traces one release', async () => {
    const events: string[] = [];
    const record = (event: unknown) => void events.push((event as GrantEvent).kind);
    subscribe('quorate:grant', record);
    onTestFinished(() => void unsubscribe('quorate:grant', record));
    await client.mutex('x').run((lock) => sleep(300).then(() => finish(lock)));
    expect(events).toEqual(['requested', 'granted', 'released']);
  });
});

describe('lock.releaseOp() with restarting members', () => {
  beforeEach(open);

  scenario('takes two log entries while a member is down', async () => {
    const id = cluster.nodes.ids.find((one) => cluster.nodes.member(one) !== leader()) ?? 0n;
    cluster.crash(id);
    expect(await entriesOf(finish)).toBe(2);
  });

  scenario('returns the stored response after all members restarted, although the lease has expired', async () => {
    const { revision } = await client.mutex('x').run(async (lock) => {
      cluster.network.fault = (_, direction) => (direction === 'reply' ? 'cutBefore' : 'none');
      const committing = finish(lock, { timeout: 60_000 });
      await sleep(15_000);
      expect(await versionOf('k')).toBe(1);
      for (const id of cluster.nodes.ids) cluster.crash(id);
      for (const id of cluster.nodes.ids) await cluster.start(id);
      cluster.network.fault = () => 'none';
      return committing;
    });
    expect([revision, await versionOf('k'), await isFree()]).toEqual([2, 1, true]);
  });
});

it('the event timeline of a test cluster records a lock release inside a transaction (releaseOp)', async () => {
  const testing = await startCluster({ members: 3 });
  client = await testing.connect('a');
  await client.mutex('x').run(finish);
  expect(testing.timeline.join()).toContain('a releases mutex/x');
});
