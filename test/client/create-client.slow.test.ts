/** Tests `createClient` in virtual time, with a cluster that is down when the client is created. */
import { beforeEach, describe, expect, it } from 'vitest';
import { WAITING_MAX } from '../../client/calls/pending-calls.ts';
import {
  type Client,
  cmp,
  createClient,
  type CreateClientOptions,
  type Logger,
  put,
  type Status,
  workSet,
} from '../../client/index.ts';
import type { Clock, Timer } from '../../client/lib/clock.ts';
import type { TestCluster } from '../../testing/index.ts';
import { asEtcd } from './etcd-transport.ts';
import { aborted, errorOf, OUTAGE_MS, startCluster, waitFor } from './fixture.ts';
import { connectSettings } from './fixture-internals.ts';
import { numberSchema } from './recipes/contract/row.ts';

const ALICE = { user: 'alice', password: 'secret' } as const;

let cluster: TestCluster;
let admin: Client;
let settings: Awaited<ReturnType<typeof connectSettings>>;
let logged: string[];
/** The pending timers of the client. */
let timers: Set<Timer>;

beforeEach(async () => {
  cluster = await startCluster({ members: 3 });
  admin = await cluster.connect('admin', { auth: { user: 'root', password: 'root' } });
  settings = await connectSettings(cluster, 'app');
  logged = [];
  timers = new Set();
});

function create(options: CreateClientOptions = {}): Client {
  const at = (level: string) => (message: string) => void logged.push(`${level} ${message}`);
  const logger: Logger = { debug: () => undefined, info: at('info'), warn: at('warn'), error: at('error') };
  const clock: Clock = {
    ...settings.clock,
    setTimer(callback, ms) {
      const timer = settings.clock.setTimer(() => {
        timers.delete(timer);
        callback();
      }, ms);
      timers.add(timer);
      return {
        cancel: () => {
          if (timers.delete(timer)) timer.cancel();
        },
      };
    },
  };
  return createClient({ ...settings, clock, logger, ...options });
}

const stopCluster = (): void => cluster.members.forEach((member) => cluster.kill(member));
const restartCluster = (): void => cluster.members.forEach((member) => cluster.restart(member));
const connected = (client: Client): Promise<void> => waitFor(cluster, () => client.state === 'connected');

async function enableAuth(): Promise<void> {
  const { users, auth } = admin.admin;
  await cluster.advanceUntil(users.add('root', 'root'));
  await cluster.advanceUntil(users.grantRole('root', 'root'));
  await cluster.advanceUntil(auth.enable());
  // The followers apply the change later than the leader.
  await cluster.advance(500);
}

async function addAlice(): Promise<void> {
  await cluster.advanceUntil(admin.admin.users.add(ALICE.user, ALICE.password));
  await cluster.advanceUntil(admin.admin.users.grantRole(ALICE.user, 'root'));
}

async function first(items: AsyncIterable<unknown>): Promise<unknown> {
  for await (const item of items) return item;
  throw new Error('the iterator has ended');
}

/** Starts one use of each recipe. Each calls `started` once it works. */
const RECIPES: Readonly<Record<string, (client: Client, started: () => void) => Promise<unknown>>> = {
  cron: (client, started) => client.cron('c', { rule: '* * * * * *', timezone: 'UTC' }, started),
  lead: (client, started) => client.election('e').lead((term) => (started(), aborted(term.stopSignal))),
  observe: (client, started) => first(client.election('e').observe()).then(started),
  mutex: (client, started) => client.mutex('m').run(started),
  locks: (client, started) => client.locks.request('l', started),
  query: (client, started) => client.locks.query({ timeout: Infinity }).then(started),
  once: (client, started) => client.once('o', () => (started(), 1)),
  barrier: (client, started) => client.barrier('b').enter({ count: 1 }).then(started),
  latch: (client, started) => client.latch('l', ['a']).countDown('a').then(started),
  queue: (client, started) => client.queue('q', { value: numberSchema }).process(started),
  partitions: (client, started) =>
    client.partitions('p', { count: 1 }).run((partition) => (started(), aborted(partition.stopSignal))),
  workSet: (client, started) => workSet(client, 'w', { prefix: 'data/', value: numberSchema }).run(started),
  register: (client, started) => client.registry('r').register({ address: 'a:1' }).then(started),
  discover: (client, started) => first(client.registry('r').watch()).then(started),
  feed: (client, started) => client.feed('f', { prefix: 'data/' }).consume(started),
  mirror: (client, started) => client.mirror('data/', { value: numberSchema }).then(started),
  config: (client, started) => client.config('data/1', numberSchema, { default: 0 }).then(started),
  watch: (client, started) => first(client.watch('data/1')).then(started),
  rateLimiter: (client, started) =>
    client.rateLimiter('r', { limit: 1, window: 1_000 }).take(1, { timeout: Infinity }).then(started),
};

/** Starts all recipes, and returns the names of those that have started and the errors of those that have failed. */
function startRecipes(client: Client): { readonly started: Set<string>; readonly failed: Map<string, unknown> } {
  const [started, failed] = [new Set<string>(), new Map<string, unknown>()];
  for (const [name, start] of Object.entries(RECIPES)) {
    start(client, () => void started.add(name)).catch((error: unknown) => failed.set(name, error));
  }
  return { started, failed };
}

