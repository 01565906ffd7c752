/** Compares the rate at which a relay drains a backlog with the rate of `add`. Each measurement has new servers. */
import { setTimeout as delay } from 'node:timers/promises';
import { get } from 'quorate';
import { queueKeys } from '../../../../common/recipes/queue.ts';
import { monotonicMs } from '../../../harness/monotonic.ts';
import { spreadOf } from '../../../integration/e2e/figures.ts';
import { invalidResult } from '../lineup.ts';
import { withCleanups } from '../queues/run.ts';
import { verdictLine } from '../recipes.ts';
import { aligned } from '../report.ts';
import { backlogQueueAt, CALLS_IN_FLIGHT, GROUPS, QUEUE_JOBS } from './loads.ts';
import { RELAY_HEAP_MB_MAX, startTestbed, type Testbed } from './testbed.ts';

const LOADS = ['add', 'relay', 'relay beside held rows'] as const;
type Load = (typeof LOADS)[number];

const RATIO_MIN = 0.4;
/** If the time were quadratic, the slowest quarter of a backlog would have a seventh of the rate of the fastest. */
const EVENNESS_MIN = 0.5;
const QUARTERS = 4;
/** The default `maxGroupDepth`. */
const FULL_GROUP_JOBS = 10_000;
/** The rows of one transaction. It divides `QUEUE_JOBS`. */
const FILL_ROWS = 10_000;
const POLL_MS = 50;
const STALL_MS_MAX = 60_000;

export interface BacklogSettings {
  readonly rows: number;
  readonly rounds: number;
  readonly nodeArgs: readonly string[];
}

interface Drained {
  readonly perSecond: number;
  /** The rate in each quarter of the backlog. */
  readonly quarters: readonly number[];
  readonly peakRssBytes: number;
}

export async function backlogReport({ rows, rounds, nodeArgs }: BacklogSettings): Promise<string> {
  const heldRows = Math.ceil(rows / 10);
  const results: Record<Load, Drained[]> = { add: [], relay: [], 'relay beside held rows': [] };
  for (let round = 0; round < rounds; round += 1)
    for (const load of round % 2 === 0 ? LOADS : LOADS.toReversed())
      await withCleanups(async (cleanups) => {
        const testbed = await startTestbed(nodeArgs, cleanups);
        if (load === 'relay beside held rows') await holdRows(testbed, heldRows);
        results[load].push(await drain(testbed, load, rows));
      });

  const cells = LOADS.map((load) => {
    const medianOf = (pick: (one: Drained) => number): string => spreadOf(results[load].map(pick)).median.toFixed(0);
    const quarters = Array.from({ length: QUARTERS }, (_, at) => medianOf((one) => one.quarters[at] ?? NaN));
    return [load, medianOf((one) => one.perSecond), quarters.join(' '), medianOf((one) => one.peakRssBytes / 2 ** 20)];
  });
  const verdicts = LOADS.filter((load) => load !== 'add').flatMap((load) => {
    const ratio = spreadOf(results[load].map((one, round) => one.perSecond / (results.add[round]?.perSecond ?? NaN)));
    const evenness = spreadOf(results[load].map(({ quarters }) => Math.min(...quarters) / Math.max(...quarters)));
    return [
      verdictLine(ratio.median >= RATIO_MIN, `${load} / add: at least ${RATIO_MIN}`, ratio),
      verdictLine(
        evenness.median >= EVENNESS_MIN,
        `${load}, slowest / fastest quarter: at least ${EVENNESS_MIN}`,
        evenness,
      ),
    ];
  });
  return [
    `a backlog of ${rows} jobs; ${heldRows} held rows; ${CALLS_IN_FLIGHT} calls of add in flight; a heap of ${RELAY_HEAP_MB_MAX} MB; medians`,
    aligned([['load', 'jobs/s', 'in each quarter', 'peak RSS MiB'], ...cells]),
    ...verdicts,
  ].join('\n');
}

/** Lets the relay fill a group, so that the group's further rows stay in the table, ahead of the backlog. */
async function holdRows(testbed: Testbed, heldRows: number): Promise<void> {
  await insertRows(testbed, FULL_GROUP_JOBS + heldRows, () => 'held', 1);
  await testbed.relay.call({ kind: 'relay' });
  await follow(testbed, ['held'], FULL_GROUP_JOBS);
  await testbed.relay.call({ kind: 'stop' });
}

async function drain(testbed: Testbed, load: Load, rows: number): Promise<Drained> {
  const { relay } = testbed;
  const queues = Array.from({ length: Math.ceil(rows / QUEUE_JOBS) }, (_, at) => backlogQueueAt(at * QUEUE_JOBS));
  if (load !== 'add') await insertRows(testbed, rows, backlogQueueAt, GROUPS);
  await relay.call(load === 'add' ? { kind: 'add', jobs: rows } : { kind: 'relay' });
  const drained = await follow(testbed, queues, rows);
  await relay.call({ kind: 'stop' });
  const jobs = await countJobs(testbed, queues);
  if (jobs !== rows) throw invalidResult(load, `${rows} rows have added ${jobs} jobs`);
  return drained;
}

async function insertRows(
  { pool }: Testbed,
  rows: number,
  queueAt: (index: number) => string,
  groups: number,
): Promise<void> {
  const insert = `SELECT count(quorate_add_job($1, '{"index":' || index || '}', job_group => 'tenant-' || index % $2)::text)
    FROM generate_series($3::integer, $4::integer) AS index`;
  for (let first = 0; first < rows; first += FILL_ROWS)
    await pool.query(insert, [queueAt(first), groups, first, Math.min(first + FILL_ROWS, rows) - 1]);
  // The database would otherwise write these pages during the measurement.
  await pool.query('CHECKPOINT');
}

/** Polls until the queues have `jobs` jobs. The end of a quarter is interpolated between two polls. */
async function follow(testbed: Testbed, queues: readonly string[], jobs: number): Promise<Drained> {
  const startedAt = monotonicMs();
  const ends: number[] = [];
  let last = { count: 0, at: startedAt };
  let peakRssBytes = 0;
  while (ends.length < QUARTERS) {
    await delay(POLL_MS);
    peakRssBytes = Math.max(peakRssBytes, await testbed.relay.call<number>({ kind: 'check' }));
    const [count, at] = [await countJobs(testbed, queues), monotonicMs()];
    const nextEnd = (): number => ((ends.length + 1) * jobs) / QUARTERS;
    while (ends.length < QUARTERS && count >= nextEnd())
      ends.push(last.at + ((at - last.at) * (nextEnd() - last.count)) / (count - last.count));
    if (count > last.count) last = { count, at };
    else if (at - last.at > STALL_MS_MAX) throw invalidResult('quorate', `only ${count} of ${jobs} jobs were added`);
  }
  return {
    perSecond: jobs / ((last.at - startedAt) / 1_000),
    quarters: ends.map((end, at) => jobs / QUARTERS / ((end - (ends[at - 1] ?? startedAt)) / 1_000)),
    peakRssBytes,
  };
}

async function countJobs({ client }: Testbed, queues: readonly string[]): Promise<number> {
  const read = client.txn().then(...queues.map((name) => get(queueKeys(name).depth)));
  return (await read.commit()).results.reduce((sum, depth) => sum + Number(depth?.text() ?? 0), 0);
}
