/** One leader at a time, chosen among whoever campaigns; and who it is, for everybody else. */
import { endable } from '../api/endable.js';
import { pause } from '../api/pause.js';
import type { CallOptions } from '../calls/caller.js';
import type { ObserveStream } from '../calls/stream/observe-stream.js';
import { checkMs } from '../core/numbers.js';
import { checkOptions } from '../core/option-names.js';
import { backoffMs } from '../core/backoff.js';
import { isQuorateError, QuorateError } from '../core/quorate-error.js';
import { printAsJson, printedBytes, withJson } from '../lib/printing.js';
import { onAbort } from '../lib/on-abort.js';
import { type Bytes, bufferFrom } from '../wire/bytes.js';
import type { Guard } from '../wire/txn-wire.js';
import { acquireGrant, type AcquireOptions, type GrantPorts } from '../grant/acquire.js';
import type { Grant, GrantState } from '../grant/grant.js';

export interface LeadOptions extends Omit<AcquireOptions, 'timeout'> {
  /** What observers are told of this leader, at most 4,096 bytes. Default: empty. */
  readonly value?: Bytes;
  /** How long the work of a term that was lost may take to settle, in milliseconds. Default: 5,000. */
  readonly stopTimeout?: number;
}

const STOP_MS = 5_000;

type Outcome<Result> = { readonly kind: 'done'; readonly result: Result } | { readonly kind: 'lost' };

/** One leadership. */
export class Term {
  readonly #grant: Grant;
  readonly #ending = new AbortController();
  #isStopped = false;

  /** @internal */
  constructor(grant: Grant) {
    this.#grant = grant;
    onAbort(grant.signal, () => this.#ending.abort(grant.signal.reason));
  }

  /** Higher than that of every term before it. */
  get token(): number {
    return this.#grant.token;
  }
  /** Aborted when the term is lost, and when the client closes: then it holds until the work has ended. Its reason is a GRANT_LOST. */
  get signal(): AbortSignal {
    return this.#ending.signal;
  }
  get state(): GrantState {
    return this.#grant.state;
  }
  get remainingMs(): number {
    return this.#grant.remainingMs;
  }
  /** Names this candidate: what another leader may resign to. */
  get attempt(): string {
    return this.#grant.attempt;
  }
  /** As `Grant.assertHeld`. */
  assertHeld(): void {
    this.#grant.assertHeld();
  }
  /** Tells observers something new. Rejects with GRANT_LOST or GRANT_NOT_FOUND when the term is over. */
  proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    return this.#grant.proclaim(bufferFrom(value), options);
  }
  /** Ends the term; `to`: the attempt of a candidate that waits, which leads next. */
  resign({ to = '', ...options }: { readonly to?: string } & CallOptions = {}): Promise<boolean> {
    return to === '' ? this.#grant.release(options) : this.#grant.handOver(to, options);
  }
  toJSON(): object {
    return this.#grant.toJSON();
  }
  static {
    printAsJson(Term);
  }
  /** @internal The client closes. */
  stop(): void {
    this.#isStopped = true;
    this.#ending.abort(new QuorateError('GRANT_LOST', { detail: 'the client is closing' }));
  }
  /** @internal */
  get isStopped(): boolean {
    return this.#isStopped;
  }
  /** @internal Aborted when the term is lost, and not sooner: while it holds, its work may take its time to end. */
  get loss(): AbortSignal {
    return this.#grant.signal;
  }
  /** @internal */
  leave(timeout: number): Promise<void> {
    return this.#grant.leave(timeout);
  }
  /** @internal */
  get guards(): readonly Guard[] {
    return this.#grant.guards;
  }
}

/** Who leads. */
export interface Leader {
  readonly value: Uint8Array;
  readonly attempt: string;
}

export type Observation = { readonly leader: Leader; readonly term: number } | null;

export class Election {
  readonly #ports: GrantPorts;
  readonly #name: Buffer;
  readonly #openStream: () => ObserveStream;
  /** Work of a term that was lost and does not settle: until it does, no other term begins here. */
  #overrun: Promise<unknown> | undefined;
  #isLeading = false;

  /** @internal */
  constructor(ports: GrantPorts, name: Buffer, openStream: () => ObserveStream) {
    this.#ports = ports;
    this.#name = name;
    this.#openStream = openStream;
  }

