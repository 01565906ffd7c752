/**
 * Tests that closing the client ends every operation, and leaves no timer or call that keeps the process alive. The
 * compiler requires a row in these tables for each public method.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  type Barrier,
  type Client,
  connect,
  type Election,
  type Grant,
  isQuorateError,
  type Keyspace,
  type Kv,
  type Latch,
  type Lease,
  type Leases,
  type Mutex,
  type Presence,
  put,
  type RwLock,
  type Schedule,
  type Schedules,
  type Semaphore,
  type Term,
  type Txn,
  type Watch,
  type WorkSet,
  workSet,
} from '../../client/index.ts';
import { clusterCron } from '../../client/cron-index.ts';
import { silentLogger } from '../../client/lib/logger.ts';
import { type RunningServer, startServer } from '../../server/index.ts';
import { CountingClock } from './counting-clock.ts';
import { SilenceableTransport } from './silenceable-transport.ts';

/** Sets up a method's preconditions, and returns a function that starts the method and settles when it ends. */
type Row = (client: Client) => Begin | Promise<Begin>;
type Begin = () => Promise<unknown>;
/** Marks a method that starts no background work. */
const nothing = null;

type MethodOf<T> = { [Name in keyof T]: T[Name] extends (...args: never[]) => unknown ? Name : never }[keyof T];
type Rows<T> = { readonly [Name in Exclude<MethodOf<T>, symbol | 'toJSON'>]: Row | null };

let names = 0;
const fresh = (): string => `n${(names += 1)}`;
/** The name of a lock that another client holds throughout. */
const BUSY = 'busy';
const SIZE = 3;

async function drained(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}

/** Resolves when the signal is aborted. */
const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));

const anything = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const keyspaceOf = (client: Client): Keyspace<unknown, unknown, string> =>
  client.keyspace('scanned/', { value: anything });

const kv: Rows<Kv> = {
  get: (client) => () => client.kv.get('a'),
  list: (client) => () => client.kv.list({ prefix: '' }),
  count: (client) => () => client.kv.count({ prefix: '' }),
  scan: (client) => () => drained(client.kv.scan({ prefix: 'scanned/' }, { pageSize: 1 })),
  put: (client) => () => Promise.all([client.kv.put('a', '1'), client.kv.put('b', '1', { ttl: 60_000 })]),
  add: (client) => () => client.kv.add('sum', 1, { ttl: 60_000 }),
  append: (client) => () => client.kv.append('appended/', '1'),
  delete: (client) => () => client.kv.delete('a'),
  compareAndSwap: (client) => () => client.kv.compareAndSwap('a', 'absent', '1'),
  update: (client) => () =>
    Promise.allSettled([
      client.kv.update('a', () => new Promise((resolve) => setTimeout(resolve, 50, '1'))),
      client.kv.update('a', () => '2', { timeout: Infinity }),
    ]),
  inTurn: nothing,
  compact: (client) => async () => client.kv.compact((await client.kv.put('a', '1')).revision),
};

const lease: Rows<Leases> & Rows<Pick<Lease, 'revoke'>> = {
  grant: (client) => async () => aborted((await client.lease.grant({ ttl: 60_000 })).signal),
  revoke: async (client) => {
    const held = await client.lease.grant({ ttl: 60_000 });
    return () => held.revoke();
  },
  timeToLive: async (client) => {
    const { id } = await client.lease.grant({ ttl: 60_000 });
    return () => client.lease.timeToLive(id);
  },
  revokeAll: nothing,
};
const ofLease: Rows<Lease> = {
  revoke: lease.revoke,
  assertAlive: nothing,
  whenHeld: nothing,
  whenDecided: nothing,
  postponeRevocation: nothing,
  end: nothing,
  giveUp: nothing,
  discard: nothing,
  onLost: nothing,
  onRenewed: nothing,
  proveAlive: nothing,
  refreshProof: nothing,
  hasLapsedSince: nothing,
  hasBeenGivenUpFor: nothing,
};

