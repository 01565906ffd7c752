/**
 * The `overload` benchmark: offers multiples of a system's capacity at a fixed rate, and measures the calls that
 * succeed, the calls of other clients, and the recovery after the peak.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { percentile } from '../../integration/e2e/figures.ts';
import type { Contender } from './contender.ts';
import { type Bystanders, type FloodResult, type Operation, OverloadProcess } from './overload-load.ts';
import { aligned, verdict } from './report.ts';

export interface OverloadSettings {
  readonly operation: Operation;
  readonly processes: number;
  /** The offered loads, as multiples of the capacity. */
  readonly factors: readonly number[];
  readonly seconds: number;
  readonly timeoutMs: number;
  /** Whether the servers get only a part of the CPU time, so that the cluster and not the client is the bottleneck. */
  readonly isThrottled: boolean;
  readonly nodeArgs: readonly string[];
}

interface Row {
  readonly factor: number;
  readonly capacity: number;
  /** The calls that were started and that succeeded, as multiples of the capacity. */
  readonly offered: number;
  readonly goodput: number;
  readonly cpuShare: number;
  /** The CPU time of the generator alone, with an operation that only rejects. */
  readonly generatorCpuShare: number;
  /** The share of calls that met their deadline, for the worst of the quiet clients. */
  readonly quietShare: number;
  readonly failedFencedShare: number;
  readonly lostLocks: number;
  /** The median latency of the quiet clients before the peak and one second after it, both at half the capacity. */
  readonly beforeMs: number;
  readonly afterMs: number;
}

const CALLERS = 256;
const CLIENTS_PER_PROCESS = 4;
const WARM_UP_SECONDS = 25;
const CAPACITY_SECONDS = 3;
const NORMAL_LOAD = 0.5;
const RECOVERY_MS = 1_000;
/** The time for which the latency is measured before and after a peak. */
const NORMAL_MS = 1_000;
/** A throttled server runs for RUN_MS, and is then stopped for STOP_MS. */
const THROTTLE = { runMs: 4, stopMs: 8 } as const;
const QUIET_SHARE_MIN = 0.95;
/** The latency after a peak is normal up to this many times the earlier latency, plus NORMAL_SLACK_MS. */
const NORMAL_FACTOR = 2;
const NORMAL_SLACK_MS = 20;

/** Prints a table, and for a system under test the result of each target. */
export async function runOverload(contender: Contender, settings: OverloadSettings): Promise<void> {
  const { operation, processes, timeoutMs, isThrottled } = settings;
  const nodeArgs = contender.isSubject ? settings.nodeArgs : [];
  const loads = Array.from({ length: processes }, () => new OverloadProcess(nodeArgs));
  const outsider = new OverloadProcess([]);
  const setup = { target: contender.target, operation, timeoutMs };
  let stopThrottling: (() => Promise<void>) | undefined;
  const rows: Row[] = [];
  try {
    await Promise.all(
      loads.map((load, index) => load.open({ ...setup, clients: CLIENTS_PER_PROCESS, hasBystanders: index === 0 })),
    );
    await outsider.open({ ...setup, clients: 0, hasBystanders: true });
    await saturate(loads, WARM_UP_SECONDS);
    if (isThrottled) stopThrottling = throttle(contender.pids);
    for (const factor of settings.factors) rows.push(await measurePeak(loads, outsider, factor, settings.seconds));
  } finally {
    await stopThrottling?.();
    await Promise.all([...loads, outsider].map((load) => load.end()));
  }
  const title = `${contender.name}${isThrottled ? ', throttled' : ''}: ${operation} from ${processes} process(es)`;
  console.log(`\n${title}\n${tableOf(rows)}`);
  if (contender.isSubject) for (const row of rows) console.log(verdictOf(title, row));
}

async function saturate(loads: readonly OverloadProcess[], seconds: number): Promise<number> {
  return sum(await Promise.all(loads.map((load) => load.saturate(CALLERS / loads.length, seconds))));
}

