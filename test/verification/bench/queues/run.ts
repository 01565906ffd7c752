/** The `queue` benchmark: Quorate's queue beside job queues on Redis and PostgreSQL. All servers sync each write. */
import { startDatabase } from '../../../client/integrations/fence/databases.ts';
import { type Spread, spreadOf } from '../../../integration/e2e/figures.ts';
import type { Schedule } from '../compare.ts';
import { startCluster, startRedis } from '../lineup.ts';
import { CALLERS, spreadText, verdictLine } from '../recipes.ts';
import { aligned } from '../report.ts';
import { Clients, CONSUMERS, type Measured, type Server } from './clients.ts';
import { CONCURRENCY, type Peer, PEERS } from './driver.ts';
import { installPeers, PEER_PACKAGES } from './peer-packages.ts';

/** Quorate on one member and on three. */
const CLUSTERS = ['quorate-1', 'quorate-3'] as const;
type System = (typeof CLUSTERS)[number] | Peer;
export const QUEUE_SYSTEMS: readonly System[] = [...CLUSTERS, ...PEERS];
export const QUEUE_PARTS = ['drain', 'add', 'latency', 'schedules'] as const;

const PEER_GROUPS = 300;
const PEER_RATIOS_MIN = { 'quorate-1': 1.5, 'quorate-3': 0.7 } as const;
const GROUPED_RATIO_MIN = 0.8;
/** The JIT compiler of a server or client in Node.js needs this many measurements to reach a steady rate. */
const WARM_UPS_MIN = 3;
const DUE_SECONDS_MAX = 10;
const LONE_JOBS = 200;
const POSTGRES_ARGS = ['fsync=on', 'synchronous_commit=on', 'max_connections=200', 'jit=off'].flatMap((setting) => [
  '-c',
  setting,
]);

export interface Settings extends Schedule {
  readonly systems: readonly System[];
  readonly parts: readonly (typeof QUEUE_PARTS)[number][];
  /** The size of each backlog. */
  readonly jobs: number;
  /** The number of schedules that are due in the same second. */
  readonly schedules: number;
  /** The numbers of groups in Quorate's rows. 0 is a queue without groups. */
  readonly groupCounts: readonly number[];
  /** Node.js flags for Quorate's members and clients. */
  readonly nodeArgs: readonly string[];
}

export interface Row {
  readonly system: System;
  readonly groups: number;
  readonly clients: Clients;
}

interface Result extends Row {
  readonly rounds: Measured[];
}

/** Steps that end the started processes, in the order of their start. */
export type Cleanups = (() => Promise<void> | void)[];

export async function runQueues(settings: Settings): Promise<void> {
  console.log(`Node.js ${process.versions.node}`);
  if (settings.systems.some(isPeer)) {
    await installPeers();
    console.log(PEER_PACKAGES.join(', '));
  }
  await withCleanups(async (cleanups) => {
    const rows = [];
    for (const system of settings.systems) rows.push(...(await startRows(system, settings, cleanups)));
    if (settings.parts.includes('drain')) console.log(`\n${await drainReport(rows, settings)}`);
    if (settings.parts.includes('latency')) console.log(`\n${await latencyReport(rows)}`);
    if (settings.parts.includes('schedules')) console.log(`\n${await schedulesReport(rows, settings)}`);
    // This part is last, because its jobs stay in the queues.
    if (settings.parts.includes('add')) console.log(`\n${await addReport(rows, settings)}`);
  });
}

export async function withCleanups<T>(use: (cleanups: Cleanups) => Promise<T>): Promise<T> {
  const cleanups: Cleanups = [];
  try {
    return await use(cleanups);
  } finally {
    for (const cleanup of cleanups.toReversed()) await cleanup();
  }
}

function isPeer(system: System): system is Peer {
  return PEERS.some((peer) => peer === system);
}

async function startRows(system: System, { groupCounts, nodeArgs }: Settings, cleanups: Cleanups): Promise<Row[]> {
  const server = await startServer(system, nodeArgs, cleanups);
  const clients = isPeer(system) ? new Clients(system, server, []) : new Clients('quorate', server, nodeArgs);
  cleanups.push(() => clients.end());
  const [producer, ...consumers] = await clients.connect();
  if (isPeer(system)) return [{ system, clients, groups: system === 'bullmq' ? 0 : PEER_GROUPS }];
  console.log(`${system} PIDs: leader ${server.pids?.[0]}, producer ${producer}, consumers ${consumers.join(' ')}`);
  return groupCounts.map((groups) => ({ system, clients, groups }));
}

export async function startServer(system: System, nodeArgs: readonly string[], cleanups: Cleanups): Promise<Server> {
  if (system === 'graphile-worker' || system === 'pg-boss') return startPostgres(cleanups);
  const size = system === 'quorate-1' ? 1 : 3;
  const contender = await (isPeer(system)
    ? startRedis()
    : startCluster(system, true, { program: 'quorate', size, nodeArgs }));
  cleanups.push(() => contender.end());
  return { endpoint: contender.target.endpoint, pids: contender.pids };
}

export async function startPostgres(cleanups: Cleanups): Promise<Server> {
  const postgres = await startDatabase('postgres', undefined, POSTGRES_ARGS);
  cleanups.push(() => postgres.stop());
  return { endpoint: `127.0.0.1:${postgres.port}` };
}

