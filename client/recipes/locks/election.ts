import { ownCopy } from '#common/own-copy.js';
import { closableIterator } from '../../api/closable-iterator.js';
import type { Op } from '../../api/txn.js';
import type { Caller, CallOptions } from '../../calls/caller.js';
import type { ObserveStream } from '../../calls/stream/observe-stream.js';
import { retryLoop } from '../../calls/retry-loop.js';
import { checkCapacity } from '../../core/capacity.js';
import { describeTimeouts } from '../../calls/timeout-errors.js';
import { defineHolder, holderOf } from '../../core/holder.js';
import { stillHeld } from '../../core/lock-loss.js';
import { invalid } from '../../core/numbers.js';
import { checkOptions } from '../../core/option-names.js';
import { isQuorateError, messageOf, QuorateError } from '../../core/quorate-error.js';
import { printAsJson, printedBytes, withJson } from '../../lib/printing.js';
import { onAbort } from '../../lib/on-abort.js';
import { checkBytesOfAnyRealm } from '../../api/requests.js';
import { warnIfSeconds } from '../../core/durations.js';
import { reportLateError } from '../runtime/late-errors.js';
import { type Bytes, bufferFrom } from '../../wire/bytes.js';
import type { KeyValue } from '../../wire/key-value.js';
import type { Guard } from '../../wire/txn-wire.js';
import { acquireGrant, type AcquireOptions, type GrantDeps } from './acquire.js';
import type { Grant, GrantState } from './grant.js';
import { checkFunction } from '../runtime/arguments.js';
import { withUnknownOutcome } from '../runtime/outcome.js';
import { afterAbort, checkStopTimeout } from '../runtime/stopping.js';
import { isUnreachable } from '../runtime/unreachable.js';
import { startWhenHeld } from './run-under.js';
import { enforceStopTimeout, OVERRUN_MS } from './stop-timeout.js';

/** Options of {@link Election.lead}. `signal` cancels campaigning, and aborts the `stopSignal` of a current term. */
export interface LeadOptions extends AcquireOptions {
  /** The value that observers see while this candidate leads, at most 4,096 bytes. Default: empty. */
  readonly value?: Bytes;
  /** How many ms the callback may run after the term is lost, before `lead` throws TERM_OVERRUN. Default: 5,000. */
  readonly stopTimeout?: number;
  /**
   * Ends the term if the callback still runs `stopTimeout` ms after its `stopSignal` has aborted. Default: false, so the
   * term lasts until the callback returns or `client.close` times out.
   */
  readonly forceResign?: boolean;
}

type Body<Result> = (term: Term) => Promise<Result> | Result;
type Outcome<Result> = { readonly kind: 'done'; readonly result: Result } | { readonly kind: 'lost' };

/** One period of leadership, passed to the callback of {@link Election.lead}. It is unrelated to Raft terms. */
export class Term {
  readonly #grant: Grant;
  readonly #ending = new AbortController();
  #isStopped = false;

  /** @internal */
  constructor(grant: Grant) {
    this.#grant = grant;
    grant.whenLost(() => this.#ending.abort(grant.signal.reason));
    onAbort(this.signal, () => this.requestStop(this.signal.reason));
  }

  /** The fencing token, which is higher than that of every earlier term. */
  get token(): number {
    return this.#grant.token;
  }
  /**
   * Aborts with GRANT_LOST when the leadership is lost or the client starts closing. A closing client keeps the
   * leadership until the callback of `lead` returns or the timeout of `close` passes.
   */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }
  /**
   * Aborts only when the leadership is lost. Pass it to calls that should finish while the client closes. Always set;
   * optional so that older fakes compile.
   */
  declare readonly lostSignal?: AbortSignal;
  /**
   * Aborts whenever the callback should return: together with {@link Term.signal}, and also when the `signal` option of
   * `lead` aborts. In that case the term lasts until the callback has returned, unless `forceResign` is set.
   */
  get stopSignal(): AbortSignal {
    return this.#grant.stopSignal;
  }
  /** See {@link Grant.state}. */
  get state(): GrantState {
    return this.#grant.state;
  }
  /** See {@link Grant.remainingMs}. */
  get remainingMs(): number {
    return this.#grant.remainingMs;
  }
  /** The unique ID of this candidacy, in the form that {@link Term.resign} takes as `to`. */
  get attempt(): string {
    return this.#grant.attempt;
  }
  /** Returns the entry that a key of the `read` option had at the start of this term. See {@link Grant.entry}. */
  entry(key: Bytes): KeyValue | null {
    return this.#grant.entry(key);
  }
  /** Throws GRANT_LOST or LEASE_AT_RISK unless this candidate still leads. See {@link Grant.assertHeld}. */
  assertHeld(): void {
    this.#grant.assertHeld();
  }
  /** Waits while the leadership is at risk. See {@link Grant.whenHeld}. */
  whenHeld(options: CallOptions = {}): Promise<void> {
    return this.#grant.whenHeld(options);
  }
  /** Publishes a new value to observers. Rejects with GRANT_LOST or GRANT_NOT_FOUND if the term has ended. */
  proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    return this.#grant.proclaim(valueFrom(value), options);
  }
  /**
   * Gives up the leadership, and resolves with false if it was already lost. `to` is the candidacy ID (`attempt`) of
   * the candidate to lead next; if it is not waiting, the call rejects with GRANT_NOT_FOUND and the term continues.
   */
  resign({ to = '', ...options }: { readonly to?: string } & CallOptions = {}): Promise<boolean> {
    return to === '' ? this.#grant.release(options) : this.#grant.handOver(to, options);
  }
  /** Returns an operation that resigns together with a transaction's writes. See {@link Grant.releaseOp}. */
  releaseOp(): Op<undefined> {
    return this.#grant.releaseOp();
  }
  toJSON(): object {
    return this.#grant.toJSON();
  }
  static {
    defineHolder(this.prototype, (term) => #grant in term && holderOf(term.#grant));
    printAsJson(Term);
    Object.defineProperty(Term.prototype, 'lostSignal', {
      get(this: Term): AbortSignal {
        return this.#grant.signal;
      },
    });
  }
  /** @internal Aborts `stopSignal`. */
  requestStop(reason: unknown): void {
    this.#grant.requestStop(reason);
  }
  /** @internal Aborts `signal` because the client is closing. */
  stop(): void {
    this.#isStopped = true;
    this.#ending.abort(stillHeld('the client is closing'));
  }
  /** @internal */
  get isStopped(): boolean {
    return this.#isStopped;
  }
  /** @internal */
  onFenced(guards: readonly Guard[] | undefined, sender: Caller): void {
    this.#grant.onFenced(guards, sender);
  }
  /** @internal */
  get guards(): readonly Guard[] {
    return this.#grant.guards;
  }
}

