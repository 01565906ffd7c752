/**
 * Sends the key-value calls of all simulated clients and records them in the history. A call that times out at the
 * client is recorded as indeterminate, and a later response does not change that record.
 */
import type { Caller as UserId } from '../../../../server/state/model/caller.ts';
import type { Call, Operation, Outcome } from '../../checkers/operation.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import { describeCall, describeOutcome } from './describe-call.ts';
import type { Findings } from './findings.ts';
import { isRightsRefusal } from '../checks/rights.ts';
import { type Known, HeaderChecker } from './header-checker.ts';
import { isRead, rejectionOf } from './outcome-codes.ts';
import { askedOf, isStale, type Received, send, WrongShape } from './request.ts';
import type { Sightings } from './sightings.ts';
import type { Tally } from './tally.ts';

export interface CallRequest {
  readonly client: number;
  readonly target: Target;
  readonly call: Call;
  /** The user who makes the call. Undefined means full permissions. */
  readonly user?: UserId | undefined;
  readonly timeoutMs: number;
  /** The timeout that is sent to the member, in ms after the invocation. */
  readonly deadlineMs?: number | undefined;
  /** When the client cancels the call. With 0, it is canceled before it is sent. */
  readonly cancelAfterMs?: number | undefined;
  /** Whether the client also cancels the call on the member when it times out. */
  readonly cancelsOnTimeout?: boolean;
  readonly isPhysical?: boolean;
}

export interface CallerArgs {
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly tally: Tally;
  readonly sightings: Sightings;
  /** Called for each successful response that arrives before the timeout. */
  readonly onAnswer: (operation: Operation) => void;
}

interface Open {
  readonly request: CallRequest;
  readonly startMs: number;
  readonly known: Known;
  /** The number of user and role changes that were committed at the invocation. */
  readonly usersKnown: number;
  readonly isCanceled: () => boolean;
  readonly settle: (outcome: Outcome) => void;
  isSettled: boolean;
  /** How often the member has settled the call's promise. More than once is a violation. */
  settlements: number;
}

export class Caller {
  /** The operations in order of completion. */
  readonly history: Operation[] = [];
  readonly #args: CallerArgs;
  readonly #lives = new HeaderChecker();
  #begun = 0;
  #idle = Promise.withResolvers<void>();

  constructor(args: CallerArgs) {
    this.#args = args;
  }

  get openCalls(): number {
    return this.#begun - this.history.length;
  }

  /** Resolves when no call is pending. */
  async untilIdle(): Promise<void> {
    while (this.openCalls > 0) await this.#idle.promise;
  }

  /** Sends a call and resolves with the recorded operation, at the latest when the call times out. */
  send(request: CallRequest): Promise<Operation> {
    const { deps, tally } = this.#args;
    const { client, target, call, timeoutMs, cancelAfterMs, cancelsOnTimeout = false } = request;
    deps.trace(`c${client} ${describeCall(call)} at m${target.id}`);
    this.#begun += 1;
    // An AbortController is expensive, and most calls are never canceled.
    const controller = cancelAfterMs === undefined && !cancelsOnTimeout ? undefined : new AbortController();
    const done = Promise.withResolvers<Operation>();
    const timer = deps.clock.setTimer(() => {
      open.settle({ kind: 'unknown', code: 'TIMED_OUT_HERE' });
      if (cancelsOnTimeout) controller?.abort();
    }, timeoutMs);
    const open: Open = {
      request,
      startMs: deps.clock.now(),
      known: this.#lives.known(target),
      usersKnown: request.user === undefined ? 0 : deps.rights.now,
      isCanceled: () => controller?.signal.aborted === true,
      settle: (outcome) => {
        open.isSettled = true;
        timer.cancel();
        done.resolve(this.#record(open, outcome));
      },
      isSettled: false,
      settlements: 0,
    };
    if (cancelAfterMs === 0) controller?.abort();
    else if (cancelAfterMs !== undefined) deps.clock.setTimer(() => controller?.abort(), cancelAfterMs);
    if (cancelAfterMs !== undefined) tally.add('calls taken back');
    this.#send(open, controller?.signal);
    return done.promise;
  }

  #send(open: Open, signal: AbortSignal | undefined): void {
    const { target, call, user, deadlineMs, isPhysical = false } = open.request;
    const options = {
      isPhysical,
      ...(user === undefined ? {} : { caller: user }),
      ...(deadlineMs === undefined ? {} : { deadline: open.startMs + deadlineMs }),
      ...(signal === undefined ? {} : { signal }),
    };
    try {
      send(
        target.kv,
        call,
        options,
        (read) => this.#answered(open, () => this.#receive(open, read)),
        (error) => this.#answered(open, () => this.#reject(open, error)),
      );
    } catch (error) {
      this.#report(open, `threw ${String(error)} instead of rejecting`);
      if (!open.isSettled) open.settle({ kind: 'unknown', code: 'THREW' });
    }
  }

