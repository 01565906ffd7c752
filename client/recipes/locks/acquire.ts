/**
 * Acquires a grant: a lock, semaphore permits or leadership. The client picks the request's ID, so retries are
 * idempotent. After a failed acquire, the client releases the request. If the release fails too, the client stops using
 * that lease for new requests, so that the lease ends and the cluster removes the request.
 */
import type { LoggerDeps } from '../../lib/logger.ts';
import type { Lease } from '../../api/lease.ts';
import { isStillHeld } from '../../api/outage-grace.ts';
import { checkBytesOfAnyRealm } from '../../api/requests.ts';
import { whenHeld } from '../../api/when-held.ts';
import type { CallOptions, ClientState } from '../../calls/caller.ts';
import type { DroppedCalls } from '../../calls/dropped-calls.ts';
import { withTimeout } from '../../calls/waiting.ts';
import type { DisconnectOptions } from '../../core/disconnect-options.ts';
import type { LeaseId } from '../../core/ids.ts';
import { type LeaseTerms, leaseTermsOf } from '../../core/lease-terms.ts';
import { checkMs, checkInteger, INT32_MAX, INT32_MIN, UINT32_MAX } from '../../core/numbers.ts';
import { checkOptions, type NamesOf } from '../../core/option-names.ts';
import type { OutageOptions } from '../../core/outage-options.ts';
import { invalidArgument, isQuorateError, isUnavailable, QuorateError } from '../../core/quorate-error.ts';
import type { TokenMonitor } from '../../core/token-monitor.ts';
import { tracedAttempt } from '../../core/trace-context.ts';
import { randomId } from '../../lib/random.ts';
import { type Bytes, bufferFrom } from '../../wire/bytes.ts';
import {
  grantAcquire,
  type AcquireResponse,
  type AcquireFields,
  type AwaitResponse,
  type ReleaseFlags,
} from '../../wire/grant-wire.ts';
import { boundsOf } from '../../wire/key-range.ts';
import type { Request } from '../../wire/request.ts';
import type { Admission, Leave } from '../runtime/admission.ts';
import { awaitEvent, type EventDeps } from './await-event.ts';
import type { BackgroundReleases } from './background-releases.ts';
import type { CrowdLimits } from './crowd-limits.ts';
import { waitInCrowd, type WhileCrowded } from './crowded-wait.ts';
import { EarlyAcquire } from './early-acquire.ts';
import { LockLeaseUse, releaseAbandoned } from './release.ts';
import type { Turn } from './request-order.ts';
import { isTimeout, queueTimeout, throwWithTimeoutReason } from './timeout-reason.ts';
import { Grant, type GrantArgs } from './grant.ts';
import { type GrantKind, type GrantTracer, withSpan, traceGrant } from './grant-trace.ts';
import { keysToRead, type ReadDeps, readValues } from './grant-values.ts';
import type { LeaseUse } from '../runtime/lease-pool.ts';
import type { EndLoop } from '../supervision/closing.ts';
import type { RunningTasks } from '../supervision/running-tasks.ts';
import { type SharedLeaseDeps, underLease, underSharedLease } from '../runtime/under-lease.ts';
import { withRetries } from '../runtime/retry.ts';
import type { WorkReports } from '../reports/work-reports.ts';

export interface GrantDeps extends EventDeps, ReadDeps, SharedLeaseDeps, LoggerDeps {
  readonly state: () => ClientState;
  readonly admission: Admission;
  readonly crowds: CrowdLimits;
  readonly dropped: DroppedCalls;
  /** The client's default call timeout. */
  readonly timeoutMs: number;
  /** The number of locks that the client's mutexes currently cache (`keepFor`). */
  readonly cachedLocks: { count: number };
  /** The number of the client's open `election.observe` iterators. */
  readonly observers: { count: number };
  readonly tokenMonitor: TokenMonitor;
  readonly tasks: RunningTasks;
  readonly endLoop?: EndLoop;
  /** @internal */
  readonly backgroundReleases?: BackgroundReleases;
  /** @internal */
  readonly reports?: WorkReports;
  /** The client's name, or its host name and process ID. */
  readonly instance: string;
}

