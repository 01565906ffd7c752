/**
 * Reports the calls that an overloaded client drops, and rejects each at its deadline. An earlier rejection would multiply
 * the load of an application that repeats a failed call at once.
 */
import { WheelEntry } from '../core/deadline-wheel.ts';
import { QuorateError } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import { type Logger, warnEveryMinute } from '../lib/logger.ts';
import { onAbort } from '../lib/on-abort.ts';
import type { CallerStats } from './caller.ts';
import { Deadlines } from './deadlines.ts';
import { canceled } from './waiting.ts';

interface DroppedDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stats: Pick<CallerStats, 'dropped'>;
  readonly onDrop?: () => void;
}

interface Drop {
  readonly deadlineAt: number;
  readonly signal?: AbortSignal | undefined;
  readonly timeoutReason?: QuorateError['timeoutReason'];
  readonly reject: (error: QuorateError) => void;
}

class Entry extends WheelEntry {
  forget: (() => void) | undefined;
  readonly drop: Drop;

  constructor(drop: Drop) {
    super();
    this.drop = drop;
  }
}

/** The longest time between the drop of a call and its rejection. */
const DELAY_MS_MAX = 1_000;
/** Further calls are rejected without that delay. */
const DELAYED_MAX = 65_536;
/** Further errors have no stack, which costs more than the rest of a drop. */
const STACKS_PER_SECOND_MAX = 20;
const DETAIL = 'the call was dropped without being sent, because the client makes more calls than can finish in time';
const WARNING =
  'overload: this client makes more calls than it and the cluster can finish within their timeouts, so it rejects some ' +
  'with DEADLINE_EXCEEDED without sending them. client.stats().dropped counts them';
const LOCK_WARNING =
  'overload: a lock has more callers than it can serve within their timeouts, so this client rejects some with ' +
  'DEADLINE_EXCEEDED without sending them. "quoratectl locks list" shows the queues';

export class DroppedCalls {
  readonly #deps: DroppedDeps;
  readonly #deadlines: Deadlines<Entry>;
  #count = 0;
  #stacks = { count: 0, until: -Infinity };

  constructor(deps: DroppedDeps) {
    this.#deps = deps;
    this.#deadlines = new Deadlines(deps.clock, (entry) => this.#reject(entry, this.#errorOf(entry.drop)));
  }

  add(drop: Drop): void {
    const { clock, logger, stats, onDrop } = this.#deps;
    const now = clock.now();
    stats.dropped += 1;
    onDrop?.();
    warnEveryMinute(logger, now, drop.timeoutReason === 'held' ? LOCK_WARNING : WARNING);
    const entry = new Entry(drop);
    entry.deadlineAt = Math.min(drop.deadlineAt, now + (this.#count < DELAYED_MAX ? DELAY_MS_MAX : 0));
    this.#count += 1;
    this.#deadlines.add(entry);
    const { signal } = drop;
    if (signal !== undefined) entry.forget = onAbort(signal, () => this.#reject(entry, canceled(signal)));
  }

  /** Drops a call that has no promise yet, and returns its result. */
  refuse(timeoutMs: number, signal: Drop['signal'], timeoutReason: Drop['timeoutReason']): Promise<never> {
    const deadlineAt = this.#deps.clock.now() + timeoutMs;
    return new Promise((_, reject) => this.add({ deadlineAt, signal, timeoutReason, reject }));
  }

  /** Rejects all dropped calls now. */
  close(): void {
    this.#deadlines.expireAll();
  }

  /** Calls `create`, whose errors have no stack if many calls have failed in this second. */
  withFewStacks<Result>(create: () => Result): Result {
    const now = this.#deps.clock.now();
    if (now >= this.#stacks.until) this.#stacks = { count: 0, until: now + 1_000 };
    const { stackTraceLimit } = Error;
    // Unlike an assignment, this does not throw under `--frozen-intrinsics`.
    if (++this.#stacks.count > STACKS_PER_SECOND_MAX) Reflect.set(Error, 'stackTraceLimit', 0);
    try {
      return create();
    } finally {
      Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
    }
  }

  #errorOf({ timeoutReason }: Drop): QuorateError {
    const facts = { detail: DETAIL, outcome: 'notApplied', retryable: true, timeoutReason } as const;
    return this.withFewStacks(() => new QuorateError('DEADLINE_EXCEEDED', facts));
  }

  #reject(entry: Entry, error: QuorateError): void {
    this.#count -= 1;
    this.#deadlines.remove(entry);
    entry.forget?.();
    entry.drop.reject(error);
  }
}