/** The leader of an election: its proclaimed value and the ID of its candidacy. */
export interface Leader {
  readonly value: Uint8Array;
  readonly attempt: string;
}

/** An item of {@link Election.observe}: the leader with its fencing token as `term`, or null if there is no leader. */
export type Observation = { readonly leader: Leader; readonly term: number } | null;

/** Elects one leader at a time among the candidates that use the same name. */
export class Election {
  static {
    describeTimeouts(this, 'election', { lead: 1 });
  }

  readonly #deps: GrantDeps;
  readonly #name: Buffer;
  readonly #openStream: () => ObserveStream;
  /** A `lead` callback still running `stopTimeout` ms after leadership was lost. `lead` rejects until it settles. */
  #overrun: Promise<unknown> | undefined;
  #isLeading = false;

  /** @internal */
  constructor(deps: GrantDeps, name: Buffer, openStream: () => ObserveStream) {
    this.#deps = deps;
    this.#name = name;
    this.#openStream = openStream;
  }

  /**
   * Campaigns, runs `body` as the leader, then resigns and returns the result of `body`. If the term is lost, campaigns
   * again and reruns `body`, once the previous run has settled. With `outageGrace`, it also does so if `body` fails
   * because the cluster is unreachable.
   *
   * Rejects with the error that `body` throws while it leads, with TERM_OVERRUN if `body` outlives a lost term by
   * `stopTimeout`, with GRANT_OWNED if this object is already in `lead`, or with CANCELED or CLOSED.
   *
   * @example
   * ```ts
   * await client.election('indexer').lead(async (term) => {
   *   while (!term.stopSignal.aborted) await indexNextBatch(term.token);
   * });
   * ```
   */
  async lead<Result>(body: (term: Term) => Promise<Result> | Result, options: LeadOptions = {}): Promise<Result> {
    if (this.#isLeading || this.#overrun !== undefined) {
      throw new QuorateError('GRANT_OWNED', {
        detail:
          'this Election object is already campaigning or leading, or the callback of its last term is still running',
      });
    }
    checkFunction('the callback of election.lead', body);
    checkStopTimeout(options.stopTimeout);
    warnIfSeconds(this.#deps.logger, 'election.lead', 'stopTimeout', options.stopTimeout);
    const { forceResign = false } = options;
    if (typeof forceResign !== 'boolean') throw invalid('forceResign must be true or false', forceResign);
    let hasStarted = false;
    const start: Body<Result> = (term) => {
      hasStarted = true;
      return body(term);
    };
    this.#isLeading = true;
    try {
      for (;;) {
        const outcome = await this.#term(start, options);
        if (outcome.kind === 'done') return outcome.result;
      }
    } catch (error) {
      throw hasStarted ? withUnknownOutcome(error) : error;
    } finally {
      this.#isLeading = false;
    }
  }

  async #term<Result>(body: Body<Result>, options: LeadOptions): Promise<Outcome<Result>> {
    const { tasks, timeoutMs } = this.#deps;
    tasks.assertOpen();
    return startWhenHeld<Outcome<Result>, Grant>(this.#deps, options, {
      acquire: (own) => this.#campaign(own),
      start: async (grant) => {
        const term = new Term(grant);
        if (!tasks.stopSignal.aborted) return tasks.run(term, () => this.#work(grant, term, body, options));
        // A closing client begins no term, even for a running callback.
        await grant.leave(timeoutMs).catch(() => undefined);
        return { kind: 'lost' };
      },
    });
  }

