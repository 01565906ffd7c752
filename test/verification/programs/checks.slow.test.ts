/** Runs programs on clients with deliberate bugs, which the generator must report. */
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { type Client, QuorateError, workSet } from '../../../client/index.ts';
import { forgetUse } from '../../../client/lib/signal-use.ts';
import { testCluster, type TestProcess } from '../../../testing/index.ts';
import { compare } from './baseline.ts';
import { type Bug, patch, productWith } from './bugs.ts';
import { drawPlan } from './draw.ts';
import { ABORT, BLOCK, CLOSE, correct, planOf, STALLS } from './fixture.ts';
import { CLOSERS, type Fault, LONG_GRACE_MS, type Options, type Plan } from './plan.ts';
import type { Product } from './product.ts';
import { type Result, runPlan } from './run.ts';
import { shrink } from './shrink.ts';

type Callback = (argument: unknown) => Promise<unknown>;
type Run = (callback: Callback, options: Options) => Promise<unknown>;

/** Returns a bug that wraps `mutex.run`, `queue.process`, `cron` and `once`. */
function inRecipes(wrap: (run: Run, process: TestProcess) => Run): Bug {
  return (client, process) => {
    for (const [factory, method] of [
      ['mutex', 'run'],
      ['queue', 'process'],
    ] as const)
      patch<(...args: unknown[]) => object>(
        client,
        factory,
        (create) =>
          (...args) =>
            patch<Run>(create(...args), method, (run) => wrap(run, process)),
      );
    patch<(name: string, options: Options, callback: Callback) => Promise<unknown>>(
      client,
      'cron',
      (cron) => (name, options, callback) => wrap((job, spec) => cron(name, spec, job), process)(callback, options),
    );
    patch<(key: string, ...args: Parameters<Run>) => Promise<unknown>>(
      client,
      'once',
      (once) =>
        (key, ...args) =>
          wrap(once.bind(client, key), process)(...args),
    );
  };
}

const overrides = (changes: Record<string, unknown>): Bug =>
  inRecipes((run) => (callback, options) => run(callback, { ...options, ...changes }));
const around = (wrap: (call: () => Promise<unknown>) => Promise<unknown>): Bug =>
  inRecipes((run) => (callback, options) => run((argument) => wrap(() => callback(argument)), options));
const swallowsErrors = around((call) => call().catch(() => 0));
const runsTwice = around((call) => call().then(call));
const failsAfterWork = around((call) => call().then(() => Promise.reject(new Error('bug'))));
const replacesErrors = around((call) => call().catch(() => Promise.reject(new Error('bug'))));
const locksPrivately: Bug = (client, { name }) => patch<Client['mutex']>(client, 'mutex', (mutex) => () => mutex(name));
const givesUp = inRecipes(
  (run, { sleep }) =>
    (...args) =>
      Promise.race([run(...args), sleep(3_000).then(() => Promise.reject(new Error('bug')))]),
);
const closesLate: Bug = (client, { sleep }) =>
  patch<Client['close']>(client, 'close', (close) => (options) => close(options).then(() => sleep(6_500)));
const leaksTimerInFirstProcess: Bug = ({ clock }, { name, sleep }) =>
  name === 'p0.0' && sleep(1).then(() => clock.setTimer(() => undefined, 600_000));
const neverDisconnects: Bug = ({ lease }) => patch(lease, 'revokeAll', () => () => new Promise(() => undefined));
/**
 * Replaces a signal for each callback of `lead` and of the recipes of `inRecipes`. `create` gets the real `stopSignal`.
 * A callback reads its signals at its start. The client reads them later, and gets the real ones.
 */
