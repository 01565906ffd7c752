/**
 * What clients ask for, counted where their calls end, on whatever way they came: methods of gRPC services, and requests
 * of sessions, which share one long call. Each kind has an object of its own that is looked up once, so that to count a
 * call is a few additions.
 */
import { Distribution, growingBounds } from './histogram.js';

/** Where a call comes from. Asked only when somebody wants to know. */
export interface Origin {
  address(): string;
  /** As in W3C Trace Context, or whatever else the caller says there. Undefined: it does not say. */
  traceparent?(): string | undefined;
}

export type CallType = 'unary' | 'client_stream' | 'server_stream' | 'bidi_stream';

/** A call that took long. */
export interface SlowCall {
  /** As in gRPC, /package.Service/Method, or the kind of a session's request. */
  readonly name: string;
  /** The code of gRPC's status: 0 is OK. */
  readonly status: number;
  readonly ms: number;
  readonly answerBytes: number;
  readonly origin: Origin;
}

type SlowListener = (call: SlowCall) => void;

/** Of one kind of call, since the process began. */
export interface CallTotals {
  readonly name: string;
  readonly ended: number;
  /** For the state of the cluster, and not for what they asked. */
  readonly failed: number;
  /** Without streams, and without those that waited by design. */
  readonly timed: number;
  /** What those took together. */
  readonly ms: number;
}

/** Of gRPC: 0 to 16. */
const STATUS_CODES = 17;
/** Unknown, DeadlineExceeded, ResourceExhausted, Internal, Unavailable, DataLoss: the cluster, and not the client, is at fault. */
const FAILED = [2, 4, 8, 13, 14, 15];
/** Their durations are shown in the classes that metrics of gRPC have, and in those of etcd. */
const GRPC_SECONDS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
export const ETCD_SECONDS = growingBounds(0.001, 2, 14);
const SECONDS = [...GRPC_SECONDS, ...ETCD_SECONDS].toSorted((a, b) => a - b);

export class CallMeasure {
  /** As in gRPC, /package.Service/Method, or the kind of a session's request. */
  readonly name: string;
  readonly type: CallType;
  /** How often calls ended with each code. */
  readonly ended: readonly number[];
  readonly #ended: number[] = Array.from({ length: STATUS_CODES }, () => 0);
  readonly #answered = new Distribution(SECONDS);
  readonly #refused = new Distribution(SECONDS);
  readonly #slow: SlowWatch;
  begun = 0;
  /** Messages of streams; a unary call has one each way. */
  received = 0;
  sent = 0;

  constructor(name: string, type: CallType, slow: SlowWatch) {
    this.name = name;
    this.type = type;
    this.ended = this.#ended;
    this.#slow = slow;
  }

  /**
   * `status`: the code of gRPC's status, 0 is OK. `isPatient`: it waited for somebody else to make way, as locks do: how long it
   * took says nothing of this member.
   */
  end(status: number, ms: number, isPatient: boolean, answerBytes: number, origin: Origin): void {
    this.#ended[status] = (this.#ended[status] ?? 0) + 1;
    if (isPatient) return;
    (status === 0 ? this.#answered : this.#refused).add(ms / 1000);
    if (ms >= this.#slow.fromMs) this.#slow.tell({ name: this.name, status, ms, answerBytes, origin });
  }

  /** Streams live as long as their clients like. */
  endStream(status: number): void {
    this.#ended[status] = (this.#ended[status] ?? 0) + 1;
  }

  /** Of calls that did not wait by design, in seconds. */
  get durations(): Distribution {
    return Distribution.together([this.#answered, this.#refused], GRPC_SECONDS);
  }

  /** The same of those that were answered with OK, or of the others, in more classes. */
  durationsOf(isAnswered: boolean): Distribution {
    return isAnswered ? this.#answered : this.#refused;
  }

  /** How many ended for the state of the cluster, and not for what they asked. */
  get failed(): number {
    return FAILED.reduce((sum, status) => sum + (this.#ended[status] ?? 0), 0);
  }

  get totals(): CallTotals {
    return {
      name: this.name,
      ended: this.#ended.reduce((sum, count) => sum + count, 0),
      failed: this.failed,
      timed: this.#answered.count + this.#refused.count,
      ms: (this.#answered.sum + this.#refused.sum) * 1000,
    };
  }
}

class SlowWatch {
  readonly #listeners: { readonly fromMs: number; readonly listener: SlowListener }[] = [];
  fromMs = Infinity;

  add(fromMs: number, listener: SlowListener): void {
    this.#listeners.push({ fromMs, listener });
    this.fromMs = Math.min(this.fromMs, fromMs);
  }

  tell(call: SlowCall): void {
    for (const { fromMs, listener } of this.#listeners) if (call.ms >= fromMs) listener(call);
  }
}

export class CallMeasures {
  readonly #slow = new SlowWatch();
  readonly #methods = new Map<string, CallMeasure>();
  readonly #requests = new Map<string, CallMeasure>();
  /** How often this member refused something, by the name of the error. */
  readonly refusals = new Map<string, number>();

  /** `path`: /package.Service/Method. */
  method(path: string, type: CallType): CallMeasure {
    return this.#measure(this.#methods, path, type);
  }

  /** Of a session. */
  request(kind: string): CallMeasure {
    return this.#measure(this.#requests, kind, 'unary');
  }

  get methods(): Iterable<CallMeasure> {
    return this.#methods.values();
  }
  get requests(): Iterable<CallMeasure> {
    return this.#requests.values();
  }

  /** Of each kind of which a call has ended. */
  totals(): readonly CallTotals[] {
    return [...this.methods, ...this.requests].map(({ totals }) => totals).filter(({ ended }) => ended > 0);
  }

  refused(code: string): void {
    this.refusals.set(code, (this.refusals.get(code) ?? 0) + 1);
  }

  /** `listener` hears of each call that took at least so long, unless it waited by design. */
  onSlow(fromMs: number, listener: SlowListener): void {
    this.#slow.add(fromMs, listener);
  }

  #measure(known: Map<string, CallMeasure>, name: string, type: CallType): CallMeasure {
    const measure = known.get(name) ?? new CallMeasure(name, type, this.#slow);
    known.set(name, measure);
    return measure;
  }
}