  async #work<Result>(grant: Grant, term: Term, body: Body<Result>, options: LeadOptions): Promise<Outcome<Result>> {
    const { forceResign, stopTimeout = OVERRUN_MS, signal } = options;
    const cleanUp = enforceStopTimeout(this.#deps, term, grant, {
      signal,
      stopTimeout: forceResign ? stopTimeout : Infinity,
    });
    // `close` can find the callback that awaits it only while each of these promises has one handler.
    const work = (async () => body(term))()
      .finally(cleanUp)
      .catch((error: unknown) => {
        if (grant.signal.aborted || term.isStopped)
          reportLateError(this.#deps.logger, `an ended term of ${grant.label}`, error);
        throw error;
      });
    try {
      const result = await this.#settled(work, grant, options);
      const loss = await grant.finish(this.#deps.timeoutMs);
      // A callback that was stopped by `close` may have returned early, so its result does not count.
      return term.isStopped || loss !== undefined ? { kind: 'lost' } : { kind: 'done', result };
    } catch (error) {
      // An error after the loss of the term was most likely caused by that loss, so campaign again.
      if (term.state === 'lost' && !isQuorateError(error, 'TERM_OVERRUN') && options.signal?.aborted !== true) {
        return { kind: 'lost' };
      }
      const isOutage =
        grant.heldOn.outage !== undefined && options.signal?.aborted !== true && isUnreachable(this.#deps, error);
      if (isOutage) this.#deps.logger.warn(`the leader of ${grant.label} campaigns again: ${messageOf(error)}`);
      await grant.leave(this.#deps.timeoutMs).catch(() => undefined);
      if (isOutage) return { kind: 'lost' };
      if (term.isStopped && !isQuorateError(error, 'TERM_OVERRUN')) return { kind: 'lost' };
      throw error;
    }
  }

  #campaign({
    value = '',
    stopTimeout: _stopTimeout,
    forceResign: _forceResign,
    ...options
  }: LeadOptions): Promise<Grant> {
    const spec = { target: 'election', names: [this.#name], mode: 'exclusive', value: valueFrom(value) } as const;
    // TOO_MANY_WAITING means that the client's other calls have piled up, as in an outage. Keep campaigning.
    const retryIf = ({ code }: QuorateError): boolean => code === 'TOO_MANY_WAITING';
    return retryLoop(this.#deps, { signal: options.signal, retryIf }, () => acquireGrant(this.#deps, spec, options));
  }

  /**
   * Settles like `work`, but rejects with TERM_OVERRUN if `work` still runs `stopTimeout` ms after the term is lost.
   */
  #settled<Result>(work: Promise<Result>, grant: Grant, { stopTimeout = OVERRUN_MS }: LeadOptions): Promise<Result> {
    const { clock } = this.#deps;
    return new Promise((resolve, reject) => {
      const overrun = (): void => {
        const forget = (): void => {
          this.#overrun = undefined;
        };
        this.#overrun = work.then(forget, forget);
        reject(
          new QuorateError('TERM_OVERRUN', {
            detail: `the callback was still running ${stopTimeout} ms after the term was lost`,
          }),
        );
      };
      work.then(resolve, reject).finally(afterAbort(clock, grant.signal, stopTimeout, overrun));
    });
  }

  /** Yields the current leader, then each change of leader or value. It may skip states but never goes back in time. */
  observe(options: { readonly signal?: AbortSignal } = {}): AsyncIterableIterator<Observation> {
    checkOptions(this.#deps, 'election.observe', options, { signal: true });
    const { signal } = options;
    const { observers } = this.#deps;
    checkCapacity('election observers per client', observers.count);
    const stream = this.#openStream();
    observers.count += 1;
    let isOpen = true;
    const closeStream = (): void => {
      if (isOpen) observers.count -= 1;
      isOpen = false;
      stream.end();
    };
    const forget = onAbort(signal, closeStream);
    const end = (): void => {
      forget();
      closeStream();
    };
    return closableIterator(
      observations(stream, end, async () => this.#deps.endLoop?.(() => !isOpen)),
      end,
    );
  }
}

async function* observations(
  stream: ObserveStream,
  end: () => void,
  onClosed: () => Promise<void>,
): AsyncGenerator<Observation, void, undefined> {
  let previous: string | undefined;
  try {
    for (let observed = await stream.next(); observed !== undefined; observed = await stream.next()) {
      const [holder] = observed.holders;
      const text = holder === undefined ? '' : `${holder.token} ${Buffer.from(holder.value).toString('latin1')}`;
      if (text === previous) continue;
      previous = text;
      yield holder === undefined ? null : { leader: toLeader(holder), term: holder.token };
    }
    await onClosed();
  } finally {
    end();
  }
}

function toLeader({ value, attempt }: Leader): Leader {
  return withJson({ value, attempt }, () => ({ value: printedBytes(value), attempt }));
}

function valueFrom(value: Bytes): Buffer {
  checkBytesOfAnyRealm('value', value);
  return ownCopy(bufferFrom(value));
}