function replaces(name: 'signal' | 'stopSignal', create: (own: AbortSignal) => AbortSignal): Bug {
  const wrap =
    (run: Run): Run =>
    (callback, options) =>
      run((argument) => {
        const handle = Object(argument);
        const real = Object.getOwnPropertyDescriptor(handle, name);
        const result = callback(
          Object.defineProperty(handle, name, { value: create(handle.stopSignal), configurable: true }),
        );
        if (real === undefined) Reflect.deleteProperty(handle, name);
        else Object.defineProperty(handle, name, real);
        return result;
      }, options);
  return (client, process) => {
    inRecipes(wrap)(client, process);
    patch<(name: string) => object>(client, 'election', (election) => (key) => patch<Run>(election(key), 'lead', wrap));
  };
}
/** Returns a signal that aborts after `own`, and whose reads the client cannot observe. */
function following(own: AbortSignal, reason?: unknown): AbortSignal {
  const controller = new AbortController();
  own.addEventListener('abort', () => controller.abort(reason));
  forgetUse(own);
  return controller.signal;
}
const neverAborts = (signal: 'signal' | 'stopSignal'): Bug => replaces(signal, () => new AbortController().signal);
const { signal: sharedSignal } = new AbortController();
const missesSeenStop = replaces('stopSignal', following);
const reportsEndAsLoss = replaces('signal', (own) => following(own, new QuorateError('GRANT_LOST')));
const closesAfter5s: Bug = (client) =>
  patch<Client['close']>(client, 'close', (close) => (options) => close({ timeout: 5_000, ...options }));
const resolvesAfterLoss = inRecipes(
  (run) =>
    (...args) =>
      run(...args).catch(() => undefined),
);
/** Treats a leader's callback as ended when its term is lost. */
const forgetsOldLeader: Bug = (client) =>
  patch<Client['election']>(client, 'election', (create) => (...args) => {
    const election = create(...args);
    patch<Run>(
      election,
      'lead',
      (lead) => (callback, options) =>
        lead((term) => Promise.race([callback(term), once(Object(term).signal, 'abort')]), options),
    );
    return election;
  });

const OUTAGE: Fault = { kind: 'down', at: 3_000, ms: 15_000, target: 0 };

const checksOf = ({ findings }: Result): string[] => findings.map(({ check }) => check.replace(/:.*/, ''));