const txn: Rows<Txn> = {
  require: nothing,
  if: nothing,
  // oxlint-disable-next-line unicorn/no-thenable -- the name of the method
  then: nothing,
  else: nothing,
  commit: (client) => () => client.txn().then(put('a', '1')).commit(),
};

const mutex: Rows<Mutex> = {
  acquireToRun: nothing,
  attach: (client) => () => client.mutex(fresh()).attach({ owner: 'o', duration: 1_000 }),
  acquire: (client) => () => client.mutex(BUSY).acquire(),
  tryAcquire: (client) => () => client.mutex(fresh()).tryAcquire(),
  run: (client) => () => client.mutex(fresh(), { keepFor: 60_000 }).run((grant) => aborted(grant.signal)),
  tryRun: (client) => () => client.mutex(fresh()).tryRun((grant) => aborted(grant.signal)),
};

async function grantOf(client: Client): Promise<Grant> {
  return client.mutex(fresh()).acquire();
}
const grant: Rows<Grant> = {
  start: null,
  whenHeld: nothing,
  finish: nothing,
  releaseThrough: null,
  noteFailure: null,
  abortAfterRelease: null,
  whenEnded: null,
  assertHeld: nothing,
  entry: nothing,
  release: async (client) => {
    const held = await grantOf(client);
    return () => held.release();
  },
  releaseOp: async (client) => {
    const held = await grantOf(client);
    return () => client.txn().then(held.releaseOp()).commit();
  },
  beginTxn: nothing,
  endTxn: nothing,
  whenOver: nothing,
  observe: null,
  abortAfterFailure: null,
  requestStop: nothing,
  forfeit: nothing,
  setLocalWaiter: nothing,
  onFenced: nothing,
  handOver: async (client) => {
    const held = await grantOf(client);
    return () => held.handOver('nobody', {});
  },
  leave: async (client) => {
    const held = await grantOf(client);
    return () => held.leave(60_000);
  },
  proclaim: async (client) => {
    const held = await grantOf(client);
    return () => held.proclaim(Buffer.from('x'), {});
  },
};

const rwLock: Rows<RwLock> = {
  read: async (client) => {
    await client.rwLock(BUSY).read();
    return () => client.rwLock(fresh()).read();
  },
  write: (client) => () => client.rwLock(BUSY).write(),
};

const semaphore: Rows<Semaphore> = {
  acquire: (client) => () => client.semaphore(BUSY, { permits: 1 }).acquire(),
  tryAcquire: (client) => () => client.semaphore(fresh(), { permits: 1 }).tryAcquire(),
  run: (client) => () => client.semaphore(fresh(), { permits: 1 }).run((grant) => aborted(grant.signal)),
  tryRun: (client) => () => client.semaphore(fresh(), { permits: 1 }).tryRun((grant) => aborted(grant.signal)),
};

const barrier: Rows<Barrier> & Rows<Pick<Presence, 'leave'>> = {
  enter: (client) => () => client.barrier(fresh()).enter({ count: 2 }),
  leave: async (client) => {
    const name = fresh();
    const enter = (): Promise<Presence> => client.barrier(name).enter({ count: 2 });
    const [first] = await Promise.all([enter(), enter()]);
    return () => first.leave();
  },
};

const latch: Rows<Latch> = {
  countDown: (client) => () => client.latch(fresh(), ['a', 'b']).countDown('a'),
  remove: (client) => () => client.latch(fresh(), ['a', 'b']).remove(),
  wait: (client) => () => client.latch(fresh(), ['a', 'b']).wait(),
};

