/** Runs the programs on clients with deliberate bugs, which the checks must report. */
import { expect, it } from 'vitest';
import { type Job, RetryAfterError } from '../../../../client/index.ts';
import { type Bug, patch, productWith } from '../bugs.ts';
import type { Task } from './fleet.ts';
import type { Canary, DependencyDown, Deploy, Plan } from './plan.ts';
import { runPlan } from './run.ts';

type Handler = (job: Job<Task>) => Promise<void>;
type Process = (handler: Handler, options: object) => Promise<void>;

const DEPLOY: Deploy = { kind: 'deploy', at: 0, rounds: 3, longJobs: 1, closeTimeout: 0, ignoresSignal: false };
const CANARY: Canary = { kind: 'canary', at: 2_000, ms: 1_000, isKilled: false };
const DEPENDENCY: DependencyDown = { kind: 'dependency', at: 0, ms: 25_000 };
const PLAN: Plan = { seed: 1, members: 1, processes: 2, options: { concurrency: 2 }, schedules: [], incidents: [] };

/** Returns a bug that wraps `queue.process`. */
function inProcess(wrap: (process: Process, ...args: Parameters<Bug>) => Process): Bug {
  return (client, instance) =>
    patch<(name: string) => object>(
      client,
      'queue',
      (queue) => (name) => patch<Process>(queue(name), 'process', (process) => wrap(process, client, instance)),
    );
}

const overrides = (changes: object): Bug =>
  inProcess((process) => (handler, options) => process(handler, { ...options, ...changes }));
const around = (wrap: (job: Job<Task>, handler: Handler, ...args: Parameters<Bug>) => Promise<void>): Bug =>
  inProcess(
    (process, client, instance) => (handler, options) =>
      process((job) => wrap(job, handler, client, instance), options),
  );
/** The canary never leaves, so its settings stay after the rollback. */
const keepsCanary: Bug = (client) => patch(client, 'close', () => () => new Promise(() => undefined));

const BUGS: readonly [check: string, description: string, bug: Bug, plan: Partial<Plan>][] = [
  [
    'healthy-job-dead',
    'gives up a job that deploys have restarted',
    around((job, handler) => (job.attempt > 2 ? Promise.reject(new RetryAfterError(Infinity)) : handler(job))),
    { incidents: [DEPLOY] },
  ],
  [
    'healthy-job-dead',
    'gives the job of a group five attempts',
    overrides({ attempts: 5 }),
    { incidents: [DEPENDENCY] },
  ],
  ['backoff-skipped', 'retries at once', overrides({ backoff: 0 }), { incidents: [{ ...DEPENDENCY, ms: 1_000 }] }],
  ['job-stuck', 'retries after an hour', overrides({ backoff: 3_600_000 }), { incidents: [DEPENDENCY] }],
  [
    'overtakes-in-group',
    'acknowledges a failed job',
    around((job, handler) => handler(job).catch(() => undefined)),
    { incidents: [DEPENDENCY] },
  ],
  [
    'schedule-stuck',
    'stops a schedule that has failed',
    around((job, handler, client) =>
      handler(job).catch(async (error: unknown) => {
        await client.queue('work').unschedule('s0');
        throw error;
      }),
    ),
    { incidents: [DEPENDENCY], schedules: [{ every: 10_000 }] },
  ],
  [
    'queue-stalls',
    'runs one job at a time',
    overrides({ globalConcurrency: 1 }),
    { incidents: [{ ...DEPLOY, rounds: 1 }] },
  ],
  [
    'exceeds-limit',
    'ignores the limit',
    overrides({ globalConcurrency: undefined }),
    { options: { globalConcurrency: 1 } },
  ],
  [
    'places-stay-closed',
    'keeps the limit of a canary',
    keepsCanary,
    { incidents: [{ ...CANARY, globalConcurrency: 1 }] },
  ],
  ['cron-stuck', 'keeps the rule of a canary', keepsCanary, { incidents: [{ ...CANARY, rule: '0 0 1 1 *' }] }],
  ['service-ends', 'rejects', inProcess(() => () => Promise.reject(new Error('bug'))), {}],
];

it.each(BUGS)('the programs report %s for a client that %s', async (check, _, bug, plan) => {
  const { findings } = await runPlan(productWith(bug), { ...PLAN, ...plan });
  expect(findings.map((finding) => finding.check)).toContain(check);
});