describe('the checks', () => {
  it.each<[string[], Bug, Plan]>([
    [['two-holders', 'signal-late', 'success-after-loss'], locksPrivately, planOf('mutex')],
    [['job-vanishes'], swallowsErrors, planOf('queue', { end: 'throw' })],
    [['false-success'], swallowsErrors, planOf('cron', { end: 'throw' })],
    [['wrong-result'], swallowsErrors, planOf('once', { end: 'throw' })],
    [['finished-work-repeats', 'too-many-runs'], runsTwice, planOf('cron')],
    [['starts-unheld'], runsTwice, planOf('mutex', { end: 'commit' })],
    [['beside-itself'], around((call) => Promise.all([call(), call()])), planOf('queue')],
    [['healthy-job-dead'], failsAfterWork, planOf('queue', {}, { attempts: 1 })],
    [['healthy-job-dead'], replacesErrors, planOf('queue', {}, { attempts: 1 }, BLOCK)],
    [['finished-run-unrecorded'], failsAfterWork, planOf('cron')],
    [['unexpected-error', 'result-lost-in-grace'], failsAfterWork, planOf('mutex', {}, { outageGrace: LONG_GRACE_MS })],
    [['service-ends'], givesUp, planOf('queue')],
    [['waiter-fails'], givesUp, planOf('mutex')],
    [
      ['lost-in-grace'],
      overrides({ outageGrace: undefined }),
      planOf('mutex', { end: 'hang' }, { outageGrace: LONG_GRACE_MS }, OUTAGE),
    ],
    [['timeout-ignored'], overrides({ timeout: undefined }), planOf('mutex', {}, { timeout: 2_000 })],
    [['starts-after-stop', 'pending-after-stop'], overrides({ signal: undefined }), planOf('queue', {}, {}, ABORT)],
    [['resolves-unstopped'], inRecipes(() => async () => undefined), planOf('queue')],
    [['no-progress', 'pending-after-close'], inRecipes(() => () => new Promise(() => undefined)), planOf('mutex')],
    [['close-overruns'], closesLate, planOf('mutex')],
    [
      ['leftover-lease', 'stays-open'],
      (client) => patch(client, 'close', () => async () => undefined),
      planOf('registry'),
    ],
    [
      ['timer-after-close'],
      ({ clock }, { sleep }) => sleep(1).then(() => clock.setTimer(() => undefined, 600_000)),
      planOf('mutex'),
    ],
    [['timer-after-close'], leaksTimerInFirstProcess, planOf('queue', { close: 'awaited' }, {}, OUTAGE)],
    [['stays-open'], neverDisconnects, planOf('mutex')],
    [['loop-beside-successor'], neverAborts('signal'), planOf('queue', { end: 'throw', loop: 'signal' })],
    [
      ['loop-beside-successor'],
      neverAborts('stopSignal'),
      planOf('mutex', { end: 'hang', loop: 'stopSignal' }, STALLS),
    ],
    [
      ['signals-outlive-run', 'retry-reuses-signals'],
      replaces('signal', () => sharedSignal),
      planOf('queue', { ms: 0, end: 'throw' }),
    ],
    [
      ['signals-outlive-run', 'loop-beside-successor'],
      neverAborts('signal'),
      planOf('lead', { end: 'commit', loop: 'signal' }),
    ],
    [['ended-term-is-lost'], reportsEndAsLoss, planOf('lead', { end: 'commit' })],
    [['release-aborts'], replaces('stopSignal', () => AbortSignal.abort()), planOf('mutex')],
    [['job-vanishes'], missesSeenStop, planOf('queue', { quits: 'poll' }, {}, ABORT)],
    [['false-success'], missesSeenStop, { ...planOf('cron', { quits: 'poll' }, {}, CLOSE), processes: 1 }],
    [['wrong-result'], missesSeenStop, { ...planOf('once', { quits: 'poll' }, {}, CLOSE), processes: 1 }],
    [
      ['close-cuts-stop-timeout'],
      closesAfter5s,
      planOf('queue', { ms: 24_000 }, { stopTimeout: 15_000 }, { ...CLOSE, ms: 15_000 }),
    ],
    [['failure-uses-no-attempt'], overrides({ attempts: 3 }), planOf('queue', { nest: 'steal' }, { attempts: 1 })],
    [
      ['failure-uses-no-attempt'],
      overrides({ attempts: 3 }),
      planOf('queue', { end: 'hang' }, { ...STALLS, attempts: 1 }),
    ],
    [
      ['stall-ignored', 'no-takeover'],
      overrides({ progressTimeout: undefined }),
      planOf('queue', { end: 'hang' }, STALLS),
    ],
    [['stall-ignored'], neverAborts('stopSignal'), planOf('mutex', { end: 'hang' }, STALLS)],
    [
      ['stall-despite-progress'],
      overrides({ progressTimeout: 1_500 }),
      planOf('mutex', { ms: 12_000, reports: true }, STALLS),
    ],
    [
      ['stall-in-grace'],
      overrides({ outageGrace: undefined }),
      planOf('mutex', { end: 'hang' }, { progressTimeout: 7_000, outageGrace: LONG_GRACE_MS }, OUTAGE),
    ],
    [['success-after-loss'], resolvesAfterLoss, { ...planOf('mutex', {}, STALLS), processes: 1 }],
    [['stalled-process-returns'], forgetsOldLeader, planOf('lead', { end: 'hang' }, STALLS)],
  ])('report %j only for a faulty client', async (checks, bug, plan) => {
    expect(checksOf(await runPlan(correct, plan))).toEqual([]);
    expect(checksOf(await runPlan(productWith(bug), plan))).toEqual(expect.arrayContaining(checks));
  });
});

