/** The arguments of `client.locks.request`, converted and checked in the order of Web IDL and the Web Locks API. */
import { invalid } from '../../core/numbers.ts';
import { checkOptions, type NamesOf } from '../../core/option-names.ts';
import type { Grant } from './grant.ts';
import { RUN_OPTIONS, type RunOptions } from './run-under.ts';

/** A lock has either one `exclusive` holder, or any number of `shared` holders. */
export type LockMode = 'exclusive' | 'shared';

/** A lock that `client.locks.request` has acquired: a {@link Grant} with the properties of the standard's `Lock`. */
export interface WebLock extends Grant {
  /** The name that was passed to `request`. */
  readonly name: string;
  /**
   * The client's `namespace` followed by `name`. Claim this name in a fence if several namespaces share one database. A
   * namespace that is not UTF-8 appears in hexadecimal.
   */
  readonly qualifiedName: string;
  readonly mode: LockMode;
}

/** Options of `client.locks.request`: those of the Web Locks API, and those of `mutex.run`. */
export interface LockRequestOptions extends RunOptions {
  /** Default: `exclusive`. */
  readonly mode?: LockMode;
  /** Calls the callback with null instead of waiting. `timeout` then defaults to the client's timeout. Default: false. */
  readonly ifAvailable?: boolean;
  /** Evicts the holders, whose callbacks may still be running, and goes ahead of all waiters. Default: false. */
  readonly steal?: boolean;
  /** Cancels the wait, which rejects with `signal.reason`. Later, it aborts `lock.stopSignal` but releases nothing. */
  readonly signal?: AbortSignal;
}

export interface LockRequest {
  readonly name: string;
  readonly mode: LockMode;
  readonly ifAvailable: boolean;
  readonly steal: boolean;
  readonly options: RunOptions;
  readonly callback: (lock: WebLock | null) => unknown;
}

const REQUEST_OPTIONS: NamesOf<LockRequestOptions> = { mode: true, ifAvailable: true, steal: true, ...RUN_OPTIONS };

/**
 * Throws the errors of the standard first: a TypeError, a NotSupportedError, or the reason of a signal that is already
 * aborted. Throws INVALID_ARGUMENT for an argument that the standard would ignore or convert.
 */
export function parseLockRequest(args: readonly unknown[]): LockRequest {
  // The standard would join the names into one, which excludes none of them.
  if (Array.isArray(args[0])) throw new TypeError('locks.request takes one name: use client.multiLock for several');
  const name = `${args[0] as string}`;
  const [dictionary, callback] = args.length > 2 ? [args[1] ?? {}, args[2]] : [{}, args[1]];
  if (Object(dictionary) !== dictionary) throw typeError('the options of a lock must be an object', dictionary);
  const given = dictionary as Readonly<Record<string, unknown>>;
  const { ifAvailable, mode: givenMode = 'exclusive', signal, steal } = given;
  const mode = String(givenMode);
  if (mode !== 'exclusive' && mode !== 'shared') throw typeError("mode must be 'exclusive' or 'shared'", mode);
  if (signal !== undefined && !isSignal(signal)) throw typeError('signal must be an AbortSignal', signal);
  if (typeof callback !== 'function') throw typeError('the callback of a lock must be a function', callback);
  const options: Record<string, unknown> = {};
  for (const key in RUN_OPTIONS) if (given[key] !== undefined) options[key] = given[key];
  const request: LockRequest = {
    name,
    mode,
    ifAvailable: Boolean(ifAvailable),
    steal: Boolean(steal),
    options,
    callback: callback as LockRequest['callback'],
  };
  const refusal = unsupportedIn(request);
  if (refusal !== undefined) throw new DOMException(refusal, 'NotSupportedError');
  signal?.throwIfAborted();
  checkOptions('locks.request', given, REQUEST_OPTIONS);
  if (name !== args[0]) throw invalid('the name of a lock must be a string', args[0]);
  return request;
}

function unsupportedIn({ name, mode, ifAvailable, steal, options }: LockRequest): string | undefined {
  if (name.startsWith('-')) return `the name of a lock must not start with "-": ${JSON.stringify(name)}`;
  // UTF-8 would turn different lone surrogates into the same name.
  if (/\p{Surrogate}/u.test(name)) return `the name of a lock must be well-formed Unicode: ${JSON.stringify(name)}`;
  if (steal && ifAvailable) return 'steal cannot be combined with ifAvailable';
  if (steal && mode === 'shared') return "steal cannot be combined with the mode 'shared'";
  if (options.signal !== undefined && (steal || ifAvailable))
    return 'signal cannot be combined with steal or ifAvailable: use timeout';
  return undefined;
}

/** Avoids `instanceof`, which fails for the signals of another realm, as in Jest. */
function isSignal(value: unknown): value is AbortSignal {
  return typeof (value as AbortSignal | null)?.throwIfAborted === 'function';
}

function typeError(rule: string, value: unknown): TypeError {
  return new TypeError(invalid(rule, value).detail);
}
