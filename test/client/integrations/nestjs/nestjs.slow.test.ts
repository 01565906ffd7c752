/** Tests `quorate/nestjs` with real Nest applications, against an in-process cluster on a virtual clock. */
import {
  type DynamicModule,
  Get,
  Global,
  type INestApplicationContext,
  Inject,
  Injectable,
  Logger,
  type LoggerService,
  Module,
  type ModuleMetadata,
  Scope,
  SetMetadata,
} from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Client, type CronRun, reportProgress, type Term } from '../../../../client/index.ts';
import {
  ClusterCron,
  currentLock,
  EveryInstance,
  LeaderOnly,
  QuorateHealthIndicator,
  QuorateReadinessIndicator,
  QuorateModule,
  type QuorateModuleOptions,
  WithLock,
} from '../../../../client/integrations/nestjs/index.ts';
import { startServer } from '../../../../server/index.ts';
import type { TestCluster } from '../../../../testing/index.ts';
import { aborted, errorOf, never, startWithClients, waitFor } from '../../fixture.ts';
import { connectSettings } from '../../fixture-internals.ts';
import { numberSchema } from '../../recipes/contract/row.ts';

const EVERY_SECOND = { rule: '* * * * * *', timezone: 'UTC' } as const;
const HOUR_MS = 3_600_000;

let cluster: TestCluster;
let client: Client;
let other: Client;
let sleep: (ms: number) => Promise<void>;
/** The options with which the module opens its own client. */
let ownClient: QuorateModuleOptions;
let logged: string[];
let events: string[];

const log =
  (level: string) =>
  (...parts: unknown[]): void => {
    if (parts.at(-1) === 'Quorate') logged.push(`${level} ${parts.slice(0, -1).join(' ')}`);
  };
const logger: LoggerService = { log: log('log'), warn: log('warn'), error: log('error'), debug: log('debug') };
const errors = (): readonly string[] => logged.filter((line) => line.startsWith('error'));

beforeEach(async () => {
  ({ cluster, client, other, sleep } = await startWithClients());
  ownClient = await connectSettings(cluster, 'app');
  logged = [];
  events = [];
});
afterEach(() => Logger.overrideLogger(false));

function create(metadata: ModuleMetadata): Promise<INestApplicationContext> {
  const root: DynamicModule = { module: class AppModule {}, ...metadata };
  return NestFactory.createApplicationContext(root, { logger, abortOnError: false });
}

async function start(options: QuorateModuleOptions, ...providers: NonNullable<ModuleMetadata['providers']>) {
  return cluster.advanceUntil(create({ imports: [QuorateModule.forRoot(options)], providers }));
}

const until = (holds: () => boolean): Promise<void> => waitFor(cluster, holds, 60_000);

/** Has a job of each kind. */
class AllJobs {
  readonly client: Client;

  constructor(client: Client) {
    this.client = client;
  }
  @LeaderOnly('leader')
  lead(): void {
    events.push('leads');
  }
  @ClusterCron('tick', EVERY_SECOND)
  tick(): void {
    if (!events.includes('tick')) events.push('tick');
  }
  @EveryInstance('consumer')
  consume(signal: AbortSignal): Promise<void> {
    return this.client.queue('q', { value: numberSchema }).process(() => events.push('consumes'), { signal });
  }
  @WithLock('lock')
  async locked(): Promise<void> {
    events.push('locked');
  }
}
Inject(Client)(AllJobs, undefined, 0);

