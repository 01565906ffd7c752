/** Runs the application's function for one partition, and again after each error. */
import { PARTITIONS_LAYOUT } from '#common/recipes/layouts.js';
import { SERIES_GAP_MS } from '#common/work-outcomes.js';
import { pause } from '../../calls/waiting.js';
import { backoffMs } from '../../core/backoff.js';
import { messageOf } from '../../core/quorate-error.js';
import { type CallbackRun, runObserved } from '../../lib/callback-observer.js';
import { logLateError } from '../runtime/late-errors.js';
import { runWork, type Thrown, type Work } from '../runtime/runner.js';
import { enclosingTasks } from '../runtime/running-tasks.js';
import { runWatched, stopWatching, type Watched } from '../runtime/watchdog.js';
import type { Worker } from '../runtime/worker.js';
import type { Assignment } from './assignment.js';
import type { WorkerStalls } from './worker-stalls.js';

/** A partition that this worker owns. Both of its signals abort when a handover begins, or when the partition is lost. */
export interface Partition extends Assignment {
  /** The number of the partition, from 0 to `count - 1`. */
  readonly index: number;
}

/** One call of `partitions.run`, which can span several leases. */
export interface PartitionCall {
  /** Describes the partition set, such as `the partitions "mail"`. */
  readonly label: string;
  readonly setName: string;
  readonly body: (partition: Partition) => unknown;
  readonly progressTimeout: number;
  readonly rebalanceDelay: number;
  readonly stalls: WorkerStalls;
}

/**
 * Resolves when the function has returned or stalled, or when it has ended after a stop. A stall ends `partition`, and
 * calls `onStall`, so that the worker releases it.
 */
export function runPartition(
  worker: Worker,
  call: PartitionCall,
  partition: Partition,
  onStall: () => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const abandon = (): void => {
      resolve();
      onStall();
    };
    runUntilDone(worker, call, partition, abandon).then(resolve, reject);
  });
}

async function runUntilDone(
  worker: Worker,
  { label, setName, body, progressTimeout, rebalanceDelay, stalls }: PartitionCall,
  partition: Partition,
  abandon: () => void,
): Promise<void> {
  const { deps, lease } = worker;
  const { clock, logger, random } = deps;
  const { index, signal } = partition;
  const name = `partition ${index} of ${label}`;
  const describe = (): CallbackRun => ({ owner: label, item: `partition ${index}` });
  const stop = (): void => partition.windDown('the worker is stopping');
  const work: Work = {
    kind: 'partition',
    name,
    lease,
    owner: partition,
    causeOf: () => (signal.aborted ? 'afterStop' : undefined),
    traced: () => ({ target: 'partition', name: setName, partition: index, handle: partition }),
  };
  const identity = { name: PARTITIONS_LAYOUT.directory + setName, partition: index, token: partition.token };
  const watched: Omit<Watched, 'task'> = {
    subject: 'the callback',
    handle: partition,
    describe: () => name,
    lease,
    isWatched: () => !partition.isEnded,
    identify: () => ({ kind: 'partition-stalled', ...identity, delayMs: rebalanceDelay }),
    onStall: ({ detail }) => {
      worker.warn(`partition ${index} is released: ${detail}`);
      stalls.onStall(partition, name);
      partition.end(detail);
      abandon();
    },
  };
  const callBody = async (): Promise<void> => {
    const run = (): unknown => runObserved(logger, describe, () => body(partition));
    try {
      await runWatched(deps, { progressTimeout }, { ...watched, task: enclosingTasks().at(-1) }, run);
      if (!signal.aborted) stopWatching(logger, partition, `the function of ${name}`);
    } finally {
      stalls.onEnded(partition);
    }
  };
  const mayStart = (): boolean => !signal.aborted && !worker.signal.aborted;
  let failuresInSeries = 0;
  const reportFailure = ({ error, causes }: Thrown, durationMs: number, delayMs: number): void => {
    if (causes.includes('outage')) return;
    failuresInSeries = durationMs < SERIES_GAP_MS ? failuresInSeries + 1 : 1;
    deps.reports?.add({ kind: 'partition-failed', ...identity, count: failuresInSeries, durationMs, delayMs, error });
  };
  for (let failures = 1; mayStart(); failures += 1) {
    let startedAt = clock.now();
    const end = await runWork(deps, work, mayStart, () => {
      startedAt = clock.now();
      partition.assertHeld();
      return worker.call(callBody, { stop });
    });
    const hasRecovered = end.fate === 'done' && failuresInSeries > 0 && mayStart();
    if (hasRecovered) deps.reports?.add({ kind: 'partition-returned', ...identity });
    if (end.fate === 'done' || end.fate === 'unstarted') return;
    if (end.fate === 'interrupted') return logLateError(logger, `the ended ${name}`, end.error);
    const delayMs = backoffMs(failures, random);
    reportFailure(end, clock.now() - startedAt, delayMs);
    worker.warn(`partition ${index} failed and starts again: ${messageOf(end.error)}`, end.error);
    await pause(clock, delayMs, signal).catch(() => undefined);
  }
}
