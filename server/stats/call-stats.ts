/**
 * Counts client calls on every transport: gRPC methods, and the requests inside a session stream. Each method has its
 * own stats object, which is looked up once, so that counting a call costs only a few additions.
 */
import { Histogram, exponentialBounds } from './histogram.ts';
import type { Sender } from '../lib/owners.ts';

/** The sender of a call. Its properties are methods, so that they are computed only when needed. */
export interface Origin extends Sender {
  /** Returns the call's W3C `traceparent` header, unvalidated, or undefined if there is none. */
  traceparent?(): string | undefined;
}

export type CallType = 'unary' | 'client_stream' | 'server_stream' | 'bidi_stream';

/** A call that exceeded a listener's latency threshold. */
export interface SlowCall {
  /** The gRPC path (/package.Service/Method), or the kind of a session request. */
  readonly name: string;
  /** The gRPC status code; 0 is OK. */
  readonly status: number;
  readonly ms: number;
  readonly responseBytes: number;
  readonly origin: Origin;
}

type SlowListener = (call: SlowCall) => void;

/** Totals for one method since the process started. */
export interface CallTotals {
  readonly name: string;
  readonly ended: number;
  /** Calls that ended with a server error, as opposed to a client error. */
  readonly failed: number;
  /** Calls whose latency was recorded. Excludes streams and calls that wait for another client, such as Lock. */
  readonly timed: number;
  /** Total latency of the `timed` calls. */
  readonly ms: number;
}

/** gRPC status codes range from 0 to 16. */
const STATUS_CODES = 17;
/** The server errors: Unknown, DeadlineExceeded, ResourceExhausted, Internal, Unavailable and DataLoss. */
const FAILED = [2, 4, 8, 13, 14, 15];
/** Latency is exported with both gRPC's and etcd's buckets, so it is recorded with the union of the two. */
const GRPC_SECONDS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
export const ETCD_SECONDS = exponentialBounds(0.001, 2, 14);
const SECONDS = [...GRPC_SECONDS, ...ETCD_SECONDS].toSorted((a, b) => a - b);

export class MethodStats {
  /** The gRPC path (/package.Service/Method), or the kind of a session request. */
  readonly name: string;
  readonly type: CallType;
  /** Number of completed calls, indexed by gRPC status code. */
  readonly ended: readonly number[];
  readonly #ended: number[] = Array.from({ length: STATUS_CODES }, () => 0);
  readonly #answered = new Histogram(SECONDS);
  readonly #refused = new Histogram(SECONDS);
  readonly #slow: SlowCallNotifier;
  started = 0;
  /** Messages received on streaming calls. Not counted for unary calls, which have exactly one. */
  received = 0;
  sent = 0;

  constructor(name: string, type: CallType, slow: SlowCallNotifier) {
    this.name = name;
    this.type = type;
    this.ended = this.#ended;
    this.#slow = slow;
  }

  /**
   * Records a completed unary call with its gRPC status code. `isBlocking` marks a call that waits for another client
   * by design, such as Lock. Its latency does not reflect this member's speed, so it is not recorded.
   */
  end(status: number, ms: number, isBlocking: boolean, answerBytes: number, origin: Origin): void {
    this.#ended[status] = (this.#ended[status] ?? 0) + 1;
    if (isBlocking) return;
    (status === 0 ? this.#answered : this.#refused).add(ms / 1000);
    if (ms >= this.#slow.fromMs) this.#slow.notify({ name: this.name, status, ms, responseBytes: answerBytes, origin });
  }

  /** Records a completed stream. Its duration is not recorded, because the client decides it. */
  endStream(status: number): void {
    this.#ended[status] = (this.#ended[status] ?? 0) + 1;
  }

  /** Latency in seconds of the calls that `end` has timed, in the buckets of the gRPC metrics. */
  get durations(): Histogram {
    return Histogram.merge([this.#answered, this.#refused], GRPC_SECONDS);
  }

  /** Returns the latency in seconds of the successful or the failed calls, in both gRPC's and etcd's buckets. */
  durationsOf(isAnswered: boolean): Histogram {
    return isAnswered ? this.#answered : this.#refused;
  }

  /** Returns the number of calls that ended with one of these gRPC status codes. */
  endedWith(statuses: readonly number[]): number {
    return statuses.reduce((sum, status) => sum + (this.#ended[status] ?? 0), 0);
  }

  get totals(): CallTotals {
    return {
      name: this.name,
      ended: this.#ended.reduce((sum, count) => sum + count, 0),
      failed: this.endedWith(FAILED),
      timed: this.#answered.count + this.#refused.count,
      ms: (this.#answered.sum + this.#refused.sum) * 1000,
    };
  }
}

class SlowCallNotifier {
  readonly #listeners: { readonly fromMs: number; readonly listener: SlowListener }[] = [];
  fromMs = Infinity;

  add(fromMs: number, listener: SlowListener): void {
    this.#listeners.push({ fromMs, listener });
    this.fromMs = Math.min(this.fromMs, fromMs);
  }

  notify(call: SlowCall): void {
    for (const { fromMs, listener } of this.#listeners) if (call.ms >= fromMs) listener(call);
  }
}

/** Receives the requests and refusals of clients. `caller` is the login of the sender's user, or 0. */
export interface ClientListener {
  requested(count: number, sender: Sender, caller: number): void;
  refused(code: string, detail: string, sender: Sender, caller: number): void;
}

export class CallStats {
  clients: ClientListener | undefined;
  readonly #slow = new SlowCallNotifier();
  readonly #methods = new Map<string, MethodStats>();
  readonly #requests = new Map<string, MethodStats>();
  /** Number of requests that this member rejected, by error code. */
  readonly refusals = new Map<string, number>();

  /** Returns the stats of a gRPC method. `path` is /package.Service/Method. */
  method(path: string, type: CallType): MethodStats {
    return this.#measure(this.#methods, path, type);
  }

  /** Returns the stats of one kind of session request. */
  request(kind: string): MethodStats {
    return this.#measure(this.#requests, kind, 'unary');
  }

  get methods(): Iterable<MethodStats> {
    return this.#methods.values();
  }
  get requests(): Iterable<MethodStats> {
    return this.#requests.values();
  }

  /** Returns the totals of every method with at least one completed call. */
  totals(): readonly CallTotals[] {
    return [...this.methods, ...this.requests].map(({ totals }) => totals).filter(({ ended }) => ended > 0);
  }

  refused(code: string, detail: string, sender: Sender, caller = 0): void {
    this.clients?.refused(code, detail, sender, caller);
    this.refusals.set(code, (this.refusals.get(code) ?? 0) + 1);
  }

  /** Calls `listener` for each call that took at least `fromMs`. Streams and blocking calls are not timed. */
  onSlow(fromMs: number, listener: SlowListener): void {
    this.#slow.add(fromMs, listener);
  }

  #measure(known: Map<string, MethodStats>, name: string, type: CallType): MethodStats {
    return known.getOrInsertComputed(name, () => new MethodStats(name, type, this.#slow));
  }
}
