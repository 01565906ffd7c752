/**
 * The cases in which a check does not apply. Each quotes its section of contributing/recipe-contract.md,
 * and a test compares the quotes with that page.
 */
import { codeOfError } from '../../harness/error-codes.ts';
import { hasFault, LONG_GRACE_MS, type Plan, type Service } from './plan.ts';
import { type App, type Call, OwnError, type World } from './world.ts';

/** Contract, Signals: "After a steal, a forced release or a revocation, the successor can start before `signal` aborts." */
export function mayBeEvicted(plan: Plan, { options }: Service): boolean {
  return options.steal === true || hasFault(plan, 'steal', 'revoke');
}

/** Contract, Work during an outage: "A process that alone is cut off or paused loses its work after the TTL, also with `outageGrace`." */
export function mayLoseOwnership(plan: Plan, service: Service): boolean {
  return mayBeEvicted(plan, service) || hasFault(plan, 'isolate', 'pause', 'block');
}

/** Contract, Timeouts during an outage: "In a paused process, timeouts and signals are late by the length of the pause." */
export function mayBeLate(app: App): boolean {
  return app.wasPaused === true;
}

/** Contract, Work during an outage: "Signals abort when the TTL has passed, unless you set `outageGrace`." */
export function maySignalLate({ app, service }: Call): boolean {
  return service.options.outageGrace !== undefined || mayBeLate(app);
}

/** Contract, Work during an outage: "With the option, they abort when the grace period has passed too." */
export function mayLoseLease(plan: Plan, service: Service): boolean {
  return service.options.outageGrace !== LONG_GRACE_MS || mayLoseOwnership(plan, service);
}

/** Contract, Work during an outage: "A client that closes or exits before it reconnects records nothing." */
export function mayStayUnrecorded(plan: Plan, { app, service }: Call): boolean {
  return (
    mayLoseOwnership(plan, service) ||
    (app.state !== 'open' && hasFault(plan, 'down', 'quorum', 'path', 'leaderKill', 'dropReply', 'kill'))
  );
}

/**
 * Contract, Work during an outage: "the client records that when it reconnects, unless another process has taken the work"
 * Contract, Work during an outage: "The finished batch is delivered again"
 * Contract, Work during an outage: "A consumer that has started in the outage can return a finished job to the queue first."
 */
export function mayRepeat({ plan, apps }: World, earlier: Call, next: Call): boolean {
  const isRequeued = next.service.recipe === 'queue' && apps.some(({ connectedAt }) => connectedAt > earlier.startedAt);
  // Leases expire in an outage only if the members keep running.
  const isTaken = (earlier.app !== next.app || isRequeued) && hasFault(plan, 'path');
  return isTaken || next.service.recipe === 'feed' || mayStayUnrecorded(plan, earlier);
}

/** Contract, Stalled callbacks: "The run uses an attempt. | The retry starts." */
export function hasTimedOut({ service, startedAt, endedAt, isStalled }: Call, now: number): boolean {
  if (isStalled) return true;
  // The consumer starts the timer shortly before the callback.
  return (endedAt ?? now) - startedAt >= (service.options.jobTimeout ?? Infinity) - 1;
}

/** Contract, Work during an outage: "If a callback outlives its lease in an outage, the client waits up to 30 s for it" */
export function mayRunBeside(plan: Plan, earlier: Call, now: number): boolean {
  return (
    now - (earlier.lostAt ?? now) >= 30_000 || mayLoseOwnership(plan, earlier.service) || hasTimedOut(earlier, now)
  );
}

/** Contract, Timeouts during an outage: "The call then rejects with `DEADLINE_EXCEEDED` or `CANCELED`." */
export function isOwnTimeout({ options }: Service, error: unknown): boolean {
  return options.timeout !== undefined && codeOfError(error) === 'DEADLINE_EXCEEDED';
}

/**
 * Contract, Lost ownership: "Without `restart`, the call rejects with `TERM_OVERRUN`."
 * Contract, Outcome of an error: "If the callback throws, a lock's `run`, `once`, `lead` and `consume` reject with that error."
 */
export function isCallbackFailure(error: unknown): boolean {
  return error instanceof OwnError || codeOfError(error) === 'TERM_OVERRUN';
}

/** Contract, Work during an outage: "Without `outageGrace` or `restart`, `lead` rejects if a call times out in its callback before the term is lost." */
export function mayLeaveElection({ recipe, options }: Service, error: unknown): boolean {
  return (
    recipe === 'lead' &&
    options.outageGrace === undefined &&
    ['DEADLINE_EXCEEDED', 'UNAVAILABLE'].includes(codeOfError(error))
  );
}

/**
 * Contract, Work during an outage: "A call that times out while its client is connected is a failure of the work, unless a pause explains the timeout."
 * Contract, Work during an outage: "A job also fails if it has lost a lock that it acquired with `steal`."
 * Contract, Stalled callbacks: "A stall is a failure of the work, even if the callback returns afterward."
 */
export function isFailureOfWork(call: Call, now: number): boolean {
  return (
    isCallbackFailure(call.error) ||
    (call.hasTimedOutConnected === true && call.hasTimedOutInBlock !== true) ||
    call.isSuperseded === true ||
    hasTimedOut(call, now)
  );
}

/** Contract, Work during an outage: "With `outageGrace`, `jobTimeout` and `progressTimeout` do not count an outage." */
export function mayStallLate({ app, service }: Call): boolean {
  return service.options.outageGrace !== undefined || mayBeLate(app);
}

/** Contract, Giving up a lease: "The client retries the revocation until `client.close()`." */
export function mayLeaveLease(app: App): boolean {
  return app.state !== 'open';
}

/** Contract, Closing inside a callback: "The client closes when the callback returns." */
export function mayStayOpenMs(isAwaitedByCallback: boolean, timeout: number): number {
  return isAwaitedByCallback ? timeout + 1_000 : 0;
}
