/** Runs a function under a lock, and stores its result in a transaction that releases that lock. */
import { assert } from '../../../common/assert.ts';
import { ownCopy } from '../../../common/own-copy.ts';
import type { ProgressOptions } from '../../api/progress.ts';
import type { StandardSchema } from '../../api/standard-schema.ts';
import { cmp, get, type Op, put, ttlOf } from '../../api/txn.ts';
import { checkSchema, type Codec } from '../../api/typed-values.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { type TimeLeft, timeLeft, waitAtMost } from '../../calls/waiting.ts';
import { checkMethod } from '../../core/argument-types.ts';
import { checkTtl } from '../../core/durations.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.ts';
import { outageGraceOf, type OutageOptions } from '../../core/outage-options.ts';
import { invalidArgument, isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import type { Admission, Leave } from '../runtime/admission.ts';
import type { AcquireHooks, AcquireOptions } from '../locks/acquire.ts';
import type { Grant } from '../locks/grant.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { commitWithRetries, isTransient, withRetries } from '../runtime/retry.ts';
import { enclosingTasks } from '../supervision/running-tasks.ts';
import { isLoss } from '../runtime/under-lease.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { throwWithTimeoutReason } from '../locks/timeout-reason.ts';
import type { Mutex } from '../locks/mutex.ts';
import { type RunDeps, runUnder } from '../locks/run-under.ts';
import { OnceRecord } from './once-record.ts';
import type { OnceResults } from './once-results.ts';
import { type KeyHistory, storeThroughOutage } from './once-store.ts';
import { POLICIES } from '../../core/callback-fate.ts';
import { ownedGrant } from '../locks/grant-ownership.ts';
import type { Owned, SupervisorDeps } from '../supervision/owned.ts';
import { supervise } from '../supervision/supervise.ts';

/** Options of `client.once`. `timeout` (default: none) and `signal` end the wait for the result. */
export interface OnceOptions<Result, Output = Result> extends CallOptions, OutageOptions, ProgressOptions {
  /** How long the result is kept, in milliseconds (at least 1,000). After that, the function can run again. Default: forever. */
  readonly ttl?: number;
  /** How long a runner that died blocks the next caller, in milliseconds (at least 1,000). Default: 10,000. */
  readonly lockTtl?: number;
  /** How many milliseconds the function keeps its lock after its `stopSignal` has aborted. Default: Infinity. */
  readonly stopTimeout?: number;
  /** Validates the result when it is stored and read. Callers receive the output of this schema. Default: none. */
  readonly value?: StandardSchema<Result, Output>;
  /** Serializes the result. Default: JSON, which also stores undefined. */
  readonly codec?: Codec;
}

/**
 * The function of `client.once`. `run` is its lock, with the fencing `token`, `signal` and `stopSignal`. If the function
 * has used its `stopSignal` and returns undefined after a stop, nothing is stored, and the call rejects with the reason of
 * the stop. An array of only undefined, as from `Promise.all`, counts as undefined.
 */
export type OnceFunction<Result> = (run: Grant) => Result | Promise<Result>;

const ONCE_OPTIONS: NamesOf<OnceOptions<unknown>> = {
  ttl: true,
  lockTtl: true,
  outageGrace: true,
  stopTimeout: true,
  progressTimeout: true,
  value: true,
  codec: true,
  ...CALL_OPTIONS,
};

/** The most nested calls of `Promise.all` that `isVoid` recognizes. */
const VOID_DEPTH_MAX = 4;

interface OnceCall {
  readonly key: string;
  readonly mutex: Mutex;
  readonly admission: Admission;
  readonly onceResults: OnceResults;
  readonly history: KeyHistory;
}

interface RunSteps<Result> {
  readonly key: string;
  readonly work: string;
  readonly ttl: number | undefined;
  readonly progressTimeout: number | undefined;
  readonly run: OnceFunction<Result>;
  readonly read: (limits: CallOptions) => Promise<KeyValue | null>;
  readonly acquire: (timeout: number) => Promise<Grant>;
  readonly record: OnceRecord<Result>;
  readonly history: KeyHistory;
}

/** The state of a call, which it also needs after an error. */
interface Progress {
  stored: KeyValue['value'] | undefined;
  /** Resolves when the client has stored the result or given up. It can outlast the call. */
  recording?: Promise<void>;
}

export async function runOnce<Result>(
  deps: RecipeDeps & SupervisorDeps,
  { key, mutex, admission, onceResults, history }: OnceCall,
  run: OnceFunction<Result>,
  options: OnceOptions<Result>,
): Promise<Result> {
  checkOptions('client.once', options, ONCE_OPTIONS);
  if (typeof run !== 'function') throw invalidArgument('client.once needs a function to run');
  const { value: schema, codec, lockTtl, signal, stopTimeout } = options;
  if (schema !== undefined) checkSchema('value', schema);
  if (codec !== undefined)
    for (const method of ['encode', 'decode']) checkMethod('codec must be { encode, decode }', codec, method);
  const ttl = ttlOf(options);
  if (ttl !== undefined) checkTtl('ttl', ttl);
  if (lockTtl !== undefined) checkTtl('lockTtl', lockTtl);
  const outageGrace = outageGraceOf(options);
  const record = new OnceRecord(key, schema, codec);
  const left = timeLeft(deps.clock, options);
  const read = (limits: CallOptions): Promise<KeyValue | null> =>
    withRetries(deps, limits, (attempt) => deps.kv.get(key, attempt));
  // The read and the lock request are admitted together, so that an overloaded client spends no read on a call that it drops.
  let leave: Leave | undefined;
  const firstRead = deps.tasks.untilClosing(signal, (until) =>
    admission.run(deps.clock.now() + (left().timeout ?? Infinity), until, (admitted) => {
      leave = admitted;
      const entry = read({ ...left(), signal: until });
      entry.then((found) => found === null || admitted(), admitted);
      return entry;
    }),
  );
  const progress: Progress = { stored: (await firstRead.catch(throwWithTimeoutReason))?.value };
  const work = `the function of ${JSON.stringify(key)}`;
  const lockOptions = {
    ...(lockTtl !== undefined && { ttl: lockTtl }),
    ...(outageGrace !== undefined && { outageGrace }),
  };
  const acquire = (timeout: number): Promise<Grant> => mutex.acquire({ ...lockOptions, timeout });
  const steps = { key, work, ttl, progressTimeout: options.progressTimeout, run, read, acquire, record, history };
  const body = (grant: Grant): Promise<void> => runAndStore(deps, grant, steps, progress);
  try {
    const acquiring = {
      // The read may have used up the timeout, and a mutex accepts only a positive one.
      timeout: Math.max(1, left().timeout ?? Infinity),
      read: [key],
      ...(signal && { signal }),
      ...(stopTimeout !== undefined && { stopTimeout }),
      ...lockOptions,
    };
    const hooks = {
      admitted: leave,
      whileCrowded: onceResults.unlessStored(key, (value) => (progress.stored = value)),
    };
    const call = { keys: mutex.keys, body, options: acquiring, isRecorded: true };
    if (progress.stored === undefined)
      await runUnder(deps, call, (own) => acquireAfterEarlier(deps, { key, mutex, work, left, hooks }, own));
  } catch (error) {
    leave?.();
    if (progress.recording !== undefined)
      await waitAtMost(deps.clock, left().timeout ?? Infinity, progress.recording, signal);
    // The result may have been stored just before the lock was lost, or by the next runner.
    if (isLoss(error) || isQuorateError(error, 'FENCED'))
      progress.stored ??= (await read(left()).catch(() => null))?.value;
    if (progress.stored === undefined) throw error;
  }
  assert(progress.stored !== undefined, 'a run has stored its result');
  return record.decode(progress.stored);
}

/** Runs the function under `grant` and stores its result, unless the key has one. */
async function runAndStore<Result>(
  deps: RecipeDeps & SupervisorDeps,
  grant: Grant,
  { key, work, ttl, progressTimeout, run, read, acquire, record, history }: RunSteps<Result>,
  progress: Progress,
): Promise<void> {
  const { unfinished } = deps.tasks;
  progress.stored = grant.entry(key)?.value;
  if (progress.stored !== undefined) return;
  const release = retryableReleaseOp(grant, deps.timeoutMs);
  grant.releaseOp = (): never => {
    throw invalidArgument('releaseOp cannot be used inside client.once, which needs the lock to store the result');
  };
  const owned: Owned = {
    ...ownedGrant(deps, grant),
    name: work,
    task: enclosingTasks().at(-1),
    hasCommitted: (value) => !isVoid(value),
  };
  // The limit does not apply to the write of the result, which may have to outlast an outage.
  const ended = await supervise(owned, POLICIES.once, { progressTimeout }, () => run(grant));
  if (ended.fate !== 'done') throw ended.error;
  const result = await record.encode(ended.result);
  const guarded = deps.txn().require(grant).if(cmp(key).absent());
  const store = guarded.then(put(key, result, { ttl }), release).else(get(key));
  const isOwner = grant.state === 'held' || grant.state === 'jeopardy';
  // This is retried for as long as the lock is held.
  const storing = commitWithRetries(deps, { retryIf: isTransient }, store);
  if (isOwner) {
    const end = unfinished.begin(work, grant.heldOn);
    const finished = { key, grant, storing, result, ttl, acquire, history };
    progress.recording = storeThroughOutage(deps, finished).then(end, end);
  }
  try {
    const { ok, results } = await storing;
    progress.stored = ok ? ownCopy(result) : results[0]?.value;
  } catch (error) {
    // The retry of an applied transaction finds the lock gone. This read outlasts the call's timeout and `close`.
    if (grant.wasRemoved) progress.stored = (await read({ timeout: deps.timeoutMs }).catch(() => null))?.value;
    throw error;
  }
}

/** Returns true for undefined, and for the result of `Promise.all` over tasks that return no value. */
function isVoid(result: unknown): boolean {
  const parts = [result].flat(VOID_DEPTH_MAX);
  return parts.length > 0 && parts.every((part) => part === undefined);
}

/**
 * Like `grant.releaseOp`, but the client keeps the lock after an unknown outcome, so that it can still store the result.
 * That is safe because the function has returned, and only fenced transactions follow.
 */
function retryableReleaseOp(grant: Grant, timeout: number): Op<undefined> {
  const op = grant.releaseOp();
  op.releases = {
    guards: grant.guards,
    isCacheable: false,
    assertHeld: () => grant.assertHeld(),
    onFenced: (guards, sender) => grant.onFenced(guards, sender),
    beginTxn: () => grant.beginTxn(),
    endTxn: (outcome) => grant.endTxn(outcome === 'unknown' ? 'notReleased' : outcome, { timeout }),
  };
  return op;
}

/** Acquires the lock, but first waits for this client's earlier function of the key, if that has outlived an outage. */
async function acquireAfterEarlier(
  deps: RunDeps,
  call: Pick<OnceCall, 'key' | 'mutex'> & {
    readonly work: string;
    readonly left: TimeLeft;
    readonly hooks: AcquireHooks;
  },
  own: AcquireOptions,
): Promise<Grant> {
  const { key, mutex, work, left } = call;
  const { unfinished } = deps.tasks;
  const grant = await mutex.acquireToRun(own, call.hooks);
  if (!unfinished.hasEarlier(work) || grant.entry(key) !== null) return grant;
  // The earlier call may need the lock to store its result.
  grant.leave(deps.timeoutMs).catch(() => undefined);
  // After a stop, the next request rejects with the usual error.
  await deps.tasks.untilClosing(own.signal, (until) =>
    waitAtMost(deps.clock, left().timeout ?? Infinity, unfinished.waitForEarlier(deps, work, until)),
  );
  if ((left().timeout ?? Infinity) <= 0)
    throw new QuorateError('DEADLINE_EXCEEDED', {
      outcome: 'notApplied',
      timeoutReason: 'held',
      detail: `${work} is still running`,
    });
  return acquireAfterEarlier(deps, call, { ...own, timeout: Math.max(1, left().timeout ?? Infinity) });
}
