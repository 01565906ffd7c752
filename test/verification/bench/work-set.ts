/** Measures how soon the items of a work set run: after its start, after a put, and after the crash of a worker. */
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, connect, put } from 'quorate';
import { until } from '../../harness/cluster.ts';
import { monotonicMs } from '../../harness/monotonic.ts';
import { RemoteProcess } from '../../harness/remote-process.ts';
import { percentile, spreadOf } from '../../integration/e2e/figures.ts';
import type { Contender } from './contender.ts';
import { cpuMicrosOf, invalidResult } from './lineup.ts';
import { aligned, verdict } from './report.ts';
import type { WorkerCounts, WorkerRequest } from './work-set-worker.ts';

export interface WorkSetSettings {
  readonly items: number;
  readonly workers: number;
  readonly rounds: number;
  readonly nodeArgs: readonly string[];
}

/** CPU times are sums over the workers and the members. */
const FIGURES = {
  startMs: 'ms until all run',
  startCpuMs: 'CPU ms until all run',
  startsPerItem: 'starts per item',
  putMs: 'ms from a put to the start',
  putCpuMs: 'CPU ms per put',
  crashMs: 'ms from a crash until all run',
  crashCpuMs: 'CPU ms per crash',
  startsPerLostItem: 'starts per lost item',
} as const;

type Figure = keyof typeof FIGURES;
type Round = Readonly<Record<Figure, number | readonly number[]>>;
type Worker = RemoteProcess<WorkerRequest>;

const TARGETS = { items: 10_000, putMs: 100, crashMs: 3_000 } as const;
const PREFIX = 'tenants/';
const VALUE = JSON.stringify({ url: 'https://tenant.example.com/messages' });
const KEYS_PER_TXN = 100;
const PUTS = 100;
const PUT_PAUSE_MS = 100;
const POLL_MS = 250;
const TIMEOUT_MS = 120_000;

export async function runWorkSet(quorate: Contender, settings: WorkSetSettings): Promise<string> {
  const { items, workers, rounds } = settings;
  const loadBefore = loadText();
  const results: Round[] = [];
  while (results.length < rounds) results.push(await runRound(quorate, `round-${results.length}/`, settings));
  await quorate.assertSameLeader();
  const valuesOf = (figure: Figure): number[] => results.flatMap((round) => round[figure]);
  const rows = Object.entries(FIGURES).map(([figure, name]) => {
    const { median, min, max } = spreadOf(valuesOf(figure as Figure));
    return [name, ...[median, min, max].map((value) => value.toFixed(value < 10 ? 2 : 0))];
  });
  const table = aligned([['', 'median', 'min', 'max'], ...rows]);
  const target = (name: string, ms: number, msMax: number): string =>
    verdict(ms <= msMax, `${name}: at most ${msMax} ms: ${ms.toFixed(0)}`);
  const verdicts = [
    target('99th percentile from a put to the start', percentile(valuesOf('putMs'), 0.99), TARGETS.putMs),
    target('slowest round from a crash until all run', spreadOf(valuesOf('crashMs')).max, TARGETS.crashMs),
  ];
  const title = `${items} items on ${workers} workers; load average ${loadBefore} before, and ${loadText()} after`;
  return [title, table, ...(items === TARGETS.items ? verdicts : [])].join('\n');
}