async function measurePeak(
  loads: readonly OverloadProcess[],
  outsider: OverloadProcess,
  factor: number,
  seconds: number,
): Promise<Row> {
  const before = await saturate(loads, CAPACITY_SECONDS);
  const flood = (times: number, ms: number, isIdle = false): Promise<FloodResult[]> =>
    Promise.all(
      loads.map((load) => load.flood({ perSecond: (times * before) / loads.length, seconds: ms / 1_000, isIdle })),
    );
  const report = (): Promise<Bystanders[]> =>
    Promise.all([...loads.slice(0, 1), outsider].map((load) => load.report()));
  const idle = await flood(factor, NORMAL_MS, true);
  await report();
  await flood(NORMAL_LOAD, NORMAL_MS);
  const startedAt = Date.now();
  const peak = await flood(factor, seconds * 1_000);
  const endedAt = Date.now();
  await flood(NORMAL_LOAD, RECOVERY_MS + NORMAL_MS);
  await delay(RECOVERY_MS);
  const seen = await report();
  // The capacity of a shared machine varies.
  const capacity = (before + (await saturate(loads, CAPACITY_SECONDS))) / 2;
  const latencies = ({ quiet }: Bystanders, from: number, to: number): number[] =>
    quiet.filter(({ at }) => at >= from && at < to).map(({ ms }) => ms);
  const medianFrom = (from: number): number =>
    percentile(
      seen.flatMap((one) => latencies(one, from, from + NORMAL_MS)),
      0.5,
    );
  const quietShares = seen.map((one) => {
    const all = latencies(one, startedAt, endedAt);
    return all.filter(Number.isFinite).length / Math.max(1, all.length);
  });
  return {
    factor,
    capacity,
    offered: sum(peak.map(({ started }) => started)) / seconds / capacity,
    goodput: sum(peak.map(({ succeeded }) => succeeded)) / seconds / capacity,
    cpuShare: sum(peak.map(({ cpuShare }) => cpuShare)),
    generatorCpuShare: sum(idle.map(({ cpuShare }) => cpuShare)),
    quietShare: Math.min(...quietShares),
    failedFencedShare: sum(seen.map((one) => one.failedFencedWrites)) / sum(seen.map((one) => one.fencedWrites)) || 0,
    lostLocks: sum(seen.map(({ lostLocks }) => lostLocks)),
    beforeMs: medianFrom(startedAt - NORMAL_MS),
    afterMs: medianFrom(endedAt + RECOVERY_MS),
  };
}

/** Stops and continues the processes, as the CPU limit of a container does. Returns a function that ends this. */
function throttle(pids: readonly number[]): () => Promise<void> {
  let isRunning = true;
  const signal = (name: NodeJS.Signals): void => pids.forEach((pid) => process.kill(pid, name));
  const loop = async (): Promise<void> => {
    while (isRunning) {
      signal('SIGSTOP');
      await delay(THROTTLE.stopMs);
      signal('SIGCONT');
      await delay(THROTTLE.runMs);
    }
  };
  const ended = loop();
  return () => {
    isRunning = false;
    return ended;
  };
}

function tableOf(rows: readonly Row[]): string {
  const titles = 'load,capacity/s,offered,goodput,client CPU,generator CPU,quiet in time,fenced failed,lost,p50 ms';
  const percent = (share: number): string => `${Math.round(share * 100)} %`;
  return aligned([
    titles.split(','),
    ...rows.map((row) => [
      `${row.factor}x`,
      row.capacity.toFixed(0),
      row.offered.toFixed(2),
      row.goodput.toFixed(2),
      ...[row.cpuShare, row.generatorCpuShare, row.quietShare, row.failedFencedShare].map(percent),
      String(row.lostLocks),
      `${row.beforeMs} -> ${row.afterMs}`,
    ]),
  ]);
}

function verdictOf(title: string, { factor, goodput, quietShare, lostLocks, beforeMs, afterMs }: Row): string {
  const goodputMin = factor < 1 ? 0.95 * factor : factor <= 1.5 ? 0.9 : 0.7;
  const misses = [
    goodput < goodputMin && `goodput below ${goodputMin}`,
    quietShare < QUIET_SHARE_MIN && 'a quiet client was late',
    lostLocks > 0 && 'a lock was lost',
    afterMs > NORMAL_FACTOR * beforeMs + NORMAL_SLACK_MS && 'slow recovery',
  ].filter((miss) => miss !== false);
  return verdict(misses.length === 0, [`${title} at ${factor}x`, ...misses].join(': '));
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