  /**
   * Campaigns, runs `body` for as long as this candidate leads, and campaigns again when a term was lost, until `body`
   * returns in a term that holds, throws, or the signal is aborted between terms. A term begins only when the body of the one before has
   * settled: where that takes longer than `stopTimeout` it rejects with TERM_OVERRUN. Rejects with what `body` throws in a
   * term that holds, with GRANT_OWNED while this object leads already, with CANCELED.
   */
  async lead<Result>(body: (term: Term) => Promise<Result> | Result, options: LeadOptions = {}): Promise<Result> {
    if (this.#isLeading || this.#overrun !== undefined) {
      throw new QuorateError('GRANT_OWNED', {
        detail:
          'this Election object already campaigns or leads, or the work of its last term has not ended: wait for that',
      });
    }
    if (options.stopTimeout !== undefined && options.stopTimeout !== 0) checkMs('stopTimeout', options.stopTimeout);
    this.#isLeading = true;
    try {
      for (;;) {
        const outcome = await this.#term(body, options);
        if (outcome.kind === 'done') return outcome.result;
      }
    } finally {
      this.#isLeading = false;
    }
  }

  async #term<Result>(body: (term: Term) => Promise<Result> | Result, options: LeadOptions): Promise<Outcome<Result>> {
    const { terms, timeoutMs } = this.#ports;
    terms.assertOpen();
    const term = await this.#campaign(options);
    if (!terms.areOver) return terms.lead(term, () => this.#work(term, body, options));
    // Won while the client closes, which may not wait for work that begins now.
    await term.leave(timeoutMs).catch(() => undefined);
    return { kind: 'lost' };
  }

  async #work<Result>(
    term: Term,
    body: (term: Term) => Promise<Result> | Result,
    options: LeadOptions,
  ): Promise<Outcome<Result>> {
    const work = (async () => body(term))();
    try {
      const result = await this.#settled(work, term, options);
      if (term.state === 'lost') return { kind: 'lost' };
      await term.leave(this.#ports.timeoutMs);
      // One that was told to end may have done half of its work.
      return term.isStopped ? { kind: 'lost' } : { kind: 'done', result };
    } catch (error) {
      // What goes wrong in a body whose term was lost is most likely the loss itself.
      if (term.state === 'lost' && !isQuorateError(error, 'TERM_OVERRUN') && options.signal?.aborted !== true) {
        return { kind: 'lost' };
      }
      await term.leave(this.#ports.timeoutMs).catch(() => undefined);
      if (term.isStopped && !isQuorateError(error, 'TERM_OVERRUN')) return { kind: 'lost' };
      throw error;
    }
  }

  async #campaign({ value = '', ...options }: LeadOptions): Promise<Term> {
    const wanted = {
      target: 'election',
      names: [this.#name],
      mode: 'exclusive',
      weight: 1,
      capacity: 0,
      value: bufferFrom(value),
    } as const;
    for (let failures = 1; ; failures += 1) {
      try {
        return new Term(await acquireGrant(this.#ports, wanted, options));
      } catch (error) {
        // Other calls of the client pile up, as in an outage: no reason to stop being a candidate.
        if (!isQuorateError(error, 'TOO_MANY_WAITING')) throw error;
        const { clock, random } = this.#ports;
        await pause(clock, backoffMs(failures, random), options.signal);
      }
    }
  }

  /** The work's own end; or after the loss of the term so much time and no more. */
  #settled<Result>(work: Promise<Result>, term: Term, { stopTimeout = STOP_MS }: LeadOptions): Promise<Result> {
    const { clock } = this.#ports;
    return new Promise((resolve, reject) => {
      const overrun = (): void => {
        const forget = (): void => {
          this.#overrun = undefined;
        };
        this.#overrun = work.then(forget, forget);
        reject(new QuorateError('TERM_OVERRUN', { detail: `not settled ${stopTimeout} ms after the term was lost` }));
      };
      let timer = { cancel: (): void => undefined };
      const onLost = (): void => {
        timer = clock.setTimer(overrun, stopTimeout);
      };
      const forgetLoss = onAbort(term.loss, onLost);
      work.then(resolve, reject).finally(() => {
        timer.cancel();
        forgetLoss();
      });
    });
  }

  /** Who leads now, and whoever does after that: the newest state, which never goes back. Null: nobody. */
  observe(options: { readonly signal?: AbortSignal } = {}): AsyncIterableIterator<Observation> {
    checkOptions('election.observe', options, { signal: true }, ['from', 'revision']);
    const { signal } = options;
    const stream = this.#openStream();
    const forget = onAbort(signal, () => stream.end());
    const end = (): void => {
      forget();
      stream.end();
    };
    return endable(observations(stream, end), end);
  }
}

async function* observations(stream: ObserveStream, end: () => void): AsyncGenerator<Observation, void, undefined> {
  let told: string | undefined;
  try {
    for (let observed = await stream.next(); observed !== undefined; observed = await stream.next()) {
      const [holder] = observed.holders;
      const text = holder === undefined ? '' : `${holder.token} ${Buffer.from(holder.value).toString('latin1')}`;
      if (text === told) continue;
      told = text;
      yield holder === undefined ? null : { leader: leaderOf(holder), term: holder.token };
    }
  } finally {
    end();
  }
}

function leaderOf({ value, attempt }: Leader): Leader {
  return withJson({ value, attempt }, () => ({ value: printedBytes(value), attempt }));
}
