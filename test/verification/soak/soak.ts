/** Runs the shop from the packed package against three members, restarts members and workers, and samples all of them. */
import { copyFile, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, connect } from '../../../client/index.ts';
import { type Cluster, withCluster } from '../../harness/cluster.ts';
import { pack, unpackPackage } from '../../harness/package.ts';
import { MetricHistory } from './alerts.ts';
import { type Counts, Member, type MemberSample, sumCounts, Worker, type WorkerSample } from './processes.ts';

const SAMPLE_MS = 2_000;
/** A run fails after this long without an order. Otherwise a run that counts orders would never end. */
const STALLED_SECONDS_MAX = 300;
const REFERENCE_RECORDS = 20_000;
const PASSWORD = 'password of the soak test';

export interface SoakOptions {
  readonly heapMib: number;
  /** The expiring keys of each order. More of them fill the heap with history sooner. */
  readonly items: number;
  /** How many orders each worker has in progress. */
  readonly checkouts: number;
  /** The least time between the starts of two orders of one checkout. */
  readonly orderMsMin: number;
  /** How often a member and a worker are restarted, at even steps of the progress. */
  readonly restarts: number;
  /** Returns how far the run is. It ends at 1. */
  readonly progress: (sample: Omit<Sample, 'progress'>) => number;
  readonly onSample?: (sample: Sample) => void;
}

export interface Sample {
  readonly seconds: number;
  readonly progress: number;
  /** The first member and the first worker are never restarted, so that their leaks show. */
  readonly members: readonly MemberSample[];
  readonly workers: readonly WorkerSample[];
  readonly counts: Counts;
  readonly failures: Counts;
  /** The revisions written so far, divided by the most that the history has held. */
  readonly historyMultiple: number;
  /** The CPU time of a fixed computation, which shows how fast the machine was at this moment. */
  readonly referenceMs: number;
}

export interface SoakResult {
  readonly samples: readonly Sample[];
  readonly restarts: readonly { readonly progress: number; readonly ms: number }[];
  readonly metrics: MetricHistory;
  /** The log lines of the members that report an alarm. */
  readonly alarms: readonly string[];
}

export async function soak(options: SoakOptions): Promise<SoakResult> {
  const project = await mkdtemp(join(tmpdir(), 'quorate-soak-'));
  try {
    await unpackPackage(await pack(project), project);
    const script = join(project, 'shop.mjs');
    await copyFile(join(import.meta.dirname, 'shop.mjs'), script);
    const main = join(project, 'node_modules/quorate/dist/server/quorate.cjs');
    const nodeArgs = [`--max-old-space-size=${options.heapMib}`];
    return await withCluster({ program: 'quorate', main, nodeArgs }, (cluster) => runShop(cluster, script, options));
  } finally {
    await rm(project, { recursive: true, force: true });
  }
}

async function runShop(cluster: Cluster, script: string, options: SoakOptions): Promise<SoakResult> {
  const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
  await enableAuthentication(endpoints);
  const root = await connect(endpoints, { auth: { user: 'root', password: PASSWORD }, timeout: 60_000 });
  const env = {
    QUORATE_ENDPOINTS: endpoints.join(),
    QUORATE_USER: `shop:${PASSWORD}`,
    SHOP_ITEMS: `${options.items}`,
    SHOP_CHECKOUTS: `${options.checkouts}`,
    SHOP_ORDER_MS_MIN: `${options.orderMsMin}`,
  };
  const workers = [new Worker(script, env), new Worker(script, env)];
  try {
    await Promise.all(workers.map((worker) => worker.start()));
    const members = cluster.members.map((member) => new Member(member));
    const run = await observe(root, members, workers, options);
    const lines = cluster.members.flatMap((member) => member.logTail(Infinity).split('\n'));
    return { ...run, alarms: lines.filter((line) => line.includes('alarm raised')) };
  } finally {
    await Promise.all([root.close(), ...workers.map((worker) => worker.stop('SIGKILL'))]);
  }
}

async function enableAuthentication(endpoints: readonly string[]): Promise<void> {
  const client = await connect(endpoints, { timeout: 60_000 });
  const { users, roles, auth } = client.admin;
  for (const name of ['root', 'shop']) {
    await roles.add(name);
    await users.add(name, PASSWORD);
    await users.grantRole(name, name);
  }
  await roles.grantPermission('shop', 'readwrite', { prefix: 'shop/' });
  await auth.enable();
  await client.close();
}

async function observe(root: Client, members: readonly Member[], workers: readonly Worker[], options: SoakOptions) {
  const samples: Sample[] = [];
  const restarts: SoakResult['restarts'][number][] = [];
  const startedAt = performance.now();
  const metrics = new MetricHistory();
  let heldMax = 1;
  for (let progress = 0; progress < 1;) {
    await delay(SAMPLE_MS);
    const ofWorkers = await Promise.all(workers.map((worker) => worker.sample()));
    const ofMembers = await Promise.all(members.map((member) => member.sample()));
    const { compactRevision } = await root.admin.diagnosis.inspect();
    const { revision } = await root.kv.put('soak', '');
    heldMax = Math.max(heldMax, revision - compactRevision);
    const sample = {
      seconds: (performance.now() - startedAt) / 1_000,
      members: ofMembers,
      workers: ofWorkers,
      counts: sumCounts(ofWorkers.map(({ counts }) => counts)),
      failures: sumCounts(ofWorkers.map(({ failures }) => failures)),
      historyMultiple: revision / heldMax,
      referenceMs: measureReference(),
    };
    if (sample.seconds >= 60 * metrics.minutes) metrics.add(await Promise.all(members.map((one) => one.metrics())));
    progress = options.progress(sample);
    samples.push({ ...sample, progress });
    options.onSample?.({ ...sample, progress });
    checkNotStalled(samples);
    const turn = restarts.length;
    // The first use of a queue raises the feature level, which needs all members.
    if (turn >= options.restarts || progress < (turn + 0.5) / options.restarts || !sample.counts['jobs']) continue;
    restarts.push({ progress, ms: await restartMember(root, members, turn) });
    // The work of a killed worker waits for its leases to expire, so most restarts of the worker are graceful.
    await workers.at(-1)?.restart(turn % 6 === 0 ? 'SIGKILL' : 'SIGTERM');
  }
  return { samples, restarts, metrics };
}

function checkNotStalled(samples: readonly Sample[]): void {
  const last = samples.at(-1);
  const earlier = last && samples.findLast(({ seconds }) => seconds < last.seconds - STALLED_SECONDS_MAX);
  if (earlier !== undefined && earlier.counts['orders'] === last?.counts['orders'])
    throw new Error(`no order has completed for ${STALLED_SECONDS_MAX} s. Errors: ${JSON.stringify(last?.failures)}`);
}

function measureReference(): number {
  const before = process.cpuUsage();
  const records = new Map<string, unknown>();
  for (let number = 0; number < REFERENCE_RECORDS; number += 1)
    records.set(`key/${number % 1_000}`, JSON.parse(Buffer.from(JSON.stringify({ number })).toString()));
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}

/** Of every six turns, one kills the leader and one stops it. Returns the restart time in milliseconds. */
async function restartMember(root: Client, members: readonly Member[], turn: number): Promise<number> {
  const member = members[1 + (turn % 2)];
  const id = (await root.admin.members.list()).find(({ name }) => name === member?.name)?.id;
  if (member === undefined || id === undefined) throw new Error('a member is missing');
  if (turn % 3 === 0) await root.admin.members.moveLeader(id);
  return member.restart(turn % 6 < 3 ? 'SIGKILL' : 'SIGTERM');
}
