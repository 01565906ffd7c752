/** One valid call of each public function and method. The sweep replaces each argument, field and item in turn. */
import { metrics, trace } from '@opentelemetry/api';
import Fastify from 'fastify';
import { z } from 'zod';
import { clusterCron } from '../../../client/cron-index.ts';
import * as sdk from '../../../client/index.ts';
import { fastifyQuorate } from '../../../client/integrations/fastify/index.ts';
import * as fence from '../../../client/integrations/fence/index.ts';
import * as nest from '../../../client/integrations/nestjs/index.ts';
import { instrument } from '../../../client/integrations/otel/index.ts';
import * as outboxes from '../../../client/integrations/outbox/index.ts';
import * as stores from '../../../client/integrations/rate-limit/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { KVDefinition } from '../../../proto/gen/etcd/kv.ts';
import { deploy, explore, type TestCluster, testCluster, trackCalls } from '../../../testing/index.ts';

export interface Context {
  readonly cluster: TestCluster;
  readonly client: sdk.Client;
  readonly lock: sdk.Grant;
  readonly lease: sdk.Lease;
  /** A name that no other call has used. */
  readonly name: string;
}

export interface Subject {
  readonly create: (context: Context) => unknown;
  /** The arguments of each method. A suffix after a space names a further form of the call. */
  readonly calls: (context: Context) => Readonly<Record<string, readonly unknown[]>>;
}

/** Returns an object that the sweep replaces only as a whole, because applications get it from a library. */
const whole = <Value extends object>(value: Value): Value => Object.create(value) as Value;
/** Returns options that are unset in the valid call. */
const unset = (names: string): object => Object.fromEntries(names.split(' ').map((name) => [name, undefined]));
const idle = (): void => undefined;
/** Resolves with the argument of a callback, which keeps running. */
const argumentOf = (start: (callback: (argument: unknown) => Promise<never>) => Promise<unknown>): Promise<unknown> =>
  new Promise((resolve, reject) => void start((argument) => new Promise(() => resolve(argument))).catch(reject));

const value = z.unknown();
const CALL = unset('signal timeout');
const SIGNAL = unset('signal');
const READ = { ...CALL, ...unset('consistency revision') };
const LIST = unset('limit sort revision');
const LEASE = unset('lease ttl');
const WRITE = { ...CALL, ...LEASE };
const BOUNDS = unset('min max ttl');
const WATCH = unset('from signal');
const LIFETIME = unset('ttl releaseOnDisconnect outageGrace');
const EXPIRY = { duration: 1_000, owner: 'o' };
const ACQUIRE = { ...CALL, ...LIFETIME, ...unset('lease priority lockDelay metadata'), read: ['k'] };
const RUN = { ...CALL, ...unset('lease stopTimeout') };
const WORKER = { ...LIFETIME, ...unset('signal stopTimeout') };
const TYPED = { value, codec: undefined };
const JOB = { ...CALL, ...unset('id group delay rerun') };
const DAILY = { rule: '0 3 * * *', timezone: 'UTC' };
const CRON = {
  ...DAILY,
  ...unset('every dayFields missed startWithin overlap retries spread keep version stopTimeout ttl'),
};
const ADMIN = { ...CALL, endpoint: undefined };
const CONNECT = { ...unset('tls auth proxy timeout'), logger: whole(silentLogger) };
const RANGE = { start: 'a', end: 'b' };
const PEERS = ['http://m9:2380'];

const query = (): Promise<object> => Promise.resolve({ rows: [{ token: '1' }], command: 'COMMIT' });
const pool = whole({ connect: () => Promise.resolve({ query, on: idle, removeListener: idle, release: idle }) });
const tx = whole({ query, release: idle });
const redis = whole({ call: () => Promise.resolve([1, []]) });