describe('the checks of groups and limits', () => {
  const inGroups = (plan: Plan): Plan => ({ ...plan, services: plan.services.map((one) => ({ ...one, groups: 2 })) });
  const dropsGroups: Product = {
    ...correct,
    async testCluster(options) {
      const cluster = await testCluster(options);
      patch<typeof cluster.connect>(cluster, 'connect', (connect) => async (name) => {
        const client = await connect(name);
        patch<(...args: unknown[]) => object>(client, 'queue', (create) => (...args) => {
          type Add = (job: unknown, options: object) => unknown;
          return patch<Add>(create(...args), 'add', (add) => (job, given) => add(job, { ...given, group: undefined }));
        });
        return client;
      });
      return cluster;
    },
  };

  it.each<[string[], string, Product, Plan]>([
    [['overtakes-in-group'], 'jobs run side by side', dropsGroups, inGroups(planOf('queue', {}, { concurrency: 3 }))],
    [
      ['overtakes-in-group', 'group-tokens-fall'],
      'a retry loses its place',
      dropsGroups,
      inGroups(planOf('queue', { ms: 0, end: 'throw' }, { attempts: 3 })),
    ],
    [
      ['overtakes-in-group'],
      'a dead letter does not block',
      productWith(overrides({ skipDeadLetters: true })),
      inGroups(planOf('queue', { end: 'throw' }, { attempts: 1 })),
    ],
    [
      ['no-progress'],
      'a dead letter is not skipped',
      productWith(overrides({ skipDeadLetters: false })),
      inGroups(planOf('queue', { end: 'throw' }, { attempts: 1, skipDeadLetters: true })),
    ],
    [
      ['exceeds-limit'],
      'the limit is one too high',
      productWith(overrides({ globalConcurrency: 3 })),
      planOf('queue', {}, { concurrency: 3, globalConcurrency: 2 }),
    ],
  ])('report %j only if %s', async (checks, _, faulty, plan) => {
    expect(checksOf(await runPlan(correct, plan))).toEqual([]);
    expect(checksOf(await runPlan(faulty, plan))).toEqual(expect.arrayContaining(checks));
  });
});

describe('the checks of schedules', () => {
  const base = planOf('queue', { ms: 0 }, {}, { kind: 'trigger', at: 8_000, ms: 0, target: 1 });
  const services = base.services.map((one) => ({ ...one, hasSchedules: true as const }));
  const plan: Plan = { ...base, processes: 1, services };
  const adds = (client: Client, ...seconds: readonly string[]): Promise<unknown> => {
    const queue = client.queue('s0');
    return Promise.all(seconds.map((at) => queue.add(0, { id: `schedule:tenant0:2030-01-01T00:00:${at}.000Z` })));
  };

  it('report nothing for a correct client', async () => {
    expect(checksOf(await runPlan(correct, plan))).toEqual([]);
  });

  it.each<[string, (client: Client) => Promise<unknown>]>([
    ['due-time-repeats', (client) => adds(client, '10')],
    ['job-before-due-time', (client) => adds(client, '59')],
    ['two-unfinished-jobs', (client) => adds(client, '01', '02')],
    ['no-progress', (client) => client.queue('s0').schedule('tenant1', { every: 3_600_000 }, 0)],
  ])('report %s for a faulty client', async (check, act) => {
    const faulty = productWith((client, { sleep }) => sleep(12_000).then(() => act(client)));
    expect(checksOf(await runPlan(faulty, plan))).toContain(check);
  });
});

