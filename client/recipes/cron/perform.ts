/** Claims scheduled runs for this instance, calls the job for each of them, and records the results. */
import { slotText } from '../../../common/recipes/schedule-keys.ts';
import { canceled, withTimeout } from '../../calls/waiting.ts';
import { isQuorateError, QuorateError, textOf } from '../../core/quorate-error.ts';
import type { Grant } from '../locks/grant.ts';
import { retryCleanup } from '../runtime/cleanup.ts';
import { recordFinished } from '../supervision/finished-work.ts';
import { logLateError } from '../supervision/late-errors.ts';
import type { LeaseUse } from '../runtime/lease-pool.ts';
import { isLoss, underLease, underSharedLease } from '../runtime/under-lease.ts';
import type { Task } from '../supervision/running-tasks.ts';
import type { Timer } from '../../lib/clock.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { type CallbackRun, runObserved } from '../../lib/callback-observer.ts';
import type { CronDeps } from './cron-deps.ts';
import type { Attempt } from './schedule-state.ts';
import { Claim, type ClaimArgs, type RunEnd } from './claim.ts';
import { acquireRunLock } from './run-lock.ts';
import { type CronJob, CronRun } from './run.ts';
import type { Spec } from './spec.ts';
import { POLICIES } from '../../core/callback-fate.ts';
import { ownedGrant } from '../locks/grant-ownership.ts';
import type { Stall, Startable } from '../supervision/owned.ts';
import { superviseWhenFree } from '../supervision/supervise.ts';

export interface RunArgs extends ClaimArgs {
  readonly name: string;
  readonly policy: Pick<Spec, 'overlap' | 'keep' | 'retries'>;
  /** Returns the current time as used for scheduling, in epoch milliseconds. */
  readonly now: () => number;
  /** Returns whether the run may still start, or is too late. Only `startWithin` counts the wait for an earlier callback. */
  readonly isInTime: (attempt: Attempt, waitedMs?: number) => boolean;
  readonly job: CronJob;
  /** Represents these runs to `client.close`. */
  readonly task: Task;
  /**
   * Called with the claim ID if this instance won the runs, or with undefined if another instance claimed them first.
   */
  readonly onDecided: (claim: string | undefined) => void;
  /** Called when a stall has ended a run whose job may still be running. */
  readonly onTimeout?: (attempt: Attempt, stall: Stall) => void;
  /** Stops the running job. No further run starts: the claimed runs are returned, for another instance. */
  readonly signal: AbortSignal;
}

const ERROR_LENGTH_MAX = 500;

/** Claims and executes the runs, and resolves when they have ended. Rejects with CANCELED or a permanent error. */
export async function perform(args: RunArgs): Promise<void> {
  const { deps, attempts, signal, onDecided } = args;
  if (signal.aborted) throw canceled(signal);
  const claim = new Claim(args);
  const pending = [...attempts];
  const work = async (use: LeaseUse, late: AbortSignal): Promise<void> => {
    let isClean = false;
    let isTaken = false;
    try {
      isTaken = await underLease(use.lease, late, (either) => claim.take(pending, use.lease, either));
      onDecided(isTaken ? claim.id : undefined);
      let mayContinue = true;
      while (isTaken && mayContinue) {
        const next = pending[0];
        if (next === undefined) break;
        mayContinue = await performOne(args, claim, next, pending.slice(1), use);
        pending.shift();
      }
      isClean = mayContinue;
    } catch (error) {
      const returnLater = (): void => {
        if (isTaken) void retryCleanup(deps, use.lease, () => claim.returnRuns(pending, use.lease.signal));
      };
      if (signal.aborted) {
        return await withDelayedStop(deps, signal, (either) => claim.returnRuns(pending, either)).catch(
          (cause: unknown) => {
            returnLater();
            throw cause;
          },
        );
      }
      // After a loss, this claim continues on a new lease.
      if (!isLoss(error) && !isQuorateError(error, 'LEASE_NOT_FOUND')) returnLater();
      // The lease ended in the cluster before the client noticed. LEASE_LOST causes a retry with a new lease.
      throw isQuorateError(error, 'LEASE_NOT_FOUND') ? new QuorateError('LEASE_LOST', { cause: error }) : error;
    } finally {
      use.end(isClean);
    }
  };
  await withDelayedStop(deps, signal, (late) =>
    underSharedLease(deps, { terms: args.local.terms, signal: late }, (use) => work(use, late)),
  );
}

/**
 * Executes one scheduled run and records its result. Rejects only before the job starts. Returns false if the caller
 * must not start the `later` runs. Either they were returned, after a stop, a loss or a failure, or the result
 * could not be recorded: while this run has no recorded end, other instances assume that the next has not started.
 */
