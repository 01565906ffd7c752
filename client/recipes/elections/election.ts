import { closableIterator } from '../../api/closable-iterator.ts';
import type { ProgressOptions } from '../../api/progress.ts';
import type { CallOptions } from '../../calls/caller.ts';
import type { ObserveStream } from '../../calls/stream/observe-stream.ts';
import { retryLoop } from '../../calls/retry-loop.ts';
import { timeLeft } from '../../calls/waiting.ts';
import { checkCapacity } from '../../core/capacity.ts';
import { describeTimeouts, describeWaits } from '../../calls/timeout-errors.ts';
import { isLockLost } from '../../core/lock-loss.ts';
import { invalid } from '../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, type NamesOf } from '../../core/option-names.ts';
import type { PlainOptions } from '../../core/plain-options.ts';
import { isQuorateError, messageOf, QuorateError } from '../../core/quorate-error.ts';
import {
  afterCallback,
  afterResignation,
  type EndedTerm,
  type TermDecision,
  type TermEffect,
} from '../../core/term-fate.ts';
import { printedBytes, withJson } from '../../lib/printing.ts';
import { onAbort } from '../../lib/on-abort.ts';
import { trackNested } from '../supervision/nested-locks.ts';
import { reportLateError } from '../supervision/late-errors.ts';
import type { Bytes } from '../../wire/bytes.ts';
import type { Holder, Observed } from '../../wire/observe-wire.ts';
import {
  ACQUIRE_OPTIONS,
  acquireGrant,
  type AcquireOptions,
  type GrantDeps,
  type GrantSpec,
} from '../locks/acquire.ts';
import type { Grant } from '../locks/grant.ts';
import { checkFunction } from '../runtime/arguments.ts';
import { withUnknownOutcome } from '../supervision/outcome.ts';
import { runDetached } from '../supervision/callback-trace.ts';
import { restartPolicy } from './lead-restart.ts';
import { startWhenHeld } from '../locks/run-under.ts';
import { Term, valueFrom } from './term.ts';
import { TermReport } from './term-report.ts';
import { POLICIES } from '../../core/callback-fate.ts';
import { peekAborted } from '../../lib/signal-use.ts';
import type { Owned } from '../supervision/owned.ts';
import { OVERRUN_MS, type StartedEnd, supervise } from '../supervision/supervise.ts';
import { ownedGrant } from '../locks/grant-ownership.ts';

/** Options of {@link Election.campaign}. */
export interface CampaignOptions extends AcquireOptions {
  /** The value that observers see while this candidate leads, at most 4,096 bytes. Default: empty. */
  readonly value?: Bytes;
}

/** Options of {@link Election.lead}. `signal` cancels campaigning, and aborts the `stopSignal` of a current term. */
export interface LeadOptions extends CampaignOptions, ProgressOptions {
  /** How many ms the callback may run after the term is lost, before `lead` throws TERM_OVERRUN. Default: 5,000. */
  readonly stopTimeout?: number;
  /**
   * Ends the term if the callback still runs `stopTimeout` ms after its `stopSignal` has aborted. Default: false, so the
   * term lasts until the callback returns or `client.close` times out.
   */
  readonly forceResign?: boolean;
  /**
   * If the callback throws, stalls or overruns its term, logs the error, resigns, and campaigns again after a
   * backoff of 1 to 30 s. Default: false, so `lead` rejects, and this process stops campaigning.
   */
  readonly restart?: boolean | undefined;
}

const CAMPAIGN_OPTIONS: NamesOf<CampaignOptions> = { value: true, ...ACQUIRE_OPTIONS };
const LEAD_OPTIONS: NamesOf<LeadOptions> = {
  ...CAMPAIGN_OPTIONS,
  stopTimeout: true,
  progressTimeout: true,
  forceResign: true,
  restart: true,
};

/** @inline */
type Body<Result> = (term: Term) => Promise<Result> | Result;
/** The end of a term's callback, and the facts from the moment of that end. */
interface Served<Result> extends Pick<EndedTerm, 'hasStalled' | 'hasThrownAfterLoss'> {
  readonly end: StartedEnd<Result>;
  readonly isErrorLogged: boolean;
}
type Won = { readonly grant: Grant; readonly term: Term; readonly report: TermReport };
type TermResult<Result> = { readonly kind: 'done'; readonly result: Result } | { readonly kind: 'lost' };

/** The leader of an election: its proclaimed value and the ID of its candidacy. */
export interface Leader {
  readonly value: Uint8Array;
  readonly attempt: string;
}