  #answered(open: Open, outcomeOf: () => Outcome): void {
    open.settlements += 1;
    if (open.settlements > 1) {
      this.#report(open, 'settled twice');
      return;
    }
    const outcome = outcomeOf();
    this.#checkRights(open, outcome);
    if (!open.isSettled) {
      open.settle(outcome);
      return;
    }
    const { deps, tally } = this.#args;
    if (deps.targets().some(({ kv }) => kv === open.request.target.kv)) tally.add('late answers');
  }

  #receive(open: Open, read: () => Received): Outcome {
    const { target } = open.request;
    try {
      const { header, answer } = read();
      for (const complaint of this.#lives.check(target, open.known, header)) this.#report(open, complaint);
      return { kind: 'ok', revision: header.revision, answer };
    } catch (error) {
      this.#report(open, error instanceof WrongShape ? error.message : `unreadable response: ${String(error)}`);
      return { kind: 'unknown', code: 'WRONG_SHAPE' };
    }
  }

  #reject(open: Open, error: unknown): Outcome {
    const { outcome, complaint } = rejectionOf(open.request.call, error, open.request.user !== undefined);
    if (complaint !== undefined) this.#report(open, complaint);
    else if (outcome.kind === 'failed' && outcome.code === 'CANCELED' && !open.isCanceled()) {
      this.#report(open, 'canceled, although the client did not cancel it');
    }
    return outcome;
  }

  #record({ request, startMs }: Open, outcome: Outcome): Operation {
    const { deps, sightings, onAnswer } = this.#args;
    const { client, target, call } = request;
    const operation = { client, member: `m${target.id}`, call, outcome, startMs, endMs: deps.clock.now() };
    deps.trace(`c${client} ${describeOutcome(outcome)}`);
    this.history.push(operation);
    this.#count(call, outcome);
    sightings.learn(call, outcome);
    if (outcome.kind === 'ok') onAnswer(operation);
    if (this.openCalls === 0) {
      this.#idle.resolve();
      this.#idle = Promise.withResolvers();
    }
    return operation;
  }

  #count(call: Call, outcome: Outcome): void {
    const { tally } = this.#args;
    tally.add(`${nameOf(call)} ${outcome.kind}`);
    if (outcome.kind !== 'ok') tally.add(`code ${outcome.code}`);
    else if (call.kind === 'range') tally.add('reads');
    else if (call.kind === 'compact') tally.add('compactions');
  }

  /** Checks successful reads and permission errors. Unauthorized writes are detected by the checks on the log. */
  #checkRights(open: Open, outcome: Outcome): void {
    const { call, user } = open.request;
    const asked = askedOf(call);
    if (user === undefined || asked === undefined || outcome.kind === 'unknown') return;
    const { allowed, refused } = this.#args.deps.rights.since(isStale(call) ? 0 : open.usersKnown, user, asked);
    const isRefused = outcome.kind === 'failed' && isRightsRefusal(outcome.code);
    if (outcome.kind === 'ok' && isRead(call) && !allowed)
      this.#report(open, 'succeeded, although the user never had read permission');
    else if (isRefused && !refused)
      this.#report(open, `was refused (${outcome.code}), although the user had permission throughout`);
  }

  #report({ request: { client, target, call } }: Open, complaint: string): void {
    const message = `c${client} ${describeCall(call)} at m${target.id}: ${complaint}`;
    this.#args.findings.add('client', message);
    this.#args.deps.trace(`violation: ${message}`);
  }
}

function nameOf(call: Call): string {
  if (call.kind !== 'range') return call.kind;
  return call.revision > 0 ? 'old read' : `${call.read} read`;
}