/**
 * Marks the options of an acquire whose caller calls `Grant.start` before the application gets the lock. It is no parameter,
 * because `run` calls the public `acquire`, which an application may wrap or stub.
 */
export const STARTS_LATER = Symbol('starts later');

/** The parts of an acquire that `once` supplies. */
export interface AcquireHooks {
  /** Set if the call has been admitted already. */
  readonly admitted?: Leave | undefined;
  readonly whileCrowded?: WhileCrowded;
}

/** Options for acquiring a lock or semaphore permits. */
export interface AcquireOptions extends DisconnectOptions, OutageOptions {
  /** The TTL of the lock's lease in milliseconds, which is how long a dead holder blocks others. Default: 10,000. */
  readonly ttl?: number;
  /** Attaches the lock to this lease instead of one that the client manages. Do not combine it with `ttl`. */
  readonly lease?: Lease;
  /** How long to wait for the lock, in milliseconds, before rejecting with DEADLINE_EXCEEDED. Default: Infinity. */
  readonly timeout?: number;
  /** Cancels the wait with CANCELED. Later, it aborts the `stopSignal` of a `run` callback but releases nothing. */
  readonly signal?: AbortSignal;
  /** Waiters with a higher priority go first, equal ones in arrival order. -1,000,000 to 1,000,000. Default: 0. */
  readonly priority?: number;
  /** If the lock is lost rather than released, blocks the next holder for this many ms, up to an hour. Default: 0. */
  readonly lockDelay?: number;
  /**
   * A description of the holder that operators see when they inspect the lock. At most 4,096 bytes. Default: the
   * client's `name`, or else its host name and process ID.
   */
  readonly metadata?: Bytes;
  /** Up to 128 keys whose values arrive with the lock, which saves a read. See {@link Grant.entry}. Default: none. */
  readonly read?: readonly Bytes[];
}

/** What to acquire. Only a semaphore sets `weight` (default: 1) and `capacity`, and only an election sets `value`. */
export interface GrantSpec
  extends AcquireHooks,
    Pick<AcquireFields, 'names' | 'mode' | 'steal' | 'expiry'>,
    Partial<Pick<AcquireFields, 'weight' | 'capacity' | 'value'>> {
  readonly target: GrantKind;
  /** Orders the request after the client's earlier requests for the same lock. */
  readonly turn?: Turn;
  /** @internal Replaces the attempts under a lease, for an expiring lock. */
  readonly attempts?: (call: AcquireCall, terms: LeaseTerms) => Promise<Grant | null>;
  /** Called on release of an exclusive lock. Returns true if it cached the lock for reuse, which keeps it held. */
  readonly keep?: (grant: GrantArgs, options: AcquireOptions) => boolean;
}

/** How many fencing tokens a cached lock (`keepFor`) reserves, one per reuse. This is the cluster's maximum. */
export const RESERVED_TOKENS = 256;

export const ACQUIRE_OPTIONS: NamesOf<AcquireOptions> = {
  ttl: true,
  releaseOnDisconnect: true,
  outageGrace: true,
  lease: true,
  timeout: true,
  signal: true,
  priority: true,
  lockDelay: true,
  metadata: true,
  read: true,
};

/** A client's name has no limit, so it is cut to this many characters to fit into the metadata of a lock. */
export const NAME_LENGTH_MAX = 256;
const ATTEMPT_WORDS = 4;
const NO_VALUE = Buffer.alloc(0);

/** Acquires a lock, permits or leadership, waiting in the queue if necessary. */
export async function acquireGrant(deps: GrantDeps, spec: GrantSpec, options: AcquireOptions): Promise<Grant> {
  const grant = await tryGrant(deps, spec, options, true);
  if (grant === null)
    throw new QuorateError('UNRECOGNIZED', { detail: 'the member neither granted nor queued the request' });
  return grant;
}