export const SUBJECTS: Readonly<Record<string, Subject>> = {
  functions: {
    create: ({ cluster }) => ({
      ...sdk,
      ...fence,
      ...outboxes,
      ...nest,
      ...stores,
      clusterCron,
      connect: (...args: []) => cluster.track(sdk.connect(...args).then((client) => client.close())),
      createClient: (...args: []) => cluster.track(sdk.createClient(...args).close()),
      createAdmin: (...args: []) => sdk.createAdmin(...args).close(),
      instrument: (...args: []) => cluster.track(instrument(...args).then((disable) => disable())),
      fastifyQuorate: (options: object) =>
        cluster.track(async () => {
          const app = Fastify();
          await app.register(fastifyQuorate, options);
          await app.close();
        }),
    }),
    calls: ({ client, lock, name }) => ({
      connect: ['m:1', { ...CONNECT, ...unset('namespace connectTimeout signal leaseRenewer name') }],
      'connect with options': [{ endpoints: ['m:1'], name }],
      createClient: [{ endpoints: 'm:1', ...CONNECT }],
      createAdmin: ['m:1', { ...CONNECT, tls: unset('ca serverName'), auth: { user: 'u', password: 'p' } }],
      put: ['k', 'v', LEASE],
      add: [name, 1, BOUNDS],
      append: ['k', 'v', LEASE],
      get: [RANGE, LIST],
      del: [RANGE, {}],
      fence: [name, lock],
      cmp: ['k'],
      extendLock: [client, name, { ...EXPIRY, ...CALL }],
      releaseLock: [client, name, { owner: EXPIRY.owner, ...CALL }],
      isLive: [client],
      isReady: [client],
      whenHeld: [lock, CALL],
      reportProgress: [lock],
      workSet: [client, name, { prefix: 'k', ...TYPED, ...unset('rebalanceDelay stopTimeout maxKeys maxBytes') }],
      isLockLost: [new Error('x')],
      isQuorateError: [new Error('x'), 'FENCED'],
      leaseId: ['1'],
      revision: [1],
      registerResolver: [whole({ experimental: { registerResolver: idle }, Metadata: Map }), client],
      clusterCron: [client, { name, timezone: 'UTC' }],
      instrument: [{ tracerProvider: trace.getTracerProvider(), meterProvider: metrics.getMeterProvider() }],
      fastifyQuorate: [{ client, readiness: undefined }],
      expressRateLimitStore: [client, { name, timeout: undefined }],
      fastifyRateLimitStore: [client, { name, timeout: undefined }],
      ClusterCron: [name, DAILY],
      LeaderOnly: [name, LIFETIME],
      EveryInstance: [name],
      WithLock: [name, LIFETIME],
      currentLock: [],
      createFences: [pool],
      createFeedCursors: [pool],
      createOutbox: [pool],
      outbox: [tx],
      relayOutbox: [client, whole({ connect: () => new Promise(idle) }), SIGNAL],
      postgresSink: [pool, idle, {}],
      fenced: [pool, { name, grant: lock }, idle, unset('isolationLevel evictStale')],
      fencedRedis: [redis, { name, grant: lock }, [['SET', 'k', 'v']]],
      fencingHeader: [{ name, grant: lock }],
      claimOf: [whole({ 'fencing-token': '1' }), name],
      fenceStatus: [new Error('x')],
      fenceRequests: [{ name, claim: idle }],
      requestClaim: [whole({})],
    }),
  },
  Outbox: {
    create: () => outboxes.outbox(tx),
    calls: ({ client, name }) => ({
      add: [client.queue(name), 1, unset('id group delay')],
      put: ['k', 'v'],
      delete: ['k'],
      schedule: [client.queue(name), 'id', DAILY, 1, unset('group')],
      unschedule: [client.queue(name), 'id'],
    }),
  },
  'functions for tests': {
    create: ({ cluster }) => ({
      deploy,
      trackCalls,
      testCluster: (options: object) => cluster.track(testCluster(options).then((started) => started.close())),
      explore: (scenario: () => void) => cluster.track(explore({ seeds: 1, members: 1, faults: [] }, scenario)),
    }),
    calls: ({ cluster, name }) => ({
      deploy: [cluster, name, {}],
      trackCalls: [cluster, pool, unset('close')],
      testCluster: [{ members: 1, startsAt: undefined }],
      explore: [idle],
    }),
  },
  TestCluster: {
    create: ({ cluster }) => cluster,
    calls: ({ name }) => ({
      ...Object.fromEntries('processOf pause resume isolate kill restart note'.split(' ').map((one) => [one, [name]])),
      connect: [name, {}],
      spawn: [name, idle, {}],
      partition: [[name]],
      dropNextReply: [name, unset('isolateFor')],
      advance: [1],
      advanceUntil: [Promise.resolve(), unset('timeLimit')],
      track: [Promise.resolve()],
    }),
  },
  Client: {
    create: ({ client }) => client,
    calls: ({ name }) => ({
      mutex: [name, unset('keepFor queue')],
      multiLock: [[name], {}],
      rwLock: [name, {}],
      semaphore: [name, { permits: 1 }],
      barrier: [name, {}],
      latch: [name, ['a'], {}],
      election: [name, {}],
      cron: [name, CRON, idle],
      counter: [name, {}],
      ids: [name, unset('block')],
      rateLimiter: [name, { limit: 1, window: 1_000 }],
      once: [name, () => 1, { ...CALL, ...TYPED, ...unset('ttl lockTtl stopTimeout') }],
      transact: [idle, { ...CALL, sharedBackoff: true }],
      mirror: ['k', { ...CALL, ...TYPED, maxKeys: undefined }],
      config: ['k', value, { ...CALL, default: 1, codec: undefined }],
      registry: [name, {}],
      partitions: [name, { count: 1, ...unset('rebalanceDelay stopTimeout') }],
      queue: [name, { ...TYPED, ...unset('maxDepth maxGroupDepth') }],
      feed: [name, { prefix: 'k' }],
      watch: [RANGE, WATCH],
      keyspace: [name, { ...TYPED, key: undefined }],
      status: [SIGNAL],
    }),
  },
  'Client to close': { create: ({ cluster, name }) => cluster.connect(name), calls: () => ({ close: [CALL] }) },
  Kv: {
    create: ({ client }) => client.kv,
    calls: ({ name }) => ({
      get: ['k', READ],
      list: [RANGE, { ...READ, ...LIST }],
      count: [{ prefix: 'k' }, READ],
      scan: [RANGE, { ...READ, pageSize: undefined }],
      put: ['k', 'v', WRITE],
      add: [name, 1, { ...CALL, ...BOUNDS }],
      append: ['k', 'v', WRITE],
      delete: [RANGE, CALL],
      compareAndSwap: ['k', { modRevision: 1 }, 'v', WRITE],
      update: ['k', () => 'v', WRITE],
      compact: [1, CALL],
    }),
  },
  Keyspace: {
    create: ({ client, name }) => client.keyspace(name, { value }),
    calls: () => ({
      get: ['k', CALL],
      list: [CALL],
      scan: [CALL],
      put: ['k', 1, WRITE],
      delete: ['k', CALL],
      compareAndSwap: ['k', 'absent', 1, CALL],
      update: ['k', () => 1, CALL],
      watch: [WATCH],
    }),
  },
  Txn: {
    create: ({ client }) => client.txn(),
    calls: ({ lock }) => ({
      require: [lock],
      'require of a fake': [{ assertHeld: idle }],
      if: [sdk.cmp('k').exists()],
      'then of a put': [sdk.put('k', 'v')],
      else: [sdk.get('k')],
      commit: [CALL],
    }),
  },
  'Property of a lease': { create: () => sdk.cmp('k').lease, calls: ({ lease }) => ({ equals: [lease] }) },
  'Property of a value': { create: () => sdk.cmp('k').value, calls: () => ({ equals: ['v'] }) },
  Transaction: {
    create: ({ client }) => argumentOf((callback) => client.transact(callback)),
    calls: ({ lock }) => ({
      get: ['k', {}],
      put: ['k', 'v', LEASE],
      delete: ['k', {}],
      require: [lock],
      'require of a fake': [{ assertHeld: idle }],
    }),
  },
  Leases: {
    create: ({ client }) => client.lease,
    calls: ({ lease }) => ({
      grant: [{ ...CALL, ...LIFETIME, ttl: 10_000 }],
      timeToLive: [lease.id, CALL],
      revoke: ['1', CALL],
    }),
  },
  Lease: {
    create: ({ client }) => client.lease.grant({ ttl: 60_000 }),
    calls: () => ({ revoke: [CALL], whenHeld: [CALL] }),
  },
  Mutex: {
    create: ({ client, name }) => client.mutex(name),
    calls: () => ({
      acquire: [ACQUIRE],
      tryAcquire: [CALL],
      'tryAcquire with a duration': [EXPIRY],
      attach: [{ owner: 'owner', duration: 1_000, ...CALL }],
      run: [idle, RUN],
      tryRun: [idle, RUN],
    }),
  },
  RwLock: {
    create: ({ client, name }) => client.rwLock(name),
    calls: () => ({ read: [CALL], write: [CALL] }),
  },
  Semaphore: {
    create: ({ client, name }) => client.semaphore(name, { permits: 1 }),
    calls: () => ({ acquire: [unset('weight')], tryAcquire: [CALL], run: [idle, RUN], tryRun: [idle, CALL] }),
  },
  WebLocks: {
    create: ({ client }) => client.locks,
    calls: ({ name }) => ({
      request: [name, { ...RUN, mode: undefined }, idle],
      query: [{ ...CALL, ...unset('name prefix owner after limit') }],
    }),
  },
  Grant: {
    create: ({ client, name }) => client.mutex(name).acquire({ read: ['k'] }),
    calls: () => ({ entry: ['k'], whenHeld: [CALL], release: [CALL] }),
  },
  Election: {
    create: ({ client, name }) => client.election(name),
    calls: () => ({
      lead: [idle, { ...RUN, value: undefined }],
      campaign: [{ ...ACQUIRE, value: undefined }],
      leader: [CALL],
      observe: [SIGNAL],
    }),
  },
  Term: {
    create: ({ client, name }) => argumentOf((callback) => client.election(name).lead(callback, { read: ['k'] })),
    calls: () => ({ entry: ['k'], whenHeld: [CALL], proclaim: ['v', CALL], resign: [{ ...CALL, to: undefined }] }),
  },
  Barrier: {
    create: ({ client, name }) => client.barrier(name),
    calls: () => ({ enter: [{ ...CALL, count: 1, ttl: undefined }] }),
  },
  Presence: {
    create: ({ client, name }) => client.barrier(name).enter({ count: 1 }),
    calls: () => ({ leave: [CALL] }),
  },
  Latch: {
    create: ({ client, name }) => client.latch(name, ['a']),
    calls: () => ({ countDown: ['a', CALL], wait: [CALL], remove: [CALL] }),
  },
  Counter: {
    create: ({ client, name }) => client.counter(name),
    calls: () => ({ add: [1, CALL], get: [CALL], watch: [SIGNAL] }),
  },
  Ids: { create: ({ client, name }) => client.ids(name), calls: () => ({ next: [CALL] }) },
  RateLimiter: {
    create: ({ client, name }) => client.rateLimiter(name, { limit: 10, window: 1_000 }),
    calls: () => ({ take: [1, CALL] }),
  },
  LiveView: { create: ({ client, name }) => client.mirror(name, { value }), calls: () => ({ onChange: [idle] }) },
  Mirror: {
    create: ({ client, name }) => client.mirror(name, { value }),
    calls: () => ({ get: ['k'], has: ['k'], waitFor: [1_000, CALL] }),
  },
  Schedules: {
    create: ({ client }) => client.schedules,
    calls: ({ name }) => ({ list: [CALL], history: [name, CALL], trigger: [name, CALL], remove: [name, CALL] }),
  },
  Schedule: {
    create: ({ client, name }) => client.cron(name, DAILY, idle),
    calls: () => ({ close: [unset('timeout')] }),
  },
  CronRun: {
    create: ({ client, name }) =>
      argumentOf((callback) => client.cron(name, DAILY, callback).then(() => client.schedules.trigger(name))),
    calls: () => ({ whenHeld: [CALL] }),
  },
  ClusterCron: {
    create: ({ client, name }) => clusterCron(client, { name, timezone: 'UTC' }),
    calls: () => ({ runOf: [whole({ date: new Date(0) })], close: [unset('timeout')] }),
  },
  Queue: {
    create: ({ client, name }) => client.queue(name, { value }),
    calls: () => ({
      add: [1, JOB],
      addOp: [1, CALL],
      process: [
        idle,
        {
          ...WORKER,
          ...unset('concurrency globalConcurrency skipDeadLetters attempts backoff jobTimeout schemaTimeout'),
        },
      ],
      stats: [{ ...CALL, group: undefined }],
      cancelGroup: ['group', CALL],
      deadLetters: [CALL],
      retryDeadLetter: ['id', CALL],
      deleteDeadLetter: ['id', CALL],
      release: ['id', CALL],
      cancel: ['id', CALL],
      schedule: ['id', { every: 60_000, ...unset('rule timezone dayFields') }, 1, { ...CALL, group: undefined }],
      scheduleOp: ['id', { every: 60_000, ...unset('rule timezone dayFields') }, 1, { group: undefined }],
      schedules: [CALL],
      trigger: ['id', CALL],
      unschedule: ['id', CALL],
      unscheduleOp: ['id'],
    }),
  },
  Assignment: {
    create: ({ client, name }) => {
      const queue = client.queue(name, { value });
      return argumentOf((callback) => queue.add(1).then(() => queue.process(callback)));
    },
    calls: () => ({ whenHeld: [CALL] }),
  },
  Partitions: {
    create: ({ client, name }) => client.partitions(name, { count: 1 }),
    calls: () => ({ run: [idle, WORKER] }),
  },
  WorkSet: {
    create: ({ client, name }) => sdk.workSet(client, name, { prefix: `${name}/`, value }),
    calls: () => ({
      run: [idle, { ...WORKER, ...unset('progressTimeout address') }],
      status: ['k', CALL],
      list: [CALL],
    }),
  },
  Feed: {
    create: ({ client, name }) => client.feed(name, { prefix: 'k' }),
    calls: () => ({ consume: [idle, { ...WORKER, batchSize: undefined }] }),
  },
  Registry: {
    create: ({ client, name }) => client.registry(name),
    calls: () => ({
      register: [
        {
          ...CALL,
          ...unset('id metadata check checkInterval ttl'),
          address: 'a:1',
          dns: { name: 'a.b', path: undefined },
        },
      ],
      instances: [CALL],
      watch: [SIGNAL],
    }),
  },
  'Registry with an instance': {
    create: async ({ client, name }) => {
      await client.registry(name).register({ address: 'a:1' });
      return client.registry(name);
    },
    calls: () => ({ pick: ['k', CALL] }),
  },
  Registration: {
    create: ({ client, name }) => client.registry(name).register({ address: 'a:1' }),
    calls: () => ({ drain: [CALL] }),
  },
  Auth: { create: ({ client }) => client.admin.auth, calls: () => ({ status: [ADMIN], enable: [{}], disable: [{}] }) },
  Users: {
    create: ({ client }) => client.admin.users,
    calls: ({ name }) => ({
      list: [{}],
      roles: [name, {}],
      add: [name, null, {}],
      delete: [name, {}],
      changePassword: ['', 'p', {}],
      grantRole: [name, 'r', {}],
      revokeRole: [name, 'r', {}],
    }),
  },
  Roles: {
    create: ({ client }) => client.admin.roles,
    calls: ({ name }) => ({
      list: [{}],
      permissions: [name, {}],
      add: [name, {}],
      delete: [name, {}],
      grantPermission: [name, 'read', RANGE, {}],
      revokePermission: [name, { prefix: 'k' }, {}],
    }),
  },
  Diagnosis: {
    create: ({ client }) => client.admin.diagnosis,
    calls: () => ({ inspect: [{}], collect: [unset('events')], events: [unset('after limit')], renewals: [['1'], {}] }),
  },
  Maintenance: {
    create: ({ client }) => client.admin.maintenance,
    calls: ({ client }) => ({
      status: [{}],
      defragment: [client.admin.endpoints[0], {}],
      hash: [client.admin.endpoints[0], unset('revision')],
      backup: [{ ...ADMIN, allowStale: undefined }],
    }),
  },
  Alarms: {
    create: ({ client }) => client.admin.alarms,
    calls: () => ({ list: [{}], disarm: [{ member: '1', type: 'noSpace' }, {}] }),
  },
  Members: {
    create: ({ client }) => client.admin.members,
    calls: () => ({
      list: [unset('consistency')],
      remove: ['1', {}],
      update: ['1', PEERS, {}],
      promote: ['1', {}],
      moveLeader: ['1', ADMIN],
      add: [PEERS, { learner: true }],
    }),
  },
  AdminRpc: {
    create: ({ client }) => client.admin.rpc,
    calls: () => ({
      read: [whole(KVDefinition), 'range', {}, {}],
      write: [whole(KVDefinition), 'put', {}, {}],
      stream: [whole(KVDefinition), 'range', idle, ADMIN],
    }),
  },
  QuorateModule: {
    create: () => nest.QuorateModule,
    calls: ({ client }) => ({
      forRoot: [{ client }],
      forRootAsync: [{ useFactory: idle, ...unset('imports inject') }],
    }),
  },
  QuorateHealthIndicator: {
    create: ({ client }) => new nest.QuorateHealthIndicator(client),
    calls: () => ({ check: ['k'] }),
  },
  QuorateReadinessIndicator: {
    create: ({ client }) => new nest.QuorateReadinessIndicator(client),
    calls: () => ({ check: ['k'] }),
  },
};

/** The first use of a call's result, by its class. Many wrong arguments fail only then. */
export const FIRST_USES: Readonly<Record<string, (result: never, context: Context) => unknown>> = {
  Op: (op: sdk.Op<unknown>, { client }) => client.txn().then(op).commit(),
  Condition: (condition: sdk.Condition, { client }) => client.txn().if(condition).commit(),
  Txn: (txn: sdk.Txn) => txn.commit(),
  Mutex: (mutex: sdk.Mutex) => mutex.run(idle),
  Semaphore: (semaphore: sdk.Semaphore) => semaphore.run(idle),
  Barrier: (barrier: sdk.Barrier) => barrier.enter({ count: 1 }),
  Latch: (latch: sdk.Latch) => latch.countDown('a'),
  Ids: (ids: sdk.Ids) => ids.next(),
  RateLimiter: (limiter: sdk.RateLimiter) => limiter.take(),
  Queue: (queue: sdk.Queue<number>) => queue.add(1),
  WorkSet: (set: sdk.WorkSet<unknown>) => set.list(),
  Keyspace: (keyspace: sdk.Keyspace<number, number, string>) => keyspace.put('k', 1),
};