async function inTerm(client: Client, use: (term: Term) => Promise<unknown>): Promise<Begin> {
  let begin: Begin = () => Promise.resolve();
  await new Promise<void>((resolve) => {
    const leading = client.election(fresh()).lead((term) => {
      begin = () => use(term);
      resolve();
      return aborted(term.signal);
    });
    leading.catch(() => undefined);
  });
  return begin;
}
const election: Rows<Election> & Rows<Term> = {
  abortAfterError: null,
  recordError: null,
  lead: (client) => () => client.election(fresh()).lead((term) => aborted(term.signal)),
  campaign: (client) => async () => aborted((await client.election(fresh()).campaign()).signal),
  leader: (client) => () => client.election(fresh()).leader(),
  observe: (client) => () => drained(client.election(fresh()).observe()),
  assertHeld: nothing,
  entry: nothing,
  whenHeld: nothing,
  stop: nothing,
  releaseOp: nothing,
  onFenced: nothing,
  abortSignals: null,
  proclaim: (client) => inTerm(client, (term) => term.proclaim('x')),
  resign: (client) => inTerm(client, (term) => term.resign()),
};

const keyspace: Rows<Keyspace<unknown, unknown, string>> = {
  get: (client) => () => keyspaceOf(client).get('a'),
  list: (client) => () => keyspaceOf(client).list(),
  scan: (client) => () => drained(keyspaceOf(client).scan({ pageSize: 1 })),
  put: (client) => () => keyspaceOf(client).put('a', 1),
  delete: (client) => () => keyspaceOf(client).delete('a'),
  compareAndSwap: (client) => () => keyspaceOf(client).compareAndSwap('a', 'absent', 1),
  update: (client) => () => keyspaceOf(client).update('a', () => 1),
  watch: (client) => () => drained(keyspaceOf(client).watch({ initial: true })),
};

const watch: Rows<Watch> = { close: nothing, requestProgress: nothing, onResumed: nothing, interrupt: nothing };

const idle = (): void => undefined;
const everySecond = { rule: '* * * * * *', timezone: 'UTC' };
const schedule: Rows<Schedule> = {
  close: async (client) => {
    const running = await client.cron(fresh(), everySecond, idle);
    return () => running.close();
  },
};
const schedules: Rows<Schedules> = {
  list: (client) => () => client.schedules.list(),
  history: (client) => () => client.schedules.history(fresh()),
  remove: (client) => () => client.schedules.remove(fresh()),
  trigger: (client) => () => client.schedules.trigger(fresh()),
  start: (client) => async () => {
    await new Promise<void>((resolve, reject) => {
      client.schedules.start(fresh(), everySecond, () => resolve()).catch(reject);
      setTimeout(resolve, 1_500);
    });
  },
  coordinate: (client) => async () => {
    const { timezone } = everySecond;
    const { runCoordinator } = await clusterCron(client, { name: fresh(), timezone });
    await runCoordinator.shouldRun(`task:${new Date().toISOString()}`, Infinity);
  },
  close: nothing,
};

/** Starts background work, and waits until it has called the application's function. */
function working(start: (started: () => void) => Promise<void>): Promise<Begin> {
  return new Promise((resolve) => {
    const running: Promise<void> = start(() => resolve(() => running));
  });
}

/** Marks a method whose returned object is tested in a table of its own. */
const elsewhere = nothing;
const ofClient: Rows<Client> = {
  txn: elsewhere,
  mutex: elsewhere,
  multiLock: (client) => () => client.multiLock([fresh(), BUSY]).acquire(),
  rwLock: elsewhere,
  semaphore: elsewhere,
  barrier: elsewhere,
  latch: elsewhere,
  election: elsewhere,
  cron: elsewhere,
  keyspace: elsewhere,
  counter: (client) => () => drained(client.counter(fresh()).watch()),
  ids: (client) => () => Promise.allSettled([1, 2].map(() => client.ids('ids').next({ timeout: Infinity }))),
  rateLimiter: (client) => () =>
    client.rateLimiter(fresh(), { limit: 5, window: 60_000 }).take(1, { timeout: Infinity }),
  once: (client) => () => client.once(fresh(), () => 1),
  transact: (client) => () => client.transact(async (tx) => tx.put('a', (await tx.get('a'))?.value ?? '')),
  mirror: async (client) => {
    const mirror = await client.mirror('scanned/', { value: anything });
    return () => Promise.allSettled([mirror.waitFor(2 ** 52), client.mirror('scanned/', { value: anything })]);
  },
  config: (client) => async () => {
    const { signal } = await client.config('scanned/0', anything, { default: 0 });
    if (!signal.aborted) await aborted(signal);
  },
  registry: async (client) => {
    const registry = client.registry(fresh());
    const registration = await registry.register({ address: 'a:1', check: idle });
    return () =>
      Promise.allSettled([registry.register({ address: 'b:1' }), registration.drain(), drained(registry.watch())]);
  },
  partitions: (client) => working((started) => client.partitions(fresh(), { count: 2 }).run(started)),
  queue: async (client) => {
    const queue = client.queue(fresh(), { value: anything });
    await Promise.all([queue.add(1), queue.add(2, { delay: 60_000 })]);
    return working((started) => queue.process(started, { concurrency: 2 }));
  },
  feed: (client) => working((started) => client.feed(fresh(), { prefix: 'scanned/' }).consume(started)),
  watch: (client) => () => drained(client.watch({ prefix: '' })),
  status: (client) => () => drained(client.status()),
  stats: nothing,
  abandon: nothing,
  close: (client) => () => client.close(),
};

