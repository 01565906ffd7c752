/** Runs the callback of a job, batch, partition, cron run, `once` call or term, and classifies its end. */
import type { Lease } from '../../api/lease.js';
import type { ClientState } from '../../calls/caller.js';
import { nextSerial } from '../../core/error-origin.js';
import { type Cause, type ErrorFate, fateOf, type WorkKind } from '../../core/work-fate.js';
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { traceCallback, type Traced } from './callback-trace.js';
import { carriedCauses } from './error-causes.js';
import type { RunningTasks, Task } from './running-tasks.js';
import { outlastGrace } from './under-lease.js';
import type { WorkReports } from './work-reports.js';

export interface RunnerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tasks: RunningTasks;
  readonly state: () => ClientState;
  readonly reports?: WorkReports;
}

/** The facts about a piece of work that only its recipe has. */
export interface Work {
  readonly kind: WorkKind;
  /** Identifies the work across leases, such as `the feed "mail"`. Work without a name waits for no earlier callback. */
  readonly name?: string | undefined;
  readonly lease: Lease;
  /** Default: the task of the async context, which a job of `node-cron` does not have. */
  readonly task?: Task;
  /** Its `stopSignal` ends the runner's waits. That signal is read only for a wait, because most owners create it lazily. */
  readonly owner: { readonly stopSignal: AbortSignal };
  /** The number of this work's earlier errors that were excused. */
  readonly excuses?: number;
  /** Returns whether a loss or a stop has preceded `error`. */
  readonly causeOf?: (error: unknown) => Cause | undefined;
  /** Describes the callback to tracers. Without it, the callback stays in the trace of its caller. */
  readonly traced?: (() => Traced) | undefined;
}

export interface Thrown {
  readonly fate: ErrorFate;
  readonly error: unknown;
  readonly causes: readonly Cause[];
}

/** The recipe records work that is `done` with `recordFinished`. */
export type WorkEnd<Result> = { readonly fate: 'done'; readonly result: Result } | Thrown;

/**
 * Waits for an earlier callback of the work and for the end of the outage grace, and then runs `callback`. `mayStart` is
 * called in the same tick as `callback`, with the time that the earlier callback has cost.
 * This function rejects only if `mayStart` throws.
 */
export async function runWork<Result>(
  deps: RunnerDeps,
  work: Work,
  mayStart: (waitedMs: number) => boolean,
  callback: () => Result,
): Promise<WorkEnd<Awaited<Result>> | { readonly fate: 'unstarted' }> {
  const { name, lease, owner } = work;
  const { ownCallbacks } = deps.tasks;
  let waitedMs = 0;
  if (name !== undefined && ownCallbacks.hasEarlier(name)) {
    waitedMs = await ownCallbacks.waitForEarlier(deps, name, owner.stopSignal);
    if (owner.stopSignal.aborted) return { fate: 'unstarted' };
  }
  while (lease.isInGrace) {
    await outlastGrace(lease, owner.stopSignal);
    if (owner.stopSignal.aborted) return { fate: 'unstarted' };
  }
  if (!mayStart(waitedMs)) return { fate: 'unstarted' };
  return await runHeld(deps, work, callback);
}

/** Like `runWork`, for a caller that has done the waits and checks while it acquired its lock. Never rejects. */
export async function runHeld<Result>(
  deps: RunnerDeps,
  work: Work,
  callback: () => Result,
): Promise<WorkEnd<Awaited<Result>>> {
  const { kind, name, lease } = work;
  const started = nextSerial();
  const tracer = traceCallback(work.traced);
  const call = tracer === undefined ? callback : (): Result => tracer.run(callback);
  deps.tasks.pauses.onCallbackStarted(deps.clock);
  try {
    const result = await (name === undefined ? call() : deps.tasks.ownCallbacks.run(name, lease, call));
    deps.tasks.checkReturn(work.task);
    tracer?.returned();
    return { fate: 'done', result };
  } catch (error) {
    tracer?.failed(error);
    const carried = carriedCauses(deps, error, lease, started);
    const classify = (): Thrown => {
      const causes = carried.concat(work.causeOf?.(error) ?? []);
      return { fate: fateOf(kind, causes, work.excuses), error, causes };
    };
    // During the outage grace, the work may be lost without the client's knowledge.
    const wouldLossExcuse = fateOf(kind, ['loss']) !== 'failed';
    if (lease.isInGrace && classify().fate === 'failed' && wouldLossExcuse)
      await outlastGrace(lease, work.owner.stopSignal);
    return classify();
  } finally {
    deps.tasks.pauses.onCallbackEnded();
  }
}