async function runRound(quorate: Contender, namespace: string, settings: WorkSetSettings): Promise<Round> {
  const { items, nodeArgs } = settings;
  const endpoints = ((await quorate.servers?.()) ?? []).map(({ endpoint }) => endpoint);
  const client = await connect(endpoints, { namespace, timeout: TIMEOUT_MS });
  const file = join(import.meta.dirname, 'work-set-worker.ts');
  const workers: Worker[] = [];
  try {
    await addItems(client, items);
    while (workers.length < settings.workers) {
      const worker: Worker = new RemoteProcess(file, nodeArgs);
      workers.push(worker);
      await worker.call({ kind: 'connect', endpoints, namespace });
    }
    const membersCpuMs = async (): Promise<number> => (await cpuMicrosOf(quorate)) / 1_000;
    const cpuAtStart = (await countsOf(workers)).cpuMs + (await membersCpuMs());
    const startedAt = monotonicMs();
    await Promise.all(workers.map((worker) => worker.call({ kind: 'run', prefix: PREFIX })));
    const started = await untilAllRun(workers, items);
    const membersAtPuts = await membersCpuMs();
    const putMs = await measurePuts(client, workers);
    const [victim, ...survivors] = workers as [Worker, ...Worker[]];
    const [lost, before] = [await countsOf([victim]), await countsOf(survivors)];
    const membersAtCrash = await membersCpuMs();
    const killedAt = monotonicMs();
    victim.end('SIGKILL');
    const recovered = await untilAllRun(survivors, items + PUTS);
    return {
      startMs: started.lastStartAt - startedAt,
      startCpuMs: started.cpuMs + membersAtPuts - cpuAtStart,
      startsPerItem: started.starts / items,
      putMs,
      putCpuMs: (lost.cpuMs + before.cpuMs - started.cpuMs + membersAtCrash - membersAtPuts) / PUTS,
      crashMs: recovered.lastStartAt - killedAt,
      crashCpuMs: recovered.cpuMs - before.cpuMs + (await membersCpuMs()) - membersAtCrash,
      startsPerLostItem: (recovered.starts - before.starts) / lost.running,
    };
  } finally {
    for (const worker of workers) worker.end();
    await client.close();
  }
}

async function addItems(client: Client, items: number): Promise<void> {
  const puts = Array.from({ length: items }, (_, index) => put(`${PREFIX}tenant-${index}`, VALUE));
  while (puts.length > 0) {
    const batch = puts.splice(0, KEYS_PER_TXN);
    await client
      .txn()
      .then(...batch)
      .commit();
  }
}

/** Returns the times from the call of each put to the start of its callback. The workers get no request meanwhile. */
async function measurePuts(client: Client, workers: readonly Worker[]): Promise<number[]> {
  const sentAt = new Map<string, number>();
  while (sentAt.size < PUTS) {
    const key = `new-${sentAt.size}`;
    sentAt.set(key, monotonicMs());
    await client.kv.put(PREFIX + key, VALUE);
    await delay(PUT_PAUSE_MS);
  }
  return until('the new items to start', TIMEOUT_MS, async () => {
    const startTimes = await startTimesOf(workers);
    const times = [...sentAt].map(([key, at]) => (startTimes.get(key) ?? Number.NaN) - at);
    return times.some(Number.isNaN) ? undefined : times;
  });
}

/** Waits until every item runs exactly once, the shares are even, and no item has started since the previous poll. */
async function untilAllRun(workers: readonly Worker[], items: number): Promise<WorkerCounts> {
  let previousStarts: number | undefined;
  const counts = await until('all items to run', TIMEOUT_MS, async () => {
    await delay(POLL_MS);
    const total = await countsOf(workers);
    const isStable = total.starts === previousStarts;
    previousStarts = total.starts;
    return isStable && total.running === items && total.isEven ? total : undefined;
  });
  if ((await startTimesOf(workers)).size !== items) throw invalidResult('work set', 'an item runs on two workers');
  return counts;
}

async function countsOf(workers: readonly Worker[]): Promise<WorkerCounts & { readonly isEven: boolean }> {
  const all = await Promise.all(workers.map((worker) => worker.call<WorkerCounts>({ kind: 'count' })));
  const shares = spreadOf(all.map(({ running }) => running));
  return {
    running: all.reduce((sum, { running }) => sum + running, 0),
    starts: all.reduce((sum, { starts }) => sum + starts, 0),
    lastStartAt: Math.max(...all.map(({ lastStartAt }) => lastStartAt)),
    cpuMs: all.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
    isEven: shares.max - shares.min <= 1,
  };
}

async function startTimesOf(workers: readonly Worker[]): Promise<ReadonlyMap<string, number>> {
  const all = await Promise.all(workers.map((worker) => worker.call<Map<string, number>>({ kind: 'list' })));
  return new Map(all.flatMap((startTimes) => [...startTimes]));
}

function loadText(): string {
  return (loadavg()[0] ?? 0).toFixed(1);
}