describe('the NestJS module', () => {
  it('connects to an in-process member from forRootAsync, and closes its own client', async () => {
    const server = await startServer({ dataDir: ':memory:' });
    const config: DynamicModule = {
      module: class ConfigModule {},
      providers: [{ provide: 'prefix', useValue: 'orders/' }],
      exports: ['prefix'],
    };
    const useFactory = async (namespace: string): Promise<QuorateModuleOptions> => ({ endpoints: server, namespace });
    const app = await create({
      imports: [QuorateModule.forRootAsync({ imports: [config], inject: ['prefix'], useFactory })],
    });
    await app.get(Client).kv.put('key', 'value');
    const plain = await create({ imports: [QuorateModule.forRoot({ endpoints: server })] });
    expect((await plain.get(Client).kv.get('orders/key'))?.text()).toBe('value');
    await app.close();
    expect([app.get(Client).state, plain.get(Client).state]).toEqual(['closed', 'connected']);
    await plain.close();
    await server.stop();
  });

  it('leaves a user-supplied client open on shutdown', async () => {
    const app = await start({ client });
    expect(app.get(Client)).toBe(client);
    await app.close();
    expect(client.state).toBe('connected');
  });

  it('starts jobs after all bootstrap hooks, stops them before any shutdown hook, and closes the client last', async () => {
    class Worker {
      @LeaderOnly('leader')
      async lead(term: Term): Promise<void> {
        events.push('job starts');
        await aborted(term.stopSignal);
        await sleep(1_000);
        events.push('job stops');
      }
      @ClusterCron('tick', EVERY_SECOND)
      async tick(run: CronRun): Promise<void> {
        events.push('job starts');
        await aborted(run.stopSignal);
        await sleep(2_000);
        events.push('job stops');
      }
    }
    class Hooks {
      @Inject(Client) readonly client!: Client;
      async onApplicationBootstrap(): Promise<void> {
        await sleep(3_000);
        events.push('bootstrap');
      }
      onModuleDestroy(): void {
        events.push('destroy');
      }
      async onApplicationShutdown(): Promise<void> {
        await this.client.kv.put('last', 'words');
        events.push('shutdown');
      }
    }
    // By default, Nest stops the root module first, and an earlier global module last.
    @Global()
    @Module({ providers: [Hooks] })
    class Early {}
    const imports = [Early, QuorateModule.forRoot(ownClient)];
    const app = await cluster.advanceUntil(create({ imports, providers: [Hooks, Worker] }));
    await until(() => events.length === 4);
    await cluster.advanceUntil(app.close());
    const order = ['bootstrap', 'job starts', 'job stops', 'destroy', 'shutdown'];
    expect(events).toEqual(order.flatMap((event) => [event, event]));
    expect(app.get(Client).state).toBe('closed');
  });

  it('closes the client after the shutdown hook of an earlier global module that does not inject it', async () => {
    @Global()
    @Module({})
    class Tasks {
      async onApplicationShutdown(): Promise<void> {
        await app.get(Client).kv.put('last', 'words');
        events.push('written');
      }
    }
    const app = await cluster.advanceUntil(create({ imports: [Tasks, QuorateModule.forRoot(ownClient)] }));
    await cluster.advanceUntil(app.close());
    expect([events, app.get(Client).state]).toEqual([['written'], 'closed']);
  });

  it('logs the name of a job that outlasts shutdownTimeout, and continues the shutdown', async () => {
    class Stuck {
      @LeaderOnly('leader')
      async lead(): Promise<void> {
        events.push('leads');
        await sleep(HOUR_MS);
      }
    }
    const app = await start({ ...ownClient, shutdownTimeout: 500 }, Stuck);
    await until(() => events.length === 1);
    await cluster.advanceUntil(app.close(), { timeLimit: 3_000 });
    expect(logged).toContain('warn @LeaderOnly Stuck.lead has not stopped within the shutdownTimeout of 500 ms');
  });

  it('waits for the stopTimeout of a job if it has no shutdownTimeout', async () => {
    class Slow {
      @ClusterCron('slow', { ...EVERY_SECOND, stopTimeout: 20_000 })
      async run(): Promise<void> {
        events.push('starts');
        await sleep(8_000);
        events.push('ends');
      }
    }
    const app = await start(ownClient, Slow);
    await until(() => events.length === 1);
    await cluster.advanceUntil(app.close(), { timeLimit: 10_000 });
    expect(events).toEqual(['starts', 'ends']);
  });

  it('fails the startup while the cluster is down, unless connectTimeout is Infinity', async () => {
    cluster.kill('m1');
    await expect(start(ownClient)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    const starting = create({ imports: [QuorateModule.forRoot({ ...ownClient, connectTimeout: Infinity })] });
    await cluster.advance(60_000);
    await cluster.members[0].restart();
    const app = await cluster.advanceUntil(starting, { timeLimit: 60_000 });
    await until(() => app.get(Client).state === 'connected');
  });

  it('starts a minute before the cluster with connectInBackground, and becomes ready by itself', async () => {
    await (await cluster.connect('producer')).queue('q', { value: numberSchema }).add(1);
    cluster.kill('m1');
    const app = await start({ ...ownClient, connectInBackground: true }, AllJobs);
    const health = app.get(QuorateHealthIndicator);
    await cluster.advance(60_000);
    expect([health.check(), events]).toEqual([{ quorate: { status: 'down', state: 'connecting' } }, []]);
    expect(app.get(QuorateReadinessIndicator).check()).toEqual(health.check());
    expect(logged.length).toBeLessThan(5);
    cluster.restart('m1');
    await cluster.advance(5_000);
    expect([health.check()['quorate']?.status, ...events.toSorted()]).toEqual(['up', 'consumes', 'leads', 'tick']);
    await cluster.advanceUntil(app.close());
    expect([app.get(Client).state, errors()]).toEqual(['closed', []]);
  });

  it('shuts down without delay if it has never connected', async () => {
    cluster.kill('m1');
    const app = await start({ ...ownClient, connectInBackground: true }, AllJobs);
    await cluster.advance(1_000);
    await cluster.advanceUntil(app.close(), { timeLimit: 10 });
    expect(errors()).toEqual([]);
  });

  it('runs no job with `jobs: false`, but provides the client and locks', async () => {
    await client.queue('q', { value: numberSchema }).add(1);
    const app = await start({ client, jobs: false }, AllJobs);
    await cluster.advanceUntil(app.get(AllJobs).locked());
    await cluster.advance(5_000);
    expect([events, await client.schedules.list()]).toEqual([['locked'], []]);
  });

  it('reports its health as down during a one-hour outage, logs few messages, and then resumes all jobs', {
    tags: 'expensive',
  }, async () => {
    class Worker {
      @LeaderOnly('leader')
      async lead(term: Term): Promise<void> {
        events.push('leads');
        await aborted(term.stopSignal);
        events.push('stops');
      }
      @ClusterCron('tick', { rule: '30 * * * *', timezone: 'UTC' })
      tick(): void {
        events.push('tick');
      }
      @WithLock('lock')
      async locked(): Promise<void> {
        events.push('locked');
      }
    }
    await cluster.advanceUntil(Promise.all([client.close(), other.close()]));
    const app = await start(ownClient, Worker);
    const health = app.get(QuorateHealthIndicator);
    await cluster.advance(1_000);
    expect(health.check()).toEqual({ quorate: { status: 'up', state: 'connected' } });
    cluster.kill('m1');
    const failure = app.get(Worker).locked();
    failure.catch(() => undefined);
    await cluster.advance(HOUR_MS);
    await expect(failure).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    expect(app.get(QuorateReadinessIndicator).check('q')).toEqual({ q: { status: 'up', state: 'reconnecting' } });
    expect(health.check('locks')).toEqual({ locks: { status: 'down', state: 'reconnecting' } });
    expect(events).toEqual(['leads', 'stops']);
    expect(logged.length).toBeLessThan(20);
    await cluster.members[0].restart();
    await until(() => events.length === 4);
    expect(events.slice(2).toSorted()).toEqual(['leads', 'tick']);
    // The watch stream has its own backoff, and may reconnect after the session.
    await cluster.advance(1_500);
    expect(health.check()['quorate']?.status).toBe('up');
  });

  it.each([
    [{ endpoint: 'a:1' }, 'QuorateModule has no option "endpoint"'],
    [{ jobs: 'false' }, 'jobs must be true or false, not "false"'],
    [{ shutdownTimeout: -1 }, 'shutdownTimeout must be above 0, in milliseconds, not -1'],
    [{ client: Promise.resolve() }, 'client must be the awaited result of connect'],
    [{ client: { mutex: () => 1 }, namespace: 'a/' }, 'cannot combine client with namespace'],
  ])('rejects the invalid options %o', async (options, message) => {
    await expect(start(options as QuorateModuleOptions)).rejects.toThrow(message);
  });

  it('rejects a second forRoot in one application', async () => {
    const imports = [QuorateModule.forRoot({ client }), QuorateModule.forRoot({ client: other })];
    await expect(create({ imports })).rejects.toThrow('call forRoot or forRootAsync only once');
  });
});

describe('the NestJS decorator @ClusterCron', () => {
  it('runs each tick in only one of two applications, even if the method is inherited and its provider aliased', async () => {
    class Base {
      @ClusterCron('tick', { every: 1_000 })
      tick({ scheduledAt }: CronRun): void {
        events.push(`${this.constructor.name} ${scheduledAt.getTime()}`);
      }
    }
    class A extends Base {}
    class B extends Base {}
    const a = await start({ client }, A, { provide: 'alias', useExisting: A });
    await until(() => events.length === 1);
    await start({ client: other }, B);
    await until(() => events.length === 4);
    await cluster.advanceUntil(a.close());
    await until(() => events.length === 8);
    const times = events.map((event) => Number(event.slice(2)));
    expect(times).toEqual(times.map((_, place) => (times[0] ?? 0) + 1_000 * place));
    expect([events[0]?.[0], events[7]?.[0]]).toEqual(['A', 'B']);
  });

  it("logs a failed run with its stack trace through Nest's logger", async () => {
    class Failing {
      @ClusterCron('tick', EVERY_SECOND)
      tick(): void {
        throw new Error('no database');
      }
    }
    await start(ownClient, Failing);
    await until(() => errors().length > 0);
    expect(errors()[0]).toMatch(/the job failed: Error: no database.*Failing\.tick/s);
  });

  it('fails the startup for an invalid rule, and stops the jobs that had started', async () => {
    class Worker {
      @ClusterCron('good', EVERY_SECOND)
      good(): void {
        events.push('tick');
      }
      @ClusterCron('bad', { rule: 'nightly', timezone: 'UTC' })
      bad(): void {}
    }
    await expect(start({ client }, Worker)).rejects.toThrow('@ClusterCron on Worker.bad: rule "nightly"');
    await cluster.advance(3_000);
    expect(events).toEqual([]);
  });
});

describe('the NestJS decorator @LeaderOnly', () => {
  class Subscriber {
    term: Term | undefined;
    @LeaderOnly('leader')
    subscribe(term: Term): void {
      this.term = term;
      events.push('starts');
      term.stopSignal.addEventListener('abort', () => events.push('stops'));
    }
  }

  it('keeps the leadership after the method returns, and hands it over on shutdown', async () => {
    const first = await start({ client }, Subscriber);
    await until(() => events.length === 1);
    const second = await start({ client: other }, Subscriber);
    await cluster.advance(30_000);
    expect(events).toEqual(['starts']);
    await cluster.advanceUntil(first.close());
    await cluster.advance(100);
    expect(events).toEqual(['starts', 'stops', 'starts']);
    expect(second.get(Subscriber).term?.state).toBe('held');
    expect(errors()).toEqual([]);
  });

  it('campaigns again after the application resigns', async () => {
    const app = await start({ client }, Subscriber);
    await until(() => events.length === 1);
    await Promise.resolve(app.get(Subscriber).term?.resign());
    await until(() => events.length === 3);
    expect(events).toEqual(['starts', 'stops', 'starts']);
  });

  it('gives up the leadership if the method throws, and campaigns again with a growing backoff', async () => {
    const terms: { readonly at: number; readonly term: Term }[] = [];
    class Failing {
      @LeaderOnly('leader')
      lead(term: Term): void {
        terms.push({ at: cluster.now, term });
        throw new Error('no database');
      }
    }
    await start({ client }, Failing);
    await cluster.advance(100_000);
    const pauses = terms.slice(1).map(({ at }, place) => Math.round((at - (terms[place]?.at ?? 0)) / 1_000));
    expect(pauses).toEqual([1, 2, 4, 8, 16, 30, 30]);
    expect(terms.map(({ term }) => [term.state, term.stopSignal.aborted, term.signal.aborted])).toEqual(
      terms.map(() => ['released', true, true]),
    );
    expect(errors()).toHaveLength(terms.length);
    expect(errors()[0]).toContain('@LeaderOnly Failing.lead failed: no database');
  });

  it('applies progressTimeout until the method returns, as the other decorators do', async () => {
    const limit = { progressTimeout: 5_000 };
    const hang = (name: string, { signal }: { signal: AbortSignal }): Promise<never> => {
      signal.addEventListener('abort', () => events.push(name));
      return never();
    };
    class Stalling {
      @LeaderOnly('idle', limit)
      idle(term: Term): void {
        void hang('idle', term);
      }
      @LeaderOnly('hung', limit)
      lead(term: Term): Promise<void> {
        return hang('term', term);
      }
      @ClusterCron('tick', { rule: '7 0 * * * *', timezone: 'UTC', ...limit })
      tick(run: CronRun): Promise<void> {
        return hang('run', run);
      }
      @WithLock('lock', limit)
      async locked(): Promise<void> {
        for (let step = 0; step < 3; step += 1) await sleep(4_000).then(() => reportProgress(currentLock()));
        await hang('lock', currentLock());
      }
    }
    void (await start({ client }, Stalling)).get(Stalling).locked();
    await cluster.advance(30_000);
    expect(events).toEqual(['term', 'run', 'lock']);
  });

  it('does not call the method again while its call from a lost leadership term is still running', async () => {
    class Slow {
      @LeaderOnly('leader')
      async lead(): Promise<void> {
        events.push('starts');
        await sleep(50_000);
        events.push('returns');
      }
    }
    await start({ client }, Slow);
    await until(() => events.length === 1);
    cluster.isolate(client);
    await until(() => errors().length === 1);
    expect(errors()[0]).toContain('TERM_OVERRUN');
    await cluster.recover();
    await until(() => events.length === 3);
    expect(events).toEqual(['starts', 'returns', 'starts']);
  });

  it('stops without an error when a user-supplied client closes', async () => {
    class Waiting {
      @LeaderOnly('leader')
      async lead({ stopSignal }: Term): Promise<void> {
        events.push('leads');
        await aborted(stopSignal);
        stopSignal.throwIfAborted();
      }
    }
    await start({ client }, Waiting);
    await until(() => events.length === 1);
    await cluster.advanceUntil(client.close());
    await cluster.advance(5_000);
    expect([events, errors()]).toEqual([['leads'], []]);
  });
});

describe('the NestJS decorator @EveryInstance', () => {
  it('calls the method in each application, and waits for it on shutdown', async () => {
    class Worker {
      @EveryInstance('work')
      async work(signal: AbortSignal): Promise<void> {
        events.push('starts');
        await aborted(signal);
        await sleep(1_000);
        events.push('stops');
        signal.throwIfAborted();
      }
    }
    const apps = [await start({ client }, Worker), await start({ client: other }, Worker)];
    await cluster.advanceUntil(Promise.all(apps.map((app) => app.close())));
    expect([events, errors()]).toEqual([['starts', 'starts', 'stops', 'stops'], []]);
  });

  it('calls the method again with a growing backoff after it throws, but not after it returns', async () => {
    const times: number[] = [];
    class Worker {
      @EveryInstance('work')
      work(): void {
        if (times.push(cluster.now) < 3) throw new Error('broken');
      }
    }
    await start({ client }, Worker);
    await cluster.advance(60_000);
    expect(times.map((time) => Math.round((time - (times[0] ?? 0)) / 1_000))).toEqual([0, 1, 3]);
    expect(errors()).toEqual([1, 2].map(() => expect.stringContaining('@EveryInstance Worker.work failed: broken')));
  });
});

describe('a misconfigured NestJS job', () => {
  class Worker {
    @LeaderOnly('leader')
    lead(): void {}
  }
  class Dependent extends Worker {
    @Inject('request') readonly request!: object;
  }
  class Scheduled {
    @SetMetadata('SCHEDULER_TYPE', 1)
    @LeaderOnly('leader')
    lead(): void {}
  }
  const request = { provide: 'request', useFactory: (): object => ({}), scope: Scope.REQUEST };
  const needsSingleton = /@LeaderOnly\("leader"\) on \w+\.lead needs a singleton/;

  it.each([
    ['request-scoped', [{ provide: Worker, useClass: Worker, scope: Scope.REQUEST }], needsSingleton],
    ['transient', [{ provide: Worker, useClass: Worker, scope: Scope.TRANSIENT }], needsSingleton],
    ['dependent on a request', [Dependent, request], needsSingleton],
    ['provided twice', [Worker, { provide: 'again', useClass: Worker }], /is on both Worker.lead and Worker.lead/],
    ['also scheduled by Nest', [Scheduled], /would call it on every instance/],
  ])('fails the startup if it is %s', async (_, providers, message) => {
    await expect(start({ client }, ...providers)).rejects.toThrow(message);
  });

  const descriptor = { value: async (): Promise<void> => undefined };
  it.each([
    [() => LeaderOnly(''), '@LeaderOnly needs a name, not ""'],
    [() => LeaderOnly('a', { ttl: 30 }), 'ttl must be at least 1000 ms'],
    [() => WithLock('a', { ttl: 30 }), 'ttl must be at least 1000 ms'],
    [() => LeaderOnly('a', { timeout: 1 } as never), '@LeaderOnly has no option "timeout"'],
    [() => ClusterCron('* * * * *', undefined as never), '@ClusterCron needs { rule, timezone } or { every }'],
    [() => ClusterCron('a', { timeZone: 'UTC' } as never), '@ClusterCron has no option "timeZone"'],
    [() => ClusterCron('a', EVERY_SECOND)(Worker.prototype, 'lead', descriptor), 'Worker.lead can have only one'],
    [() => LeaderOnly('a')(Worker, 'isStatic', descriptor), 'applies only to instance methods'],
    [() => WithLock('a')(descriptor.value, { kind: 'method' } as never, {}), 'needs experimentalDecorators'],
    [() => WithLock(''), '@WithLock needs a name'],
    [() => WithLock('a', { waitForRelease: 0 as never }), 'waitForRelease must be true or false'],
    [() => LeaderOnly('a', { waitForRelease: false } as never), '@LeaderOnly has no option "waitForRelease"'],
  ])('makes its decorator throw an error that explains the mistake (case %#)', (decorate, message) => {
    expect(decorate).toThrow(message);
  });
});

describe('the NestJS decorator @WithLock', () => {
  it('refuses null for waitForRelease when it is applied, and not at the first call', () => {
    expect(() => WithLock('a', { waitForRelease: null as never })).toThrow('waitForRelease must be true or false');
  });

  @Injectable()
  class Accounts {
    @WithLock((account: string) => `accounts/${account}`)
    async change(account: string, inside?: () => Promise<unknown>): Promise<number> {
      events.push(`enters ${account}`);
      await (inside?.() ?? sleep(100));
      events.push(`leaves ${account}`);
      return currentLock().token;
    }
  }

  it('serializes calls with the same lock name across applications and scopes, but not calls with other names', async () => {
    const one = (await start({ client }, Accounts)).get(Accounts);
    const scoped = await start({ client: other }, { provide: Accounts, useClass: Accounts, scope: Scope.REQUEST });
    const two = await scoped.resolve(Accounts);
    const tokens = await cluster.advanceUntil(
      Promise.all([one.change('a'), one.change('a'), two.change('a'), two.change('b')]),
    );
    expect(events.filter((event) => event.endsWith('a'))).toEqual([1, 2, 3].flatMap(() => ['enters a', 'leaves a']));
    expect(events.indexOf('enters b')).toBeLessThan(events.indexOf('leaves a'));
    expect(new Set(tokens.slice(0, 3)).size).toBe(3);
  });

  it('makes a call wait that arrives while another call of the same instance holds the lock', async () => {
    const accounts = (await start({ client }, Accounts)).get(Accounts);
    const first = accounts.change('a', () => sleep(5_000));
    await until(() => events.length === 1);
    await cluster.advanceUntil(Promise.all([first, accounts.change('a'), accounts.change('a')]));
    expect(events).toEqual([1, 2, 3].flatMap(() => ['enters a', 'leaves a']));
  });

  it('uses the client of the application that created the provider when two applications share a process', async () => {
    const one = (await start({ client }, Accounts)).get(Accounts);
    const two = (await start({ client: other }, Accounts)).get(Accounts);
    await cluster.advanceUntil(other.close());
    await expect(cluster.advanceUntil(two.change('a'))).rejects.toMatchObject({ code: 'CLOSED' });
    expect(await cluster.advanceUntil(one.change('a'))).toBeGreaterThan(0);
  });

  it('rejects a nested call with the same lock name, and releases the lock after that error', async () => {
    const accounts = (await start({ client }, Accounts)).get(Accounts);
    const nested = accounts.change('a', () => accounts.change('a'));
    expect(await errorOf(cluster, nested)).toMatchObject({ code: 'GRANT_OWNED' });
    expect(await other.mutex('accounts/a').tryAcquire()).not.toBeNull();
  });

  it('resolves without a response to its release with waitForRelease: false', async () => {
    class Quick {
      @WithLock('lock', { waitForRelease: false })
      async disconnect(): Promise<number> {
        cluster.isolate(client);
        return cluster.now;
      }
    }
    const quick = (await start({ client }, Quick)).get(Quick);
    expect(await cluster.advanceUntil(quick.disconnect().then((endedAt) => cluster.now - endedAt))).toBe(0);
    cluster.heal();
  });

  it('waits with waitForOwnLocks, although a call has inherited the async context of the holder', async () => {
    const waiting = await cluster.connect('waiting', { waitForOwnLocks: true });
    const accounts = (await start({ client: waiting }, Accounts)).get(Accounts);
    let second = Promise.resolve(0);
    const first = await cluster.advanceUntil(accounts.change('a', async () => void (second = accounts.change('a'))));
    expect(await cluster.advanceUntil(second)).toBeGreaterThan(first);
  });

  it('keeps the name, the length and the metadata of the method, whatever the order of the decorators', async () => {
    class Controller {
      @SetMetadata('above', 1)
      @WithLock('lock')
      @Get('path')
      async route(_argument: string): Promise<void> {}
      @WithLock('lock')
      @ClusterCron('tick', EVERY_SECOND)
      async tick(): Promise<void> {
        events.push(currentLock().state);
      }
    }
    const route = Reflect.get(Controller.prototype, 'route');
    expect([route.name, route.length]).toEqual(['route', 1]);
    expect(['above', 'path'].map((key) => Reflect.getMetadata(key, route))).toEqual([1, 'path']);
    await start({ client }, Controller);
    await until(() => events.length === 1);
    expect(events).toEqual(['held']);
  });

  it('throws a descriptive error on an object that Nest did not create, and for currentLock() outside a lock', async () => {
    await expect(new Accounts().change('a')).rejects.toThrow('@WithLock on Accounts.change has no client');
    expect(currentLock).toThrow('works only while a @WithLock method runs');
  });
});
