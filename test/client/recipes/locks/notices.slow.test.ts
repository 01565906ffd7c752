/** Tests how a client learns that a lock request is granted, wanted or lost. */
import { CoordinationDefinition } from '../../../../proto/gen/quorate/v1/coordination.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../../client/index.ts';
import { aborted, OUTAGE_MS, startCluster, startWithClients, waitFor } from '../../fixture.ts';
import { SdkCluster } from '../../sdk-cluster.ts';

const MANY = 10_000;
const many = <Item>(length: number, create: (index: number) => Item) => Array.from({ length }, (_, at) => create(at));
const isIdle = (client: Client) => client.stats().inFlight + client.stats().waiting === 0;

describe('a client with 10,000 requests', () => {
  it('learns of a grant within 20 ms beside its waiters, also after a reconnect', {
    tags: 'expensive',
    timeout: 120_000,
  }, async () => {
    const { cluster, client, other } = await startWithClients();
    for (const name of ['0', '1']) await other.semaphore(name, { permits: 1 }).acquire();
    const held = [await other.mutex('a').acquire(), await other.mutex('b').acquire()];
    void many(MANY, (at) =>
      client
        .semaphore(String(at % 2), { permits: 1 })
        .acquire()
        .catch(() => undefined),
    );
    const waits = [client.mutex('a').acquire(), client.mutex('b').acquire()];
    for (const [at, waiting] of waits.entries()) {
      await cluster.advance(1_000);
      await waitFor(cluster, () => isIdle(client));
      await held[at]?.release();
      expect(await cluster.advanceUntil(waiting, { timeLimit: 20 })).toMatchObject({ state: 'held' });
      if (at > 0) break;
      cluster.dropNextReply(client);
      await cluster.advanceUntil(client.kv.put('k', 'v'));
    }
    expect(client.stats().reconnects).toBe(1);
  });

  it('learns of the loss of its newest lock within 20 ms, and sends nothing while it holds them', {
    tags: 'expensive',
    timeout: 120_000,
  }, async () => {
    const { cluster, client, other } = await startWithClients();
    await cluster.advanceUntil(Promise.all(many(MANY, (at) => client.mutex(`held-${at}`).acquire())));
    const lock = await client.mutex('last').acquire();
    await cluster.advance(1_000);
    const { sent } = client.stats();
    await cluster.advance(20_000);
    expect(client.stats().sent).toBe(sent);
    await other.admin.rpc.write(CoordinationDefinition, 'force', {
      name: Buffer.from('app/mutex/last'),
      token: BigInt(lock.token),
    });
    await cluster.advanceUntil(aborted(lock.signal), { timeLimit: 20 });
  });
});