/** Acquires a lock or permits. Unless `mayWait` is set, returns null if they are held or have waiters. */
export function tryGrant(
  deps: GrantDeps,
  spec: GrantSpec,
  options: AcquireOptions,
  mayWait = false,
): Promise<Grant | null> {
  const { lease, timeout = Infinity } = options;
  checkAcquireOptions(spec.target, options);
  checkMs('timeout', timeout);
  const terms = leaseTermsOf(options);
  if (lease !== undefined && options.releaseOnDisconnect !== undefined && terms.reconnectMs !== lease.graceMs)
    throw invalidArgument('releaseOnDisconnect differs from that of the given lease: pass it to client.lease.grant');
  if (lease !== undefined && options.outageGrace !== undefined && terms.outageGraceMs !== lease.outage?.ms)
    throw invalidArgument('outageGrace differs from that of the given lease: pass it to client.lease.grant');
  // The member enforces the real limits. These checks only keep the values from overflowing their protobuf fields.
  if (spec.weight !== undefined) checkInteger('weight', spec.weight, 1, UINT32_MAX);
  checkInteger('lockDelay', options.lockDelay ?? 0, 0, UINT32_MAX);
  checkInteger('priority', options.priority ?? 0, INT32_MIN, INT32_MAX);
  if (options.metadata !== undefined) checkBytesOfAnyRealm('metadata', options.metadata);
  const keys = keysToRead(options.read);
  let refusal = spec.admitted === undefined ? deps.admission.refusal(options) : undefined;
  if (refusal === undefined && mayWait) refusal = surplusRefusal(deps, spec, options);
  if (refusal !== undefined) {
    // A dropped call rejects only at its deadline, and must not hold up later requests for the lock until then.
    spec.turn?.pass();
    return refusal;
  }
  const tracer = traceGrant({ target: spec.target, mode: spec.mode, names: spec.names.length });
  const grant = deps.tasks.untilClosing(options.signal, (signal) => {
    const deadlineAt = deps.clock.now() + timeout;
    const start = (leave: Leave): Promise<Grant | null> => {
      const call = { spec, mayWait, options, keys, signal, deadlineAt, tracer, leave };
      const acquiring =
        lease === undefined
          ? (spec.attempts?.(call, terms) ?? attemptWithPool(deps, call, terms))
          : attemptOnce(deps, newAttempt(deps, call), { lease, isRetired: false, end: () => undefined });
      acquiring.catch(leave);
      return acquiring;
    };
    return spec.admitted !== undefined ? start(spec.admitted) : deps.admission.run(deadlineAt, signal, start);
  });
  return (tracer === undefined ? grant : traceRefusal(tracer, grant)).catch(throwWithTimeoutReason);
}

/** A steal does not wait, and a waiter of `once` can get its result without the lock. */
function surplusRefusal(deps: GrantDeps, spec: GrantSpec, options: AcquireOptions): Promise<never> | undefined {
  const { timeout, signal } = options;
  if (timeout === undefined || spec.steal === true || spec.whileCrowded !== undefined || signal?.aborted === true)
    return undefined;
  return deps.crowds.isSurplus(spec, options) ? deps.dropped.refuse(timeout, signal, 'held') : undefined;
}

/** Reports the options that would have no effect. */
export function checkAcquireOptions(target: GrantKind, options: AcquireOptions): void {
  checkOptions(`the ${target}`, options, ACQUIRE_OPTIONS);
  if (options.lease !== undefined && options.ttl !== undefined)
    throw invalidArgument(`"ttl" has no effect on the ${target} together with "lease": pass it to client.lease.grant`);
}

async function traceRefusal(tracer: GrantTracer, pending: Promise<Grant | null>): Promise<Grant | null> {
  try {
    const grant = await pending;
    if (grant === null) tracer.refused();
    return grant;
  } catch (error) {
    tracer.refused(error);
    throw error;
  }
}

export interface AcquireCall {
  readonly spec: GrantSpec;
  readonly mayWait: boolean;
  readonly options: AcquireOptions;
  readonly keys: readonly Buffer[];
  /** Aborts with the `signal` option, and when `client.close` ends the call. */
  readonly signal: AbortSignal;
  readonly deadlineAt: number;
  readonly tracer: GrantTracer | undefined;
  readonly leave: Leave;
}

