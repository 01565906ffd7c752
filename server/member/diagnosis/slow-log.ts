/**
 * Logs slow requests with their main cause. The first slow request of a method is logged at once. Those in the next ten
 * seconds are summarized in one line, with their count and the slowest of them.
 */
import type { Clock, Timer } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { traceFields } from '../../lib/trace-context.ts';
import type { SlowCall } from '../../stats/call-stats.ts';

export interface SlowLogDeps {
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly logger: Pick<Logger, 'warn'>;
}

export const SLOW_LOG_INTERVAL_MS = 10_000;

interface Slowest {
  readonly call: SlowCall;
  readonly reason: string;
}

/** The slow requests of one RPC method since the last log line about that method. */
interface Waiting {
  count: number;
  slowest: Slowest | undefined;
  timer: Timer;
}

export class SlowLog {
  readonly #deps: SlowLogDeps;
  /** Slow requests that are not logged yet, by method name. The number of methods bounds its size. */
  readonly #waiting = new Map<string, Waiting>();
  #isStopped = false;

  constructor(deps: SlowLogDeps) {
    this.#deps = deps;
  }

  /** Records a slow call. `reasonOf` runs only for the slowest call so far, which keeps this cheap under overload. */
  add(call: SlowCall, reasonOf: (call: SlowCall) => string): void {
    if (this.#isStopped) return;
    const waiting = this.#waiting.get(call.name);
    if (waiting === undefined) {
      this.#logAndWait({ call, reason: reasonOf(call) }, 1);
      return;
    }
    waiting.count += 1;
    if (waiting.slowest === undefined || call.ms > waiting.slowest.call.ms) {
      waiting.slowest = { call, reason: reasonOf(call) };
    }
  }

  /** Logs the pending summaries and ignores later calls. */
  stop(): void {
    this.#isStopped = true;
    for (const { count, slowest, timer } of this.#waiting.values()) {
      timer.cancel();
      if (slowest !== undefined) this.#log(slowest, count);
    }
    this.#waiting.clear();
  }

  #logAndWait(slowest: Slowest, count: number): void {
    const { name } = slowest.call;
    this.#log(slowest, count);
    const timer = this.#deps.clock.setTimer(() => this.#due(name), SLOW_LOG_INTERVAL_MS);
    this.#waiting.set(name, { count: 0, slowest: undefined, timer });
  }

  #due(method: string): void {
    const { count = 0, slowest } = this.#waiting.get(method) ?? {};
    this.#waiting.delete(method);
    if (slowest !== undefined) this.#logAndWait(slowest, count);
  }

  #log({ call: { name: method, ms, origin }, reason }: Slowest, count: number): void {
    const trace = traceFields(origin.traceparent?.());
    const facts = { method, ms: Math.round(ms), reason, caller: origin.address(), count };
    this.#deps.logger.warn('slow request', { ...facts, ...trace });
  }
}
