/**
 * An additional session stream to another member, for reads that any member can serve. When it ends or its member
 * stops serving, its pending reads are handed back to be retried on the main stream. It opens on first use, and reopens
 * with exponential backoff.
 */
import { optionalPauseMs } from '../../core/backoff.ts';
import { type Refusal, SessionLedger } from '../../core/session-ledger.ts';
import type { ResponseReader } from '../../wire/response-reader.ts';
import { cancelRequest, requestsFrame } from '../../wire/client-frames.ts';
import { eachReply, FAILURE_FIELD, readFailure } from '../../wire/server-frames.ts';
import type { CallerOptions } from '../caller.ts';
import type { FailoverOptions } from '../failover/failover.ts';
import { codeOfEnd } from '../failover/link-end.ts';
import { Link } from '../failover/link.ts';
import { EXCHANGE, Exchange, type ExchangeOptions } from './exchange.ts';
import type { PendingCall } from '../pending-call.ts';

const FRAME_BYTES_MAX = 512 * 1024;

export interface ReadStreamOptions extends CallerOptions, FailoverOptions {
  /** Returns the session that a new stream joins. */
  session(): ExchangeOptions;
  onResponse(call: PendingCall, reader: ResponseReader): void;
  onRefusal(call: PendingCall, refusal: Refusal): void;
  /** Called for a read that has lost its stream or failed with a retryable error, so that another member can serve it. */
  onReturned(call: PendingCall): void;
}

export class ReadStream {
  readonly #member: string;
  readonly #options: ReadStreamOptions;
  #ledger: SessionLedger<PendingCall>;
  #link: Link | undefined;
  #failures = 0;
  /** The end of the backoff: no link is opened before this time. */
  #closedUntil = 0;
  #isFlushDue = false;
  #isSending = false;

  constructor(member: string, options: ReadStreamOptions) {
    this.#member = member;
    this.#options = options;
    this.#ledger = new SessionLedger(options.random);
  }

  /** Sends the read. Returns false, without sending, until the stream has completed its handshake. */
  take(call: PendingCall): boolean {
    if (this.#link === undefined) this.#open();
    if (this.#link?.isReady !== true) return false;
    this.#failures = 0;
    call.giveUp = () => {
      const outcome = this.#ledger.giveUp(call);
      this.#flushSoon();
      return outcome;
    };
    this.#ledger.submit(call);
    this.#flushSoon();
    return true;
  }

  /** Closes the link, if any, and passes its unanswered reads to `onReturned`. */
  leave(): void {
    if (this.#link === undefined) return;
    this.#link.close();
    this.#link = undefined;
    this.#isSending = false;
    this.#failures += 1;
    this.#closedUntil = this.#options.clock.now() + optionalPauseMs(this.#failures);
    for (const call of this.#ledger.pendingEntries()) this.#options.onReturned(call);
    this.#ledger = new SessionLedger(this.#options.random);
  }

  #open(): void {
    const { clock, connections, tokens } = this.#options;
    if (clock.now() < this.#closedUntil || !connections.isServed) return;
    const link: Link = new Link({
      connections,
      clock,
      method: EXCHANGE,
      connection: connections.to(this.#member),
      metadata: tokens.metadata(),
      onChange: () => link.state === 'serving' || this.#fail(link),
      onEnd: (end) => {
        // Refresh the token, so that the next stream opens with a valid one.
        if (codeOfEnd(end) === 'INVALID_AUTH_TOKEN') tokens.refresh().catch(() => undefined);
        this.#fail(link);
      },
    });
    this.#link = link;
    link.reader = new Exchange(link, this.#options.session(), {
      onWelcome: (welcome) => {
        this.#ledger.begin(welcome);
        link.markReady();
      },
      onReplies: (bytes) => this.#onReplies(bytes),
      expectsReply: () => this.#ledger.inFlightCount > 0,
      onSilence: () => this.#fail(link),
    });
  }

  #fail({ state, connection, isClosed }: Link): void {
    // During an election, the other streams need the connection.
    if (state !== 'leaderless' && !(isClosed && connection.hasLinks)) connection.retire();
    this.leave();
  }

  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.#options.clock.defer(() => {
      this.#isFlushDue = false;
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#link?.isReady !== true || this.#isSending) return;
    const { clock, stats } = this.#options;
    const now = clock.now();
    const cancels = this.#ledger.takeCancels().map((number) => cancelRequest(this.#ledger.nextNumber(), number));
    const calls = this.#ledger.take(now, FRAME_BYTES_MAX);
    if (cancels.length + calls.length === 0) return;
    for (const call of calls) call.markSent(this.#member, now);
    stats.sent += calls.length;
    stats.frames += 1;
    this.#isSending = true;
    this.#link.send(requestsFrame([...cancels, ...calls], 0), () => {
      this.#isSending = false;
      if (this.#ledger.waitingCount > 0) this.#flush();
    });
  }

  #onReplies(bytes: Uint8Array): void {
    eachReply(bytes, this.#options.namespaceLength, (number, field, reader) => {
      const call = this.#ledger.answered(number);
      if (call === undefined) return;
      if (field !== FAILURE_FIELD) return this.#options.onResponse(call, reader);
      const refusal = readFailure(reader);
      if (refusal.retryable) this.#options.onReturned(call);
      else this.#options.onRefusal(call, refusal);
    });
    if (this.#ledger.waitingCount > 0) this.#flushSoon();
  }
}