/** One acquire request of a call, with the client's state from before the request was sent. */
export interface Attempt extends AcquireCall {
  readonly id: string;
  readonly unknownOutcomes: number;
  readonly checkToken: (token: number) => void;
  /** False until the cluster may have the request, which then needs a release. */
  mayExist: boolean;
  hasTimedOutInCrowd?: boolean;
}

export function newAttempt({ random, caller, tokenMonitor }: GrantDeps, call: AcquireCall): Attempt {
  const id = tracedAttempt(randomId(random, ATTEMPT_WORDS), call.tracer?.traceparent ?? '');
  const { unknownOutcomes } = caller.writes;
  return { id, unknownOutcomes, checkToken: tokenMonitor.expectGrant(), mayExist: false, ...call };
}

function attemptWithPool(deps: GrantDeps, call: AcquireCall, terms: LeaseTerms): Promise<Grant | null> {
  const { spec, signal } = call;
  const { lockDelay } = call.options;
  const timeout = call.deadlineAt - deps.clock.now();
  let early: EarlyAcquire<Attempt> | undefined;
  const send = (lease: LeaseId): typeof early => {
    if (signal.aborted || spec.turn?.isNext() === false) return undefined;
    const attempt = newAttempt(deps, call);
    attempt.mayExist = true;
    early = new EarlyAcquire(deps, attempt, acquireRequest(deps, attempt, lease));
    return early;
  };
  // A steal cannot be withdrawn, and `releaseOnDisconnect` covers a lock only once its lease is bound to a connection.
  // A lease request with `outageGrace` may have to be repeated without it.
  const needsLeaseFirst = spec.steal === true || terms.reconnectMs !== undefined || terms.outageGraceMs !== undefined;
  const sendEarly = needsLeaseFirst ? undefined : send;
  const options = { terms, lockDelay, nameCount: spec.names.length, timeout, signal, sendEarly };
  return underSharedLease(deps, options, (use) => {
    const sent = early?.isWithdrawn === false ? early : undefined;
    early = undefined;
    return attemptOnce(deps, sent?.attempt ?? newAttempt(deps, call), use, sent);
  });
}

async function attemptOnce(
  deps: GrantDeps,
  attempt: Attempt,
  leaseUse: LeaseUse,
  early?: EarlyAcquire<Attempt>,
): Promise<Grant | null> {
  const { id, spec, options, keys, deadlineAt, unknownOutcomes, checkToken } = attempt;
  const use = new LockLeaseUse(leaseUse, id);
  const { lease } = use;
  const { lapses } = lease;
  const { writes } = deps.caller;
  lease.locks.mayDelay ||= (options.lockDelay ?? 0) > 0;
  try {
    const either = attempt.signal === deps.tasks.stopSignal ? deps.tasks.stopSignalOr(lease.signal) : undefined;
    const granted = await underLease(
      lease,
      attempt.signal,
      (signal) => queued(deps, attempt, lease, signal, early),
      either,
    );
    if (granted === undefined) {
      use.end(true);
      return null;
    }
    lease.locks.endWait(id, 'granted');
    const { response, hasWaited } = granted;
    const { token, slots, change, entries } = response;
    const values =
      entries !== undefined || keys.length === 0
        ? { keys, entries: entries ?? [] }
        : await underLease(lease, attempt.signal, (signal) =>
            readValues(deps, keys, { signal, timeout: Math.max(1, deadlineAt - deps.clock.now()) }),
          );
    if (lease.hasLapsedSince(lapses)) await confirm(deps, attempt, lease, response, lapses);
    lease.assertAlive();
    checkToken(token);
    const { names, keep } = spec;
    // With `keepFor`, the client keeps a released lock for reuse. Do not keep it if this acquire had to wait, as other
    // waiters are likely. Nor keep it after a write with an unknown outcome: only a release in the Raft log ensures
    // that the write cannot be applied during the lock's next use.
    const isCacheable = keep !== undefined && !hasWaited;
    return new Grant({
      deps,
      use,
      names,
      attempt: id,
      token,
      slots,
      change,
      values,
      lockDelay: options.lockDelay ?? 0,
      startsLater: STARTS_LATER in options,
      isSteal: spec.steal,
      tracer: attempt.tracer,
      keep: isCacheable ? (grant) => writes.unknownOutcomes === unknownOutcomes && keep(grant, options) : undefined,
    });
  } catch (error) {
    spec.turn?.rejoin();
    if (!isQuorateError(error, 'LEASE_NOT_FOUND')) {
      const releasing = withdraw(deps, attempt, use, error);
      if (releasing !== undefined) await releasing;
      // A closing client ends its leases, and no new lease would follow.
      if (isQuorateError(error, 'LEASE_LOST') && options.lease === undefined) deps.tasks.assertMayStart();
      throw error;
    }
    // The lease ended in the cluster before the client noticed. Remove it from the pool, so no new lock uses it.
    use.end(false);
    throw new QuorateError('LEASE_LOST', { detail: `lease ${lease.id} has ended`, cause: error });
  }
}