/** Warms up each system, and then measures. The order of the rows is reversed in every round. */
export async function measureInTurns(
  rows: readonly Row[],
  rounds: number,
  measure: (row: Row) => Promise<Measured>,
): Promise<Result[]> {
  const results = rows.map((row): Result => ({ ...row, rounds: [] }));
  for (const system of new Set(rows.map((row) => row.system))) {
    const own = rows.filter((row) => row.system === system);
    for (let pass = 0; pass * own.length < WARM_UPS_MIN; pass += 1) for (const row of own) await measure(row);
  }
  for (let round = 0; round < rounds; round += 1) {
    for (const result of round % 2 === 0 ? results : results.toReversed()) result.rounds.push(await measure(result));
  }
  return results;
}

async function drainReport(rows: readonly Row[], { jobs, rounds }: Settings): Promise<string> {
  const results = await measureInTurns(rows, rounds, ({ clients, groups }) => clients.drain(jobs, groups));
  const cells = results.map((result) => [
    ...rateCells(result),
    ...(['consumerMicros', 'serverMicros'] as const).map((field) => {
      const values = result.rounds.flatMap((round) => round[field] ?? []);
      return values.length === 0 ? '' : spreadOf(values).median.toFixed(0);
    }),
  ]);
  const verdicts = CLUSTERS.flatMap((system) => {
    const ungrouped = results.find((result) => result.system === system && result.groups === 0);
    const grouped = results.filter((result) => result.system === system && result.groups > 0);
    return [
      ...peerLines(results, system, PEER_RATIOS_MIN[system]),
      ...(ungrouped === undefined ? [] : grouped.map((ours) => ratioLine(ours, ungrouped, GROUPED_RATIO_MIN))),
    ];
  });
  return [
    `${CONSUMERS} consumer processes with a concurrency of ${CONCURRENCY} drain ${jobs} empty jobs; medians`,
    aligned([['system', 'groups', 'jobs/s', 'min-max', 'consumers us', 'servers us'], ...cells]),
    ...verdicts,
  ].join('\n');
}

async function addReport(rows: readonly Row[], { seconds, rounds }: Settings): Promise<string> {
  const results = await measureInTurns(rows, rounds, ({ clients, groups }) => clients.add(seconds, groups));
  return [
    `${CALLERS} callers in one process add single jobs; medians`,
    aligned([['system', 'groups', 'adds/s', 'min-max'], ...results.map(rateCells)]),
    ...CLUSTERS.flatMap((system) => peerLines(results, system)),
  ].join('\n');
}

async function latencyReport(rows: readonly Row[]): Promise<string> {
  const cells = [];
  for (const { system, groups, clients } of rows.filter((row) => !isPeer(row.system))) {
    const latencies = await clients.latencies(LONE_JOBS, groups);
    cells.push([system, String(groups), spreadOf(latencies).median.toFixed(2)]);
  }
  return `from add to the start of a lone job on an idle queue\n${aligned([['system', 'groups', 'p50 ms'], ...cells])}`;
}

async function schedulesReport(rows: readonly Row[], { schedules }: Settings): Promise<string> {
  const cells = [];
  const verdicts = [];
  for (const { system, groups, clients } of rows.filter((row) => !isPeer(row.system))) {
    const { storedPerSecond, addedMs } = await clients.dueTime({ schedules, groups });
    const seconds = addedMs / 1_000;
    cells.push([system, String(groups), storedPerSecond.toFixed(0), seconds.toFixed(2)]);
    const target = `${system} with ${groups || 'no'} groups: all jobs added within ${DUE_SECONDS_MAX} s`;
    verdicts.push(verdictLine(seconds <= DUE_SECONDS_MAX, target, spreadOf([seconds])));
  }
  return [
    `${schedules} schedules with a rule in a time zone are due in the same second`,
    aligned([['system', 'groups', 'schedule calls/s', 's until all jobs are added'], ...cells]),
    ...verdicts,
  ].join('\n');
}

function rateOf({ rounds }: Result): Spread {
  return spreadOf(rounds.map(({ perSecond }) => perSecond));
}

export function rateCells(result: Result): string[] {
  const { median, min, max } = rateOf(result);
  return [result.system, String(result.groups), median.toFixed(0), `${min.toFixed(0)}-${max.toFixed(0)}`];
}

/** Compares `system` with the fastest peer that has groups, and without groups with BullMQ, if those rows ran. */
export function peerLines(results: readonly Result[], system: System, groupedRatioMin?: number): string[] {
  return [PEER_GROUPS, 0].flatMap((groups) => {
    const alike = results.filter((result) => result.groups === groups);
    const ours = alike.find((result) => result.system === system);
    const peers = alike.filter((result) => isPeer(result.system));
    const [fastest] = peers.toSorted((a, b) => rateOf(b).median - rateOf(a).median);
    if (ours === undefined || fastest === undefined) return [];
    return [ratioLine(ours, fastest, groups === 0 ? undefined : groupedRatioMin)];
  });
}

function ratioLine(ours: Result, base: Result, least: number | undefined): string {
  const ratio = spreadOf(ours.rounds.map(({ perSecond }, round) => perSecond / (base.rounds[round]?.perSecond ?? NaN)));
  const name = [ours, base].map(({ system, groups }) => `${system} with ${groups || 'no'} groups`).join(' / ');
  if (least === undefined) return `no target  ${name}: ${spreadText(ratio)}`;
  return verdictLine(ratio.median >= least, `${name}: at least ${least}`, ratio);
}
