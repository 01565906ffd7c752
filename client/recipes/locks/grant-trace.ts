/**
 * Publishes the lifecycle of grants (locks, permits, leadership) on the diagnostics channel `quorate:grant`, without
 * names, metadata or values. A grant is traced only if the channel had a subscriber when it was requested.
 */
import { channel } from 'node:diagnostics_channel';
import { checkedTraceparent, traceparentOf } from '../../core/trace-context.ts';
import type { Request } from '../../wire/request.ts';

/** The type of a lock. Each type has its own names: a mutex and a semaphore with the same name are unrelated. */
export type GrantKind = 'mutex' | 'rwLock' | 'semaphore' | 'election' | 'cron' | 'once' | 'feed';

/** The trace data of one acquire call and of the lock, permits or leadership that it obtains. */
export interface GrantTrace {
  readonly target: GrantKind;
  readonly mode: 'exclusive' | 'shared';
  /** The number of locks that the call acquires atomically. */
  readonly names: number;
  /**
   * The W3C `traceparent` of the acquire call. A trace subscriber sets it on the `requested` event; a malformed value
   * is dropped. If its sampled flag is set, the cluster stores it with the lock request.
   */
  traceparent: string | undefined;
  /** The `traceparent` values of the traced holders that this call waited for, at most the last 128. */
  readonly waitedFor: readonly string[];
  /** The fencing token, or undefined if the call did not acquire the lock, permit or leadership. */
  readonly token: number | undefined;
  /** Why the lock was refused or lost. Undefined if `tryAcquire` found it taken, or a release found it already lost. */
  readonly error: unknown;
}

/** A `quorate:grant` message: `requested`, then either `refused`, or `granted` followed by `lost` or `released`. */
export interface GrantEvent {
  readonly kind: 'requested' | 'granted' | 'refused' | 'lost' | 'released';
  /** Describes the lock request. All events of one request carry the same object. */
  readonly grant: GrantTrace;
}

/** Bounds `waitedFor`, since a call may wait for days. It equals OpenTelemetry's default limit of links per span. */
const WAITED_FOR_MAX = 128;

const grants = channel('quorate:grant');

/** Starts tracing an acquire call. Returns undefined if the channel has no subscribers. */
export function traceGrant(about: Pick<GrantTrace, 'target' | 'mode' | 'names'>): GrantTracer | undefined {
  return grants.hasSubscribers ? new GrantTracer(about) : undefined;
}

export class GrantTracer {
  readonly #waitedFor: string[] = [];
  readonly #trace: { -readonly [Name in keyof GrantTrace]: GrantTrace[Name] };
  #isOver = false;

  constructor({ target, mode, names }: Pick<GrantTrace, 'target' | 'mode' | 'names'>) {
    const result = { traceparent: undefined, waitedFor: this.#waitedFor, token: undefined, error: undefined };
    this.#trace = { target, mode, names, ...result };
    this.#publish('requested');
    this.#trace.traceparent = checkedTraceparent(this.#trace.traceparent);
  }

  get traceparent(): string | undefined {
    return this.#trace.traceparent;
  }

  /** Records that the call is waiting for a holder. `attempt` is the ID of that holder's acquire request. */
  waitsFor(attempt: string): void {
    const holder = traceparentOf(attempt);
    if (holder === undefined || this.#waitedFor.includes(holder)) return;
    if (this.#waitedFor.length >= WAITED_FOR_MAX) this.#waitedFor.shift();
    this.#waitedFor.push(holder);
  }

  granted(token: number): void {
    this.#trace.token = token;
    this.#publish('granted');
  }

  refused(error?: unknown): void {
    this.#end('refused', error);
  }

  lost(error?: unknown): void {
    this.#end('lost', error);
  }

  released(): void {
    this.#end('released');
  }

  /** Publishes the last trace event of this lock request. Later calls do nothing. */
  #end(kind: GrantEvent['kind'], error?: unknown): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#trace.error = error;
    this.#publish(kind);
  }

  #publish(kind: GrantEvent['kind']): void {
    grants.publish({ kind, grant: this.#trace } satisfies GrantEvent);
  }
}

/** Returns the request with the `traceparent` of the acquire call, if that call is traced. */
export function withSpan<Answer>(tracer: GrantTracer | undefined, request: Request<Answer>): Request<Answer> {
  return tracer?.traceparent === undefined ? request : { ...request, traceparent: tracer.traceparent };
}