async function performOne(
  args: RunArgs,
  claim: Claim,
  attempt: Attempt,
  later: readonly Attempt[],
  use: LeaseUse,
): Promise<boolean> {
  const { deps, slot: newestSlot, policy, signal } = args;
  const grant = await underLease(use.lease, signal, (either) =>
    acquireRunLock({ ...args, overlap: policy.overlap, slot: attempt.slot, newestSlot, use, signal: either }),
  );
  let end: RunEnd;
  if (typeof grant === 'string') end = { state: grant };
  else {
    try {
      end = await jobEnd(args, attempt, grant);
    } catch (error) {
      await grant.leave(deps.timeoutMs).catch(() => undefined);
      throw error;
    }
  }
  const needsRetry = end.state === 'failed' && end.isFinal !== true && attempt.attempt <= policy.retries;
  const unstarted = needsRetry || signal.aborted || use.lease.signal.aborted ? later : [];
  let isRecorded = false;
  // A stop ends only the wait. The result is still recorded after an outage, unless the client closes.
  const recording = recordFinished(use.lease, () =>
    claim.settle(attempt, end, { keep: policy.keep, unstarted }, new AbortController().signal),
  );
  try {
    await withDelayedStop(deps, signal, (either) => withTimeout(deps.clock, { signal: either }, recording));
    isRecorded = true;
  } catch (error) {
    if (!isQuorateError(error, 'CLOSED')) warn(args, attempt, 'could not record the result', error);
    const { lease } = use;
    const keepsLaterRuns = later.length > unstarted.length;
    void retryCleanup(deps, lease, () =>
      recording.then(
        () => (keepsLaterRuns ? claim.returnRuns(later, lease.signal) : undefined),
        () => claim.settle(attempt, end, { keep: policy.keep, unstarted: later }, lease.signal),
      ),
    );
  }
  if (typeof grant !== 'string') await grant.leave(deps.timeoutMs).catch(() => undefined);
  return isRecorded && unstarted.length === 0;
}

/** Runs the job and returns its result record. Rejects only before the job starts. */
async function jobEnd(args: RunArgs, attempt: Attempt, grant: Grant): Promise<RunEnd> {
  const { deps, name, policy, local, now, signal, isInTime } = args;
  const { token } = grant;
  let startedAt = 0;
  const ended = (state: 'succeeded' | 'failed'): RunEnd => ({ state, startedAt, endedAt: now(), token });
  const handle = new CronRun(attempt, grant);
  const owned: Startable = {
    ...ownedGrant(deps, grant),
    handle,
    lock: undefined,
    task: args.task,
    waitSignal: signal,
    name: policy.overlap === 'allow' ? undefined : ownerOf(name),
    subject: 'the run',
    describe: () => ownerOf(name),
    traced: () => ({ target: 'cron', name, attempt: attempt.attempt, handle }),
    // The limits also apply after a loss, because this instance's retry waits for the job. A closing client starts no retry.
    canStall: () => !grant.signal.aborted || !deps.tasks.stopSignal.aborted,
    mayStart: (waitedMs) => {
      if (signal.aborted || !isInTime(attempt, waitedMs)) return false;
      grant.assertHeld();
      startedAt = now();
      return true;
    },
    onStall: (stall) => {
      grant.forfeit(stall.detail);
      args.onTimeout?.(attempt, stall);
    },
    onLateError: (error) => logLateError(deps.logger, `an ended run of ${ownerOf(name)}`, error),
  };
  const limits = { ...local.limits, signal, stopTimeout: local.stopTimeout };
  const describe = (): CallbackRun => ({ owner: ownerOf(name), item: `the run ${slotText(attempt.slot)}` });
  const run = await superviseWhenFree(owned, POLICIES.cronRun, limits, () =>
    runObserved(deps.logger, describe, () => args.job(handle)),
  );
  if (run.fate === 'unstarted') {
    if (signal.aborted && isInTime(attempt)) throw canceled(signal);
    return { state: 'missed' };
  }
  if (run.fate === 'done' && grant.state !== 'lost') return ended('succeeded');
  const lease = grant.heldOn;
  // The lease of a connected client is at risk only if the job has blocked the event loop.
  const wasBlocked = lease.state !== 'held' && deps.state() === 'connected';
  const isOutage = lease.wasCutOff || (!wasBlocked && 'causes' in run && run.causes.includes('outage'));
  const wasInterrupted = signal.aborted || grant.wasRemoved || isOutage;
  const failed: RunEnd = { ...ended('failed'), ...(wasInterrupted && { wasInterrupted }) };
  if (run.fate === 'done') return { ...failed, error: 'GRANT_LOST: another instance may have run it meanwhile' };
  grant.noteFailure(run.error);
  warn(args, attempt, 'the job failed', run.error);
  const error = firstLine(run.error);
  const retryAfterMs = run.fate === 'failed' ? run.retryAfterMs : undefined;
  if (retryAfterMs === Infinity) return { ...ended('failed'), error, isFinal: true };
  return { ...failed, error, ...(retryAfterMs !== undefined && { retryAfterMs }) };
}

/** Names a schedule to a callback observer. */
export function ownerOf(name: string): string {
  return `the schedule ${JSON.stringify(name)}`;
}

function warn({ deps, name }: RunArgs, { slot }: Attempt, what: string, error: unknown): void {
  deps.logger.warn(`schedule ${JSON.stringify(name)}, ${slotText(slot)}: ${what}: ${firstLine(error)}`, error);
}

function firstLine(error: unknown): string {
  const [line = ''] = textOf(error).split('\n', 1);
  return line.slice(0, ERROR_LENGTH_MAX);
}

/**
 * Runs `work` with a signal that aborts `timeoutMs` after `closing` does, or from now if `closing` already has.
 * Aborting at once would lose runs that this instance has claimed and not yet returned.
 */
async function withDelayedStop<Result>(
  { clock, timeoutMs }: CronDeps,
  closing: AbortSignal,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const over = new AbortController();
  let timer: Timer | undefined;
  const abort = (): void => over.abort(closing.reason);
  const forget = onAbort(closing, () => (timer = clock.setTimer(abort, timeoutMs, { unref: true })));
  try {
    return await work(over.signal);
  } finally {
    forget();
    timer?.cancel();
  }
}