async function addWork(): Promise<void> {
  await admin.kv.put('data/1', '1');
  await admin.queue('q', { value: numberSchema }).add(1);
}

describe('a client from createClient', () => {
  it.each([
    ['without a login', {}],
    ['with a login', { auth: ALICE }],
  ])('starts every recipe when the cluster appears after a long time, %s', async (_, options) => {
    await addWork();
    if ('auth' in options) await enableAuth().then(addAlice);
    // A follower authorizes a watch from its local state, so it must have applied the role.
    await cluster.advance(500);
    stopCluster();
    const client = create(options);
    const { started, failed } = startRecipes(client);
    await cluster.advance(OUTAGE_MS);
    expect([client.state, started.size]).toEqual(['connecting', 0]);
    expect(Math.abs(logged.length - OUTAGE_MS / 60_000)).toBeLessThan(2);
    expect(logged[0]).toMatch(/^warn cannot connect, and keeps trying: UNAVAILABLE: \S+: /);
    restartCluster();
    await cluster.advance(10_000);
    expect([client.state, failed, started]).toEqual(['connected', new Map(), new Set(Object.keys(RECIPES))]);
    expect(logged.at(-1)).toMatch(/^info connected after \d+ ms$/);
    await cluster.advanceUntil(client.close());
    expect(timers.size).toBe(0);
  });

  it('applies the writes that waited in their order, but none that timed out or was canceled', async () => {
    stopCluster();
    const client = create();
    const controller = new AbortController();
    const late = errorOf(cluster, client.kv.put('late', ''));
    const since = cluster.now;
    const canceled = client.kv.put('canceled', '', { signal: controller.signal, timeout: Infinity });
    const writes = [1, 2, 3].map((value) =>
      client.kv.put('k', `${value}`, { timeout: 60_000, ...(value === 2 && { ttl: 600_000 }) }),
    );
    const detail = expect.stringMatching(/^the client has not connected yet: \S+: /);
    expect(await late).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'notApplied', retryable: true, detail });
    expect(cluster.now - since).toBeCloseTo(5_000, -2);
    controller.abort();
    await expect(canceled).rejects.toMatchObject({ code: 'CANCELED', outcome: 'notApplied' });
    expect(client.stats().waiting).toBe(4);
    restartCluster();
    await cluster.advanceUntil(Promise.all(writes));
    const { entries } = await client.kv.list({ prefix: '' });
    expect(entries.map((entry) => [entry.key, entry.text(), entry.version])).toEqual([['k', '3', 3]]);
  });

  it('limits the calls that wait', async () => {
    const client = create();
    for (let count = 0; count < WAITING_MAX; count += 1) client.kv.get('k', { timeout: Infinity }).catch(() => 0);
    const refused = client.kv.get('k');
    void client.close({ timeout: 0 });
    await expect(refused).rejects.toThrow('TOO_MANY_WAITING: at most 65536 calls');
  });

  it('reports failed attempts as events, and is connected when it emits `connected`', async () => {
    stopCluster();
    const client = create();
    const events = new Set<string>();
    void (async () => {
      for await (const { kind } of client.status()) events.add(`${kind} while ${client.state}`);
    })();
    await cluster.advance(1_000);
    restartCluster();
    await connected(client);
    expect([...events].filter((event) => !event.startsWith('leaderChanged'))).toEqual([
      'connectFailed while connecting',
      'connected while connected',
    ]);
    expect(logged).toEqual([]);
  });

  it('reconnects like any client after its first connection', async () => {
    const client = create();
    await connected(client);
    stopCluster();
    await waitFor(cluster, () => client.state === 'reconnecting');
    restartCluster();
    await cluster.advanceUntil(client.kv.put('k', 'v', { timeout: 20_000 }));
  });

  it.each([
    [{ endpoint: 'a:1' }, 'createClient has no option "endpoint"'],
    [{ connectTimeout: 1 }, 'createClient has no option "connectTimeout"'],
    [{ signal: AbortSignal.abort() }, 'createClient has no option "signal"'],
    [{ endpoints: 'a:1', timeout: 0 }, 'timeout must be above 0'],
    [{ endpoints: [] }, 'no endpoint given'],
    [{}, 'set QUORATE_ENDPOINTS'],
    ['a:1', 'createClient takes an object such as { endpoints }, not "string"'],
  ])('throws INVALID_ARGUMENT for %j', (options, detail) => {
    const error = expect.objectContaining({ code: 'INVALID_ARGUMENT', detail: expect.stringContaining(detail) });
    expect(() => createClient(options as CreateClientOptions)).toThrow(error);
  });
});