const workSetOf = (client: Client): WorkSet<unknown> =>
  workSet(client, fresh(), { prefix: 'scanned/', value: anything });
const ofWorkSet: Rows<WorkSet<unknown>> = {
  run: (client) => working((started) => workSetOf(client).run(started)),
  status: (client) => () => workSetOf(client).status('0'),
  list: (client) => () => workSetOf(client).list(),
};

const tables = {
  client: ofClient,
  kv,
  lease,
  ofLease,
  txn,
  mutex,
  grant,
  rwLock,
  semaphore,
  barrier,
  latch,
  election,
  schedule,
  schedules,
  keyspace,
  watch,
  workSet: ofWorkSet,
};
const rows = Object.entries(tables).flatMap(([subject, table]) =>
  Object.entries(table).flatMap(([method, row]: readonly [string, Row | null]) =>
    row === null ? [] : [[`${subject}.${method}`, row] as const],
  ),
);

describe('client.close', () => {
  let server: RunningServer;
  let holder: Client;

  beforeAll(async () => {
    server = await startServer({ dataDir: ':memory:' });
    holder = await connect(server, { logger: silentLogger });
    for (let count = 0; count < SIZE; count += 1) await holder.kv.put(`scanned/${count}`, '1');
    await holder.mutex(BUSY).acquire();
    await holder.rwLock(BUSY).read();
    await holder.semaphore(BUSY, { permits: 1 }).acquire();
  });
  afterAll(async () => {
    await holder.close();
    await server.stop();
  });

  describe.each([
    ['while the cluster responds', false],
    ['while the cluster does not respond', true],
  ])('%s', (_name, isSilent) => {
    it.each(rows)('ends a pending call of %s, and leaks no timer or RPC', async (_method, row) => {
      const clock = new CountingClock();
      const transport = new SilenceableTransport(server.inProcess);
      const client = await connect('m:1', { clock, transport, logger: silentLogger });
      const begin = await row(client);
      transport.isMute = isSilent;
      const over = begin().catch((error: unknown) => {
        if (!isQuorateError(error)) throw error;
      });
      await new Promise(setImmediate);
      await client.close({ timeout: isSilent ? 20 : 60_000 });
      await over;
      await expect.poll(() => [clock.pending.size, transport.open.size], { timeout: 10_000 }).toEqual([0, 0]);
    });
  });

  it('leaks no timer of a lost lease that waits for its lock-delay', async () => {
    const clock = new CountingClock();
    const transport = new SilenceableTransport(server.inProcess);
    const client = await connect('m:1', { clock, transport, logger: silentLogger });
    const lease = await client.lease.grant({ ttl: 60_000 });
    await client.mutex(fresh()).acquire({ lease, lockDelay: 60_000 });
    void lease.giveUp();
    await client.close();
    await new Promise(setImmediate);
    expect(clock.pending.size).toBe(0);
  });
});