describe('the checks of a work set', () => {
  const edit = (kind: Fault['kind']): Fault => ({ kind, at: 1_000, ms: 0, target: 0 });
  const anything = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } };
  const codec = { encode: () => Buffer.alloc(0), decode: () => 0 };

  it.each<[string, object, Fault]>([
    ['starts-invalid', { value: anything }, edit('invalidateKey')],
    ['beside-itself', { stopTimeout: 0 }, edit('putKey')],
    ['no-progress', { codec }, edit('putKey')],
    ['no-progress', { maxKeys: 3 }, { ...edit('putKey'), target: 4 }],
  ])('report %s only for a set with %j', async (check, changes, fault) => {
    const plan = planOf('workSet', {}, {}, fault);
    const faulty: Product = {
      ...correct,
      workSet: (client, name, options) => workSet(client, name, { ...options, ...changes }),
    };
    expect(checksOf(await runPlan(correct, plan))).toEqual([]);
    expect(checksOf(await runPlan(faulty, plan))).toContain(check);
  });
});

describe('a comparison with a baseline', () => {
  it.each<[string, Bug, Plan]>([
    ['job-vanishes', swallowsErrors, planOf('queue', { end: 'throw' })],
    ['worse-rejection', overrides({ timeout: 1_000 }), planOf('mutex', {}, { timeout: 15_000 })],
    ['worse-dead-letters', failsAfterWork, planOf('queue', {}, { attempts: 1 })],
    ['worse-repeated-work', runsTwice, planOf('queue')],
    ['worse-lost-runs', overrides({ rule: '17 * * * * *' }), planOf('cron', {}, {}, ABORT)],
    [
      'worse-takeover-ms',
      overrides({ ttl: 30_000 }),
      { ...planOf('mutex', {}, {}, { ...ABORT, kind: 'kill' }), processes: 1 },
    ],
  ])('reports %s unless the baseline has the bug too', async (check, bug, plan) => {
    expect(checksOf(await compare(productWith(bug), correct, plan))).toContain(check);
    expect(checksOf(await compare(productWith(bug), productWith(bug), plan))).toEqual([]);
  });

  it('prefers repeated work to lost work, and not the reverse', async () => {
    const [repeats, loses] = [productWith(runsTwice), productWith(failsAfterWork)];
    const plan = planOf('queue', {}, { attempts: 1 });
    expect(checksOf(await compare(repeats, loses, plan))).not.toContain('worse-repeated-work');
    expect(checksOf(await compare(loses, repeats, plan))).toContain('worse-dead-letters');
  });

  it('allows only one repetition for each job that the baseline loses', async () => {
    const runsThreeTimes = productWith(around((call) => call().then(call).then(call)));
    const result = await compare(runsThreeTimes, productWith(failsAfterWork), planOf('queue', {}, { attempts: 1 }));
    expect(checksOf(result)).toContain('worse-repeated-work');
  });
});

describe('a plan', () => {
  it('replays from its JSON with the same timeline', async () => {
    const replayed = await runPlan(correct, JSON.parse(JSON.stringify(drawPlan(2))));
    expect(replayed.timeline).toEqual((await runPlan(correct, drawPlan(2))).timeline);
  });

  it('shrinks to the parts that a finding needs', async () => {
    const plan = planOf('queue', { end: 'throw', nest: 'once' }, { ttl: 5_000 }, ABORT);
    const small = await shrink(plan, { check: 'job-vanishes', service: 's0', detail: '' }, (one) =>
      runPlan(productWith(swallowsErrors), one),
    );
    expect(small).toEqual({ ...planOf('queue', { end: 'throw' }), processes: 1 });
  });

  it.each(CLOSERS)('closes the client and starts a successor: %s', async (close) => {
    const { timeline } = await runPlan(correct, planOf('mutex', { ms: 16_000, close }, {}, OUTAGE));
    expect(timeline.join('\n')).toMatch(/p(\d)\.0 closes[^]*p\1\.1 closes/);
  });

  it.each([false, true])('hides an awaited close from the client only if untraced: %s', async (untraced) => {
    const { timeline } = await runPlan(correct, planOf('queue', { close: 'awaited', untraced }));
    expect(/close resolves[^]*the faults have ended/.test(timeline.join('\n'))).toBe(!untraced);
  });
});