describe('a contended acquire', () => {
  it('takes one request, and sees the writes of the previous holder', async () => {
    const { cluster, client, other } = await startWithClients();
    await client.mutex('m').run(() => undefined);
    const held = await other.mutex('m').acquire();
    const { sent } = client.stats();
    const waiting = client.mutex('m').acquire();
    await cluster.advance(20_000);
    const { revision } = await other.kv.put('k', 'v');
    await held.release();
    await cluster.advanceUntil(waiting);
    expect(client.stats()).toMatchObject({ sent: sent + 1, seenRevision: revision });
  });

  it('learns of a grant that happened while the client was disconnected', async () => {
    const { cluster, client, other } = await startWithClients({ members: 3 });
    const held = await other.mutex('m').acquire();
    const waiting = client.mutex('m').acquire();
    await cluster.advance(100);
    const heal = cluster.isolate(client);
    await held.release();
    await cluster.leader.crash();
    await cluster.advance(2_000);
    heal();
    expect(await cluster.advanceUntil(waiting)).toMatchObject({ token: held.token + 1, state: 'held' });
  });

  it.each(['partition', 'pause', 'stop'])('learns of its grant after a %s of its member', async (fault) => {
    const { cluster, client, other } = await startWithClients({ members: 3 });
    const held = await other.mutex('m').acquire();
    const waiting = client.mutex('m').acquire();
    await cluster.advance(2_000);
    const { leader, members } = cluster;
    if (fault === 'stop') await leader.stop();
    else if (fault === 'pause') cluster.pause(leader);
    else cluster.partition([...members.filter((member) => member !== leader), client, other]);
    await cluster.advanceUntil(held.release());
    expect(await cluster.advanceUntil(waiting, { timeLimit: 2_000 })).toMatchObject({ token: held.token + 1 });
  });

  it('learns of its grant after its session has expired', async () => {
    const { cluster, client, other } = await startWithClients();
    const held = await other.mutex('m').acquire();
    const waiting = client.mutex('m').acquire({ ttl: 2 * OUTAGE_MS });
    await cluster.advance(100);
    cluster.isolate(client);
    await cluster.advance(OUTAGE_MS);
    await cluster.recover();
    await held.release();
    expect(await cluster.advanceUntil(waiting, { timeLimit: 100 })).toMatchObject({ token: held.token + 1 });
  });

  it('falls back to long polls if the member cannot keep a subscription', async () => {
    const cluster = new SdkCluster(1);
    onTestFinished(() => cluster.nodes.stopAll());
    await cluster.startAll();
    cluster.nodes.member(1n).grants.subscribe = (_request, _caller, onEnd) => {
      onEnd('dropped');
      return () => undefined;
    };
    const client = await cluster.connect();
    const held = await cluster.run(client.mutex('m').acquire());
    const waiting = client.mutex('m').acquire();
    await cluster.run(aborted(held.wantedSignal));
    await cluster.clock.advance(20_000);
    await cluster.run(held.release());
    expect(await cluster.run(waiting, 20)).toMatchObject({ state: 'held' });
    expect(client.stats().sent).toBeLessThan(40);
  });

  it('rejects with PERMISSION_DENIED when its user loses the permission for the lock', async () => {
    const cluster = await startCluster();
    const { users, roles, auth } = (await cluster.connect('setup')).admin;
    for (const name of ['root', 'app']) {
      await cluster.advanceUntil(users.add(name, name));
      if (name !== 'root') await roles.add(name);
      await users.grantRole(name, name);
    }
    await roles.grantPermission('app', 'write', { prefix: 'mutex/' });
    await auth.enable();
    const logIn = (user: string) => cluster.connect(user, { auth: { user, password: user } });
    const [root, app] = [await logIn('root'), await logIn('app')];
    await root.mutex('m').acquire();
    const waiting = app
      .mutex('m')
      .acquire()
      .catch((error: unknown) => error);
    await cluster.advance(100);
    await root.admin.roles.revokePermission('app', { prefix: 'mutex/' });
    expect(await cluster.advanceUntil(waiting, { timeLimit: 500 })).toMatchObject({ code: 'PERMISSION_DENIED' });
  });
});

describe('wantedSignal', () => {
  it.each(['a', 'b'])('aborts when another client waits for %s of a multiLock, which stays held', async (name) => {
    const { cluster, client, other } = await startWithClients();
    const lock = await client.multiLock(['a', 'b']).acquire();
    const { wantedSignal } = lock;
    expect(await other.mutex(name).tryAcquire()).toBeNull();
    await cluster.advance(1_000);
    expect(wantedSignal.aborted).toBe(false);
    const waiting = other.mutex(name).acquire();
    await cluster.advanceUntil(aborted(wantedSignal), { timeLimit: 50 });
    expect(await lock.release()).toBe(true);
    await cluster.advanceUntil(waiting);
  });

  it('aborts for a call in the queue of the same mutex object', async () => {
    const { cluster } = await startWithClients();
    const client = await cluster.connect('own', { namespace: 'app/', waitForOwnLocks: true });
    const mutex = client.mutex('m', { keepFor: 1_000 });
    const lock = await mutex.acquire();
    const { wantedSignal } = lock;
    expect(await mutex.tryAcquire()).toBeNull();
    expect(wantedSignal.aborted).toBe(false);
    const later = many(2, () => mutex.run((next) => next.wantedSignal.aborted));
    expect(wantedSignal.aborted).toBe(true);
    await lock.release();
    expect(await Promise.all(later)).toEqual([true, false]);
  });

  it('does not abort when the lock is released without a waiter', async () => {
    const { cluster, client } = await startWithClients();
    const signal = await client.mutex('m').run(({ wantedSignal }) => wantedSignal);
    await cluster.advance(1_000);
    expect(signal.aborted).toBe(false);
  });
});