describe('a refused login of a client from createClient', () => {
  it('fails calls at once, and starts the waiting recipes when the user is created', async () => {
    await addWork();
    await enableAuth();
    const client = create({ auth: ALICE });
    const event = first(client.status()) as Promise<Status>;
    const { started, failed } = startRecipes(client);
    const refusal = { code: 'AUTHENTICATION_FAILED', outcome: 'notApplied' };
    expect(await errorOf(cluster, client.kv.put('k', 'v', { timeout: Infinity }))).toMatchObject(refusal);
    expect(await event).toMatchObject({ kind: 'connectFailed', error: refusal });
    await cluster.advance(90_000);
    await expect(client.kv.get('k')).rejects.toMatchObject(refusal);
    expect([client.state, started.size]).toEqual(['connecting', 0]);
    expect(logged).toEqual([1, 2].map(() => expect.stringMatching(/^error cannot connect.*: AUTHENTICATION_FAILED/)));
    await addAlice();
    await cluster.advance(10_000);
    expect([client.state, failed, started]).toEqual(['connected', new Map(), new Set(Object.keys(RECIPES))]);
  });

  it('is repeated at most every 5 s', async () => {
    await enableAuth();
    const client = create({ auth: ALICE });
    let attempts = 0;
    void (async () => {
      for await (const _ of client.status()) attempts += 1;
    })();
    await cluster.advance(30_000);
    expect(attempts).toBe(6);
  });

  it('is also reported if the client has no credentials', async () => {
    await enableAuth();
    const error = await errorOf(cluster, create().kv.get('k'));
    expect(error).toMatchObject({ code: 'AUTHENTICATION_FAILED', detail: 'the client has no credentials' });
  });
});

describe('close before the first connection', () => {
  it.each([
    ['the cluster is down', async () => stopCluster(), {}],
    ['the login waits for the cluster', async () => stopCluster(), { auth: ALICE }],
    ['the login is refused', enableAuth, { auth: ALICE }],
  ])('ends all recipes and timers without delay while %s', async (_, prepare, options) => {
    await prepare();
    const client = create(options);
    let running = 0;
    for (const start of Object.values(RECIPES)) {
      running += 1;
      void start(client, () => undefined)
        .catch(() => undefined)
        .then(() => (running -= 1));
    }
    await cluster.advance(7_777);
    await cluster.advanceUntil(client.close(), { timeLimit: 10 });
    // A recipe can be in its backoff after a refusal.
    await cluster.advance('auth' in options ? 1_000 : 10);
    expect([client.state, running, timers.size]).toEqual(['closed', 0, 0]);
    await expect(client.kv.get('k')).rejects.toMatchObject({ code: 'CLOSED' });
  });

  it('completes a pending write if the first attempt to connect succeeds', async () => {
    const client = create();
    await cluster.advanceUntil(Promise.all([client.kv.put('k', 'v'), client.close()]));
    expect([(await admin.kv.get('k'))?.text(), timers.size]).toEqual(['v', 0]);
  });
});

describe('a client from createClient that finds etcd', () => {
  it('sends the calls that waited, except those that etcd does not support', async () => {
    const client = create({ transport: asEtcd(settings.transport) });
    const counted = client
      .txn()
      .if(cmp({ prefix: 'a' }).count.equals(7))
      .then(put('counted', ''));
    const results = await cluster.advanceUntil(
      Promise.allSettled([client.kv.put('k', 'v', { ttl: 60_000 }), counted.commit()]),
    );
    expect(results).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'UNSUPPORTED' } }]);
    expect([client.state, client.isExactlyOnce]).toEqual(['connected', false]);
    await expect(counted.commit()).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  });

  it('sends a waiting write with a ttl only after its lease is granted', async () => {
    const client = create({ transport: asEtcd(settings.transport) });
    const writes = Array.from({ length: 20 }, (_, place) =>
      client.kv.put(`k${place}`, '', { ttl: 2 ** place * 1_000 }),
    );
    await cluster.advanceUntil(Promise.all(writes));
  });

  it('rejects a lock with waitForRelease: false before its callback starts', async () => {
    const client = create({ transport: asEtcd(settings.transport) });
    const call = client.locks.request('a', { waitForRelease: false }, () => expect.unreachable());
    await expect(cluster.advanceUntil(call)).rejects.toMatchObject({ code: 'UNSUPPORTED', outcome: 'notApplied' });
  });

  it('starts the recipes that etcd supports, and reports the others', async () => {
    await addWork();
    const { started, failed } = startRecipes(create({ transport: asEtcd(settings.transport) }));
    await cluster.advance(5_000);
    expect([...started].toSorted().join()).toBe(
      'barrier,config,discover,latch,mirror,partitions,register,watch,workSet',
    );
    const codes = Object.fromEntries([...failed].map(([name, error]) => [name, (error as { code: string }).code]));
    expect(codes).toEqual({
      lead: 'UNSUPPORTED',
      mutex: 'UNSUPPORTED',
      once: 'UNSUPPORTED',
      queue: 'UNSUPPORTED',
      locks: 'UNSUPPORTED',
      query: 'UNSUPPORTED',
      feed: 'UNSUPPORTED',
      rateLimiter: 'UNSUPPORTED',
      observe: 'UNIMPLEMENTED',
    });
    expect(logged).toEqual(['error schedule "c" is closed: UNSUPPORTED: etcd does not support schedules']);
  });
});
