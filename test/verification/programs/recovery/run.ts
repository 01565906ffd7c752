/** Runs a plan on a test cluster, and checks that all work resumes. After the start, the operator only adds jobs and reads. */
import type { Client } from '../../../../client/index.ts';
import { WRITE } from '../inputs.ts';
import { STARTS_AT } from '../plan.ts';
import type { Product } from '../product.ts';
import type { Result } from '../run.ts';
import { Fleet, FLEET_RULE, queueOf, SHORT } from './fleet.ts';
import { type Add, LIMIT_ENDS_MS, LONG_JOB_MS, playIncidents } from './incidents.ts';
import { durationOf, placesOf, type Plan } from './plan.ts';

const POLL_MS = 10_000;
/** The time for the reconnects and the backlog. */
const RECOVERY_MS = 60_000;
/** The rule of a canary ends after ten to twelve minutes, and the next run can be a minute later. */
const RULE_ENDS_MS = 13 * 60_000;
const PROBE_MS = 10_000;
/** The documented defaults of `queue.process`. */
const ATTEMPTS = 5;
const GROUP_ATTEMPTS = 100;
const BACKOFF_MS = 1_000;

export async function runPlan(product: Product, plan: Plan): Promise<Result> {
  const { members, seed } = plan;
  const cluster = await product.testCluster({ members, seed, startsAt: STARTS_AT, stallTimeout: Infinity });
  const fleet = new Fleet(product, plan, cluster);
  try {
    await play(fleet, await cluster.connect('operator'));
  } catch (error) {
    fleet.report('exception', String(error));
  }
  const result = { findings: [...fleet.findings], harms: [], timeline: [...cluster.timeline] };
  await cluster.close();
  return { ...result, callbacks: fleet.callbacks };
}

async function play(fleet: Fleet, operator: Client): Promise<void> {
  const { cluster, plan } = fleet;
  const queue = queueOf(operator);
  const add: Add = (id, task, group) => {
    fleet.jobs.set(id, { id, task, group, addedAt: cluster.now, errors: [] });
    queue
      .add(task, { ...WRITE, id, ...inGroup(group) })
      .catch((error: unknown) => fleet.report('exception', String(error)));
  };
  for (const [index, { every, group }] of plan.schedules.entries())
    await cluster.advanceUntil(queue.schedule(`s${index}`, { every }, SHORT, inGroup(group)));
  for (let slot = 0; slot < plan.processes; slot += 1) fleet.start(`p${slot}`);
  await playIncidents(fleet, add);
  const calmAt = cluster.now;
  cluster.note('the incidents have ended');
  const deadline = calmAt + recoveryMs(plan);
  let stuck: Map<string, string>;
  do {
    await cluster.advance(POLL_MS);
    stuck = await cluster.advanceUntil(findStuckWork(fleet, operator, calmAt));
  } while (stuck.size > 0 && cluster.now < deadline);
  for (const [check, detail] of stuck) fleet.report(check, detail);
  await checkPlaces(fleet, add);
}

function inGroup(group: string | undefined): { readonly group?: string } {
  return group === undefined ? {} : { group };
}

function recoveryMs(plan: Plan): number {
  let ms = RECOVERY_MS;
  for (const incident of plan.incidents) {
    // A backoff that doubles can be as long as all earlier ones together.
    if (incident.kind === 'dependency') ms += durationOf(plan, incident);
    else if (incident.kind === 'deploy') ms += 2 * LONG_JOB_MS;
    else if (incident.kind === 'canary') ms += incident.rule === undefined ? LIMIT_ENDS_MS : RULE_ENDS_MS;
  }
  return ms;
}

/** Returns the detail for each check of the recovery that does not pass yet. */
async function findStuckWork(fleet: Fleet, operator: Client, calmAt: number): Promise<Map<string, string>> {
  const stuck = new Map<string, string>();
  const deadLetters = await checkDeadLetters(fleet, operator);
  const jobs = [...fleet.jobs.values()];
  for (const { id, addedAt, finishedAt } of jobs)
    if (addedAt !== undefined && finishedAt === undefined && !deadLetters.has(id)) stuck.set('job-stuck', id);
  for (const index of fleet.plan.schedules.keys())
    if (!jobs.some(({ id, finishedAt = 0 }) => id.startsWith(`schedule:s${index}:`) && finishedAt > calmAt))
      stuck.set('schedule-stuck', `s${index}`);
  const [cron] = await operator.schedules.list();
  const hasRun = fleet.cronRuns.some((dueAt) => dueAt.getTime() - STARTS_AT.getTime() > calmAt);
  if (cron?.rule !== FLEET_RULE || !hasRun) stuck.set('cron-stuck', `with the rule ${cron?.rule}`);
  return stuck;
}

/** Checks that each dead letter has used all its attempts and backoffs, and returns their IDs. */
async function checkDeadLetters(fleet: Fleet, operator: Client): Promise<Set<string>> {
  const ids = new Set<string>();
  for await (const { id, error } of queueOf(operator).deadLetters()) {
    ids.add(id);
    const { group, errors = [] } = fleet.jobs.get(id) ?? {};
    const attempts = fleet.plan.options.attempts ?? (group === undefined ? ATTEMPTS : GROUP_ATTEMPTS);
    const failedMs = (errors.at(-1) ?? 0) - (errors[0] ?? 0);
    if (errors.length < attempts) fleet.report('healthy-job-dead', `${id} after ${errors.length} errors: ${error}`);
    else if (failedMs < BACKOFF_MS * (2 ** (attempts - 1) - 1))
      fleet.report('backoff-skipped', `${id} has used its attempts in ${failedMs} ms`);
  }
  return ids;
}

/** Checks that the fleet runs as many jobs at a time as its own options allow. */
async function checkPlaces(fleet: Fleet, add: Add): Promise<void> {
  const { cluster, plan } = fleet;
  const places = placesOf(plan);
  await cluster.advance(Math.max(0, fleet.mayWaitUntil - cluster.now));
  for (let job = 0; job <= places; job += 1) add(`probe-${job}`, { kind: 'probe', ms: PROBE_MS });
  await cluster.advance(PROBE_MS / 2);
  if (fleet.attempts.size < places) fleet.report('places-stay-closed', `${fleet.attempts.size} of ${places} jobs run`);
}