/** The state of an election: the leader with its fencing token as `term`, or null if there is no leader. */
export type Observation = { readonly leader: Leader; readonly term: number } | null;

/** Elects one leader at a time among the candidates that use the same name. */
export class Election {
  static {
    describeWaits(this, 'election', { lead: 1, campaign: 0 }, (self) => self.#deps);
    describeTimeouts(this, 'election', { leader: 0 }, (self) => self.#deps);
  }

  readonly #deps: GrantDeps;
  readonly #name: Buffer;
  readonly #openStream: () => ObserveStream;
  readonly #read: (options: CallOptions) => Promise<Observed>;
  /** A `lead` callback still running `stopTimeout` ms after leadership was lost. `lead` rejects until it settles. */
  #overrun: Promise<unknown> | undefined;
  /** Whether a call of `lead` or `campaign` is pending. */
  #isLeading = false;
  /** The consecutive terms of the current `lead` call that an excused error has ended within one TTL. */
  #excuses = 0;
  /** The result of the last `campaign`. */
  #won: Term | undefined;

  /** @internal */
  constructor(
    deps: GrantDeps,
    name: Buffer,
    openStream: () => ObserveStream,
    read: (options: CallOptions) => Promise<Observed>,
  ) {
    this.#deps = deps;
    this.#name = name;
    this.#openStream = openStream;
    this.#read = read;
  }

  /**
   * Campaigns, runs `body` as the leader, then resigns and returns the result of `body`. If the term is lost, campaigns
   * again and reruns `body`, once the previous run has settled. It also does so if `body` fails because it has lost a
   * nested lock or, with `outageGrace`, because the cluster is unreachable.
   * When `body` ends, `term.signal` and `term.stopSignal` abort before the resignation. For work that outlives a
   * callback, use {@link Election.campaign}.
   *
   * Without `restart`, rejects with the error that `body` throws while it leads, with GRANT_LOST if `body` exceeds its
   * `progressTimeout`, or with TERM_OVERRUN if `body` outlives its term by `stopTimeout`.
   * Also rejects with GRANT_OWNED if this object already campaigns or leads, or with CANCELED or CLOSED.
   *
   * @example
   * ```ts
   * await client.election('indexer').lead(async (term) => {
   *   while (!term.stopSignal.aborted) await indexNextBatch(term.token);
   * }, { restart: true });
   * ```
   */
  async lead<Result>(body: Body<Result>, options: LeadOptions = {}): Promise<Result> {
    this.#assertIdle();
    checkFunction('the callback of election.lead', body);
    checkOptions('election.lead', options, LEAD_OPTIONS);
    const { clock } = this.#deps;
    const untilRestart = restartPolicy(this.#deps, this.#name, options);
    let hasStarted = false;
    let electedAt: number | undefined;
    const start: Body<Result> = (term) => {
      hasStarted = true;
      electedAt = clock.now();
      return body(term);
    };
    this.#isLeading = true;
    this.#excuses = 0;
    try {
      for (;;) {
        // An error of the campaign is no error of the previous term.
        electedAt = undefined;
        try {
          const outcome = await runDetached(() => this.#term(start, options));
          if (outcome.kind === 'done') return outcome.result;
        } catch (error) {
          const ledMs = electedAt === undefined ? undefined : clock.now() - electedAt;
          await untilRestart({ error, ledMs, overrun: this.#overrun });
        }
      }
    } catch (error) {
      throw hasStarted ? withUnknownOutcome(error) : error;
    } finally {
      this.#isLeading = false;
    }
  }

  /**
   * Waits until this candidate leads, even through an outage, and returns its term. The term lasts until `resign`, its
   * disposal, `client.close` or its loss. Unlike `lead`, this method does not campaign again after a loss.
   *
   * Rejects with GRANT_OWNED if this object already campaigns or leads, and otherwise as {@link Mutex.acquire} does.
   *
   * @example
   * ```ts
   * await using term = await client.election('indexer').campaign({ value: 'host-1' });
   * while (!term.signal.aborted) await indexNextBatch(term.token);
   * ```
   */
  async campaign(options: CampaignOptions = {}): Promise<Term> {
    this.#assertIdle();
    if (typeof options !== 'object' || ArrayBuffer.isView(options))
      throw invalid('election.campaign takes options such as { value }, and only lead takes a callback', options);
    checkOptions('election.campaign', options, CAMPAIGN_OPTIONS);
    const { value, ...others } = options;
    this.#isLeading = true;
    try {
      const grant = await trackNested(this.#deps.clock, acquireGrant(this.#deps, this.#specOf(value), others));
      this.#won = new Term(grant);
      return this.#won;
    } finally {
      this.#isLeading = false;
    }
  }

  /**
   * Reads the current leader linearizably, or null if there is none. The client's default timeout applies.
   *
   * @example
   * const current = await client.election('indexer').leader();
   * if (current !== null) console.log(Buffer.from(current.leader.value).toString(), current.term);
   */
  async leader(options: CallOptions = {}): Promise<Observation> {
    checkOptions('election.leader', options, CALL_OPTIONS);
    const { holders } = await this.#read({ signal: options.signal, timeout: options.timeout });
    return toObservation(holders[0]);
  }

  #assertIdle(): void {
    const state = this.#won?.state;
    if (this.#isLeading || this.#overrun !== undefined || state === 'held' || state === 'jeopardy') {
      throw new QuorateError('GRANT_OWNED', {
        detail:
          'this Election object is already campaigning or leading, or the callback of its last term is still running',
      });
    }
  }

  /** Describes the election in messages, and identifies it among the abandoned callbacks. */
  get #label(): string {
    return `the election ${JSON.stringify(String(this.#name))}`;
  }

  #specOf(value: Bytes = ''): GrantSpec {
    return { target: 'election', names: [this.#name], mode: 'exclusive', value: valueFrom(value) };
  }

  async #term<Result>(body: Body<Result>, options: LeadOptions): Promise<TermResult<Result>> {
    const { tasks, timeoutMs } = this.#deps;
    tasks.assertOpen();
    return startWhenHeld<TermResult<Result>, Grant>(this.#deps, options, {
      acquire: async (own) => {
        const isBlocked = tasks.unfinished.blocking(this.#label).length > 0;
        return trackNested(this.#deps.clock, this.#campaign(isBlocked ? await this.#afterStall(own) : own));
      },
      start: async (grant) => {
        const report = new TermReport(this.#deps, grant);
        const term = new Term(grant, report);
        if (!tasks.stopSignal.aborted) return tasks.run(term, () => this.#work({ grant, term, report }, body, options));
        // A closing client begins no term, even for a running callback.
        await grant.leave(timeoutMs).catch(() => undefined);
        return { kind: 'lost' };
      },
    });
  }

  async #work<Result>(won: Won, body: Body<Result>, options: LeadOptions): Promise<TermResult<Result>> {
    const { grant, term, report } = won;
    const { clock, logger, timeoutMs } = this.#deps;
    const startedAt = clock.now();
    const { signal } = options;
    // The stop also ends the waits for the cluster that follow the callback.
    const forget = onAbort(signal, () => grant.requestStop(signal?.reason), { endsCall: false });
    const served = await this.#serve(won, body, options);
    const { hasStalled, hasThrownAfterLoss, isErrorLogged } = served;
    let { end } = served;
    let isResultValid = false;
    if (end.fate === 'done') {
      if (!term.isStopped && term.state !== 'lost') report.returned();
      try {
        const loss = await grant.finish(timeoutMs);
        // A callback that was stopped by `close` may have returned early, so its result does not count.
        isResultValid = loss === undefined && !term.isStopped;
      } catch (error) {
        end = { fate: term.state === 'lost' ? 'interrupted' : 'failed', error, causes: [] };
      }
    }
    forget();
    const isShortTerm = clock.now() - startedAt < grant.heldOn.ttlMs;
    this.#excuses = end.fate === 'excused' && isShortTerm ? this.#excuses + 1 : 0;

    const error = end.fate === 'done' ? undefined : end.error;
    const ended: EndedTerm = {
      end: isQuorateError(error, 'TERM_OVERRUN') ? 'overrun' : end.fate === 'stalled' ? 'done' : end.fate,
      hasStalled,
      isClosing: term.isStopped,
      isCanceled: peekAborted(signal),
      hasThrownAfterLoss,
      isLockLost: isLockLost(error),
      restarts: options.restart === true,
    };
    const actions: Record<TermEffect, () => void> = {
      reportFailure: () => report.failed(error),
      abortLostSignal: () => term.abortAfterError(),
      warn: () => logger.warn(`the leader of ${grant.label} campaigns again: ${messageOf(error)}`),
      logLateError: () => this.#logLate(grant, error),
    };
    const perform = ({ effects, next }: TermDecision): TermDecision['next'] => {
      for (const effect of effects) actions[effect]();
      return next;
    };
    let next = perform(afterCallback(ended));
    if (next === 'resign') {
      await grant.leave(timeoutMs).catch(() => undefined);
      const resignation = { wasRemoved: grant.wasRemoved, isClosing: term.isStopped, isErrorLogged };
      next = perform(afterResignation(ended, resignation));
    }
    if (next === 'rejectWithStall') throw grant.signal.reason;
    if (next === 'reject') throw error;
    return isResultValid && end.fate === 'done' ? { kind: 'done', result: end.result } : { kind: 'lost' };
  }

  async #serve<Result>(
    { grant, term, report }: Won,
    body: Body<Result>,
    { signal, forceResign, progressTimeout, stopTimeout = OVERRUN_MS }: LeadOptions,
  ): Promise<Served<Result>> {
    const settled = Promise.withResolvers<void>();
    let hasStalled = false;
    let hasThrownAfterLoss = false;
    let isErrorLogged = false;
    const owned: Owned = {
      ...ownedGrant(this.#deps, grant),
      handle: term,
      waitSignal: grant.stopSignal,
      describe: () => this.#label,
      traced: () => ({ target: 'term', handle: term }),
      excuses: this.#excuses,
      causeOf: () => (term.state === 'lost' ? 'loss' : undefined),
      needsRestart: () => !peekAborted(signal),
      abortSignals: () => term.abortSignals(),
      onStall: ({ detail }) => {
        hasStalled = true;
        report.stalled(detail);
        grant.forfeit(detail);
      },
      overrunError: () => {
        this.#overrun = settled.promise;
        const detail = `the callback was still running ${stopTimeout} ms after the term was lost`;
        return new QuorateError('TERM_OVERRUN', { detail });
      },
    };
    const serve = async (): Promise<Result> => {
      try {
        return await body(term);
      } catch (error) {
        grant.noteFailure(error);
        hasThrownAfterLoss = term.state === 'lost';
        isErrorLogged = grant.signal.aborted || term.isStopped;
        if (isErrorLogged) this.#logLate(grant, error);
        throw error;
      } finally {
        report.ended();
        this.#overrun = undefined;
        settled.resolve();
      }
    };
    const policy = grant.heldOn.outage === undefined ? POLICIES.term : POLICIES.graceTerm;
    const limits = { progressTimeout, overrunTimeout: stopTimeout, stopTimeout: forceResign ? stopTimeout : undefined };
    const end = await supervise(owned, policy, { ...limits, signal }, serve);
    return { end, hasStalled, hasThrownAfterLoss, isErrorLogged };
  }

  #logLate(grant: Grant, error: unknown): void {
    reportLateError(this.#deps.logger, `an ended term of ${grant.label}`, error);
  }

  #campaign({
    value,
    stopTimeout: _stopTimeout,
    forceResign: _forceResign,
    restart: _restart,
    progressTimeout: _progressTimeout,
    ...options
  }: LeadOptions): Promise<Grant> {
    const spec = this.#specOf(value);
    // TOO_MANY_WAITING means that the client's other calls have piled up, as in an outage. Keep campaigning.
    const retryIf = ({ code }: QuorateError): boolean => code === 'TOO_MANY_WAITING';
    return retryLoop(this.#deps, { signal: options.signal, retryIf }, () => acquireGrant(this.#deps, spec, options));
  }

  /** Waits for the stalled callback of an earlier `lead` call. Returns `options` with the remaining `timeout`. */
  async #afterStall(options: AcquireOptions): Promise<AcquireOptions> {
    const left = timeLeft(this.#deps.clock, options, 1);
    await this.#deps.tasks.untilClosing(options.signal, (signal) =>
      this.#deps.tasks.unfinished.outlastStalled(this.#deps, this.#label, () => ({ ...left(), signal })),
    );
    return { ...options, timeout: left().timeout ?? Infinity };
  }

  /** Yields the current leader, then each change of leader or value. It may skip states but never goes back in time. */
  observe(options: { readonly signal?: AbortSignal } & PlainOptions = {}): AsyncIterableIterator<Observation> {
    checkOptions('election.observe', options, { signal: true });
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
      yield toObservation(holder);
    }
    await onClosed();
  } finally {
    end();
  }
}

function toObservation(holder: Holder | undefined): Observation {
  if (holder === undefined) return null;
  const { value, attempt, token } = holder;
  return { leader: withJson({ value, attempt }, () => ({ value: printedBytes(value), attempt })), term: token };
}