/** Releases a failed attempt in the background. Returns a promise if the call must wait for that release. */
function withdraw(deps: GrantDeps, attempt: Attempt, use: LockLeaseUse, error: unknown): Promise<unknown> | undefined {
  const { id, spec, signal, deadlineAt } = attempt;
  if (!attempt.mayExist) {
    use.end(true);
    return undefined;
  }
  if (isTimeout(error)) use.lease.locks.endWait(id, 'timedOut');
  const released = releaseAbandoned(deps, id, use, withdrawalOf(attempt, error));
  // A call whose wrapper has canceled the wait succeeds without the lock, and its process may then exit at once.
  if (spec.whileCrowded === undefined || !isQuorateError(error, 'CANCELED')) return undefined;
  const timeout = Math.max(1, Math.min(deps.timeoutMs, deadlineAt - deps.clock.now()));
  return withTimeout(deps.clock, { signal, timeout }, released).catch(() => undefined);
}

/** Returns the flags for the release of a failed attempt. Members count the timeouts, to find overloaded and blocked locks. */
export function withdrawalOf({ spec, hasTimedOutInCrowd }: Attempt, error: unknown): ReleaseFlags {
  const flags: ReleaseFlags = spec.expiry === undefined ? {} : { unlessExtended: true };
  if (hasTimedOutInCrowd === true) return { ...flags, timedOut: true };
  return isTimeout(error) ? flags : { ...flags, canceled: true };
}

/**
 * Has the cluster confirm a new lock if its lease has lapsed since the request, when it had `lapses`. The response can be
 * older than a steal, and the confirmation of the lease covers only the locks that the client already had.
 */
async function confirm(
  deps: GrantDeps,
  attempt: Attempt,
  lease: Lease,
  { token, change }: Pick<AcquireResponse, 'token' | 'change'>,
  lapses: number,
): Promise<void> {
  const held = { attempt: attempt.id, name: attempt.spec.names[0] as Buffer, change, token };
  const left = (): number => Math.max(1, attempt.deadlineAt - deps.clock.now());
  let checked = lapses;
  while (lease.hasLapsedSince(checked)) {
    await whenHeld(lease, { signal: attempt.signal, timeout: left() });
    checked = lease.lapses;
    const isHeld = await underLease(lease, attempt.signal, (signal) =>
      withRetries(deps, { signal, timeout: left() }, (options) => isStillHeld(deps, held, options)),
    );
    if (!isHeld) throw new QuorateError('GRANT_LOST', { detail: 'the lock was removed during an outage' });
  }
}

export interface Granted {
  readonly response: Omit<AcquireResponse, 'place' | 'holder'>;
  readonly hasWaited: boolean;
}

