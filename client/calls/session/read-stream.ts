/**
 * An additional session stream to another member, for reads that any member can serve. When it ends or its member
 * stops serving, its pending reads are handed back to be retried on the main stream.
 */
import { type Refusal, SessionLedger } from '../../core/session-ledger.js';
import type { ResponseReader } from '../../wire/response-reader.js';
import { cancelRequest, requestsFrame } from '../../wire/client-frames.js';
import { eachReply, FAILURE_FIELD, readFailure } from '../../wire/server-frames.js';
import type { CallerOptions } from '../caller.js';
import type { FailoverOptions } from '../failover/failover.js';
import { codeOfEnd } from '../failover/link-end.js';
import { Link } from '../failover/link.js';
import { EXCHANGE, Exchange, type ExchangeOptions } from './exchange.js';
import type { PendingCall } from '../pending-call.js';

const FRAME_BYTES_MAX = 512 * 1024;

export interface ReadStreamHooks {
  onResponse(call: PendingCall, reader: ResponseReader): void;
  onRefusal(call: PendingCall, refusal: Refusal): void;
  /** Called for a read that failed with a retryable error, so that it can be sent to another member. */
  onReturned(call: PendingCall): void;
  /** Called once when the stream ends, as the last callback, with the reads that have no reply. */
  onEnd(unanswered: readonly PendingCall[]): void;
}

export interface ReadStreamOptions extends ExchangeOptions, CallerOptions, FailoverOptions {
  readonly member: string;
}

export class ReadStream {
  readonly #options: ReadStreamOptions;
  readonly #hooks: ReadStreamHooks;
  readonly #ledger: SessionLedger<PendingCall>;
  readonly #link: Link;
  #isOpen = false;
  #isFlushDue = false;
  #isSending = false;

  constructor(options: ReadStreamOptions, hooks: ReadStreamHooks) {
    this.#options = options;
    this.#hooks = hooks;
    this.#ledger = new SessionLedger(options.random);
    const { member, clock, connections, tokens } = options;
    this.#link = new Link({
      connections,
      clock,
      method: EXCHANGE,
      connection: connections.to(member),
      metadata: tokens.metadata(),
      onChange: () => this.#link.state === 'serving' || this.#fail(),
      onEnd: (end) => {
        // Refresh the token, so that the next stream opens with a valid one.
        if (codeOfEnd(end) === 'INVALID_AUTH_TOKEN') tokens.refresh().catch(() => undefined);
        this.#fail();
      },
    });
    this.#link.reader = new Exchange(this.#link, options, {
      onWelcome: (welcome) => {
        this.#isOpen = true;
        this.#ledger.begin(welcome);
        this.#link.markReady();
      },
      onReplies: (bytes) => this.#onReplies(bytes),
      expectsReply: () => this.#ledger.inFlightCount > 0,
      onSilence: () => this.#fail(),
    });
  }

  /** True from the completed handshake until the stream ends. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  submit(call: PendingCall): void {
    call.giveUp = () => {
      const outcome = this.#ledger.giveUp(call);
      this.#flushSoon();
      return outcome;
    };
    this.#ledger.submit(call);
    this.#flushSoon();
  }

  /** Closes the stream and passes its unanswered reads to the `onEnd` hook. */
  leave(): void {
    this.#link.close();
    this.#isOpen = false;
    this.#hooks.onEnd(this.#ledger.pendingEntries());
  }

  #fail(): void {
    const { state, connection } = this.#link;
    // During an election, the other streams need the connection.
    if (state !== 'leaderless' && !(this.#link.isClosed && connection.hasLinks)) connection.retire();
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
    if (!this.#isOpen || this.#isSending) return;
    const { clock, member, stats } = this.#options;
    const now = clock.now();
    const cancels = this.#ledger.takeCancels().map((number) => cancelRequest(this.#ledger.nextNumber(), number));
    const calls = this.#ledger.take(now, FRAME_BYTES_MAX);
    if (cancels.length + calls.length === 0) return;
    for (const call of calls) call.markSent(member, now);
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
      if (field !== FAILURE_FIELD) return this.#hooks.onResponse(call, reader);
      const refusal = readFailure(reader);
      if (refusal.retryable) this.#hooks.onReturned(call);
      else this.#hooks.onRefusal(call, refusal);
    });
    if (this.#ledger.waitingCount > 0) this.#flushSoon();
  }
}
