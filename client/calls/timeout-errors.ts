/**
 * Adds the call, its timeout, the client's last connection failure and the application's line to DEADLINE_EXCEEDED. A
 * timer creates that error, so its stack has no frame of the application. A copy that is created in a handler of the
 * call's promise gets V8's async stack trace, which leads to the line that awaits the call. A successful call pays only
 * for one more promise.
 */
import { secondsHint } from '../core/durations.ts';
import { nextSerial, withOrigin } from '../core/error-origin.ts';
import { isQuorateError, QuorateError } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import type { CallOptions } from './call-options.ts';

export interface FailureSource {
  readonly clock: Clock;
  /** Returns the client's last connection or login failure, or undefined if the client has recovered from it. */
  readonly lastFailure?: () => string | undefined;
  readonly state?: () => string;
}

interface ClassOf<Api> {
  readonly prototype: Api;
}

/** For each method that takes a `timeout`: the position of its options among the arguments. */
type OptionPositions<Api> = { readonly [Name in keyof Api]?: number };

/** The errors of the application's callbacks. Their timeout belongs to a call inside the callback. */
const fromCallbacks = new WeakSet<object>();

/** Makes the listed methods of a class describe their timeouts, and accept null for omitted options. */
export function describeTimeouts<Api extends object>(
  api: ClassOf<Api>,
  prefix: string,
  methods: OptionPositions<Api>,
  depsOf: (self: Api) => FailureSource & { readonly timeoutMs: number },
): void {
  describeWaits(api, prefix, methods, depsOf, (self) => depsOf(self).timeoutMs);
}

/** Like `describeTimeouts`, for methods that do not use the client's `timeout` as their default. */
export function describeWaits<Api extends object>(
  { prototype }: ClassOf<Api>,
  prefix: string,
  methods: OptionPositions<Api>,
  depsOf: (self: Api) => FailureSource,
  defaultMs: (self: Api) => number = () => Infinity,
): void {
  for (const [name, position] of Object.entries(methods) as [string, number][]) {
    const method = Reflect.get(prototype, name) as (...args: unknown[]) => Promise<unknown>;
    function described(this: Api, ...args: unknown[]): Promise<unknown> {
      if (args[position] === null) args[position] = {};
      const { timeout, signal } = (args[position] ?? {}) as CallOptions;
      return method.apply(this, args).catch((error: unknown) => {
        if (error === signal?.reason || !isOwnTimeout(error)) throw error;
        throw describeTimeout(error, `${prefix}.${name}`, timeout ?? defaultMs(this), depsOf(this));
      });
    }
    Reflect.set(prototype, name, Object.defineProperty(described, 'name', { value: name }));
  }
}

/** Returns a copy of a timeout error that names the call, and records its origin. An outer call replaces an inner one. */
export function describeTimeout(error: unknown, call: string, timeoutMs: number, source: FailureSource): unknown {
  if (!isOwnTimeout(error)) return error;
  const kind = source.state?.() === 'connected' ? 'connectedTimeout' : 'unavailable';
  const timeout = { failedAt: source.clock.now(), timeoutMs };
  return withOrigin(withCall(error, call, timeoutMs, source), { kind, serial: nextSerial(), timeout });
}

function withCall(error: QuorateError, call: string, timeoutMs: number, source: FailureSource): unknown {
  if (timeoutMs === Infinity) return withLastFailure(error, source);
  // The SDK passes its remaining time to inner calls, which is rarely a whole number, and at least 1.
  const hint = Number.isInteger(timeoutMs) && timeoutMs > 1 ? secondsHint(timeoutMs) : undefined;
  const reason = `${error.detail || 'the time ran out before the call could finish'}${hint ? `. ${hint}` : ''}`;
  return withText(error, appendFailure(`${call} (timeout: ${Math.round(timeoutMs)} ms): ${reason}`, source));
}

/** Adds only the client's last connection failure to a timeout error. */
export function withLastFailure(error: unknown, source: FailureSource): unknown {
  if (!isOwnTimeout(error)) return error;
  const text = error.message.replace(`${error.code}: `, '');
  const completed = appendFailure(text, source);
  return completed === text ? error : withText(error, completed);
}

function isOwnTimeout(error: unknown): error is QuorateError {
  return isQuorateError(error, 'DEADLINE_EXCEEDED') && !fromCallbacks.has(error);
}

function appendFailure(text: string, source: FailureSource): string {
  const failure = source.lastFailure?.();
  return failure === undefined || text.includes(failure) ? text : `${text} (${failure})`;
}

/** Replaces the message after its code. All other properties, including `detail`, stay the same. */
function withText(error: QuorateError, text: string): QuorateError {
  // Under overload, most errors have no frames, because a stack trace costs more than the dropped call.
  const message = `${error.code}: ${text}`;
  if (error.stack?.includes('\n') !== true)
    return Object.assign(error, { message, stack: `${error.name}: ${message}` });
  const copy = new QuorateError(error.code, { detail: text, ...('cause' in error && { cause: error.cause }) });
  return Object.assign(copy, error);
}

/** Marks an error that a callback of the application has thrown, so that the enclosing call does not rename it. */
export function fromCallback<Thrown>(error: Thrown): Thrown {
  if (isQuorateError(error)) fromCallbacks.add(error);
  return error;
}

/** Settles like the application's `callback`, and marks its error. */
export async function runCallback<Result>(callback: () => Result): Promise<Awaited<Result>> {
  try {
    return await callback();
  } catch (error) {
    throw fromCallback(error);
  }
}