/** Sends the acquire request and waits for the lock. Returns undefined if it is held and waiting is not allowed. */
export async function queued(
  deps: GrantDeps,
  attempt: Attempt,
  lease: Lease | undefined,
  signal: AbortSignal,
  early?: EarlyAcquire<Attempt>,
): Promise<Granted | undefined> {
  const { caller, clock } = deps;
  const { id, spec, tracer, deadlineAt } = attempt;
  let hasTurn = false;
  // An earlier request that is not submitted within this tick may itself wait to be admitted.
  if (spec.turn?.isNext() === false) clock.defer(() => hasTurn || attempt.leave());
  if (spec.turn !== undefined) await spec.turn.wait({ signal, timeout: deadlineAt - clock.now() });
  hasTurn = true;
  while (lease?.isInGrace === true) await lease.whenDecided({ signal, timeout: Math.max(1, deadlineAt - clock.now()) });
  lease?.assertAlive();
  const sentAt = clock.now();
  const retryIf = (error: QuorateError): boolean => {
    attempt.mayExist ||= error.outcome !== 'notApplied';
    return isUnavailable(error);
  };
  const sent = withRetries(
    deps,
    { signal, timeout: deadlineAt - clock.now(), retryIf },
    // A request in a variable would keep its block of the Buffer pool for the whole wait.
    (options) => early?.receive(options) ?? caller.call(acquireRequest(deps, attempt, lease?.id), options),
  );
  spec.turn?.pass();
  const place = await sent;
  attempt.mayExist = true;
  attempt.leave();
  if (place.place === 0) return undefined;
  const [name] = spec.names;
  if (place.token > 0 || name === undefined) return { response: place, hasWaited: false };
  tracer?.waitsFor(place.holder);
  const read = storedKeys(deps, attempt);
  const fields = { attempt: id, name, change: place.change, until: 'granted', read } as const;
  const wait = (options: CallOptions): Promise<AwaitResponse | undefined> =>
    awaitEvent(deps, fields, { notice: place.notice, tracer, ...options });
  const leaveCrowd = place.crowded === true ? deps.crowds.join(spec, attempt.options, place.holder) : undefined;
  const onWithdrawn = (): void => {
    attempt.mayExist = false;
    leaveCrowd?.('late');
  };
  const inCrowd = (own: AbortSignal): Promise<AwaitResponse | undefined> =>
    waitInCrowd(deps, { id, name, sentAt, deadlineAt, signal: own, onWithdrawn }, wait);
  const waiting =
    place.crowded === true
      ? (spec.whileCrowded?.(signal, inCrowd) ?? inCrowd(signal))
      : wait({ signal, timeout: deadlineAt - clock.now() });
  const response = await waiting.catch((error: unknown) => {
    const isLate = isQuorateError(error, 'DEADLINE_EXCEEDED');
    leaveCrowd?.(isLate ? 'late' : 'failed');
    if (!isLate) throw error;
    attempt.hasTimedOutInCrowd = place.crowded === true;
    const create = (): QuorateError => queueTimeout(deps.state(), spec.names);
    throw attempt.mayExist ? create() : deps.dropped.withFewStacks(create);
  });
  leaveCrowd?.(response === undefined ? 'failed' : 'granted');
  if (response === undefined)
    throw new QuorateError('GRANT_LOST', { detail: 'the acquire request was removed from the queue while waiting' });
  tracer?.waitsFor(response.holder);
  return { response, hasWaited: true };
}

function acquireRequest(deps: GrantDeps, attempt: Attempt, lease: LeaseId | undefined): Request<AcquireResponse> {
  const { id, spec, mayWait, options, tracer } = attempt;
  const { instance, notices } = deps;
  const { names, mode, weight = 1, capacity = 0, value = NO_VALUE } = spec;
  const {
    priority = 0,
    lockDelay: lockDelayMs = 0,
    metadata: description = instance.slice(0, NAME_LENGTH_MAX),
  } = options;
  const metadata = bufferFrom(description);
  const fields: AcquireFields = {
    attempt: id,
    names,
    lease,
    mode,
    weight,
    capacity,
    priority,
    lockDelayMs,
    tokens: spec.keep === undefined ? 1 : RESERVED_TOKENS,
    metadata,
    value,
    mayWait,
    steal: spec.steal,
    expiry: spec.expiry,
    read: storedKeys(deps, attempt),
  };
  return withSpan(
    tracer,
    grantAcquire(fields, () => notices.expect(id, 'granted')),
  );
}

/** Returns the keys of the `read` option with their namespace. */
function storedKeys({ requests }: GrantDeps, { keys }: Attempt): Buffer[] {
  return keys.map((key) => bufferFrom(boundsOf(requests.namespace, key).key));
}
