import { type ErrorCode, errorCodes } from './error-code.ts';
import { nextSerial, withOrigin } from './error-origin.ts';
import type { Outcome } from './outcome.ts';
import { shareAcrossCopies } from './shared-class.ts';

/** Optional properties for the {@link QuorateError} constructor. */
export interface ErrorFacts {
  /** A human-readable description of this failure. It replaces the code's standard text in the message. */
  readonly detail?: string | undefined;
  /** Whether the write took effect. Default: the usual outcome of the error code. */
  readonly outcome?: Outcome | undefined;
  /** Whether a retry may succeed. Default: the usual value for the error code. */
  readonly retryable?: boolean | undefined;
  /** How many times the request was sent. Default: 0. */
  readonly attempts?: number | undefined;
  /** The `host:port` of the member that the request was last sent to. */
  readonly member?: string | undefined;
  /** See {@link QuorateError.timeoutReason}. */
  readonly timeoutReason?: 'held' | 'unreachable' | undefined;
  /** The underlying error, or the reason of an aborted signal. */
  readonly cause?: unknown;
}

/** The most objects in the message for a thrown value. An HTTP response refers to its socket and much more. */
const OBJECTS_MAX = 32;

/** Marks errors with a global symbol, so that `instanceof` and `isQuorateError` work across copies of this package. */
const brand = Symbol.for('@quorate/client/QuorateError');

/** The error that client operations fail with. Check `code` and `outcome`; the message text may change. */
export class QuorateError extends Error {
  override readonly name: string = 'QuorateError';
  /** A stable identifier of the kind of failure. */
  readonly code: ErrorCode;
  /** A human-readable description of this failure, such as the value and its limit. May be empty. */
  readonly detail: string;
  /** Whether the write took effect. Always `notApplied` for a read. */
  readonly outcome: Outcome;
  /** Whether a retry may succeed. If `outcome` is `unknown`, a retry could apply the write twice. */
  readonly retryable: boolean;
  /** How many times the request was sent. */
  readonly attempts: number;
  /** The `host:port` of the member that the request was last sent to, if any. */
  readonly member: string | undefined;
  /**
   * Why a wait for a lock, permit or leadership ended with DEADLINE_EXCEEDED: it was `held` by another request, or the
   * cluster was `unreachable`, had no leader, or was too slow or too busy to respond in time. Absent from all other errors.
   */
  declare readonly timeoutReason?: 'held' | 'unreachable';

  constructor(code: ErrorCode, facts: ErrorFacts = {}) {
    const known = errorCodes[code];
    const { detail = '' } = facts;
    super(`${code}: ${detail === '' ? known.meaning : detail}`, 'cause' in facts ? { cause: facts.cause } : undefined);
    this.code = code;
    this.detail = detail;
    this.outcome = facts.outcome ?? known.outcome;
    this.retryable = facts.retryable ?? known.retryable;
    this.attempts = facts.attempts ?? 0;
    this.member = facts.member;
    if (facts.timeoutReason !== undefined) this.timeoutReason = facts.timeoutReason;
    if (UNAVAILABLE_CODES.has(code) || code === 'LEASE_AT_RISK')
      withOrigin(this, { kind: 'unavailable', serial: nextSerial() });
  }

  static {
    shareAcrossCopies(this, brand);
  }

  /** Returns the error's properties for `JSON.stringify`, including `message`, which plain errors omit. */
  toJSON(): object {
    const { name, code, message, detail, outcome, retryable, attempts, member, timeoutReason, cause: reason } = this;
    const cause = reason instanceof Error ? String(reason) : undefined;
    return {
      name,
      code,
      message,
      detail,
      outcome,
      retryable,
      attempts,
      member,
      cause,
      ...(timeoutReason && { timeoutReason }),
    };
  }
}

/**
 * Returns whether `error` is a {@link QuorateError} and, if `code` is given, has that code. Like `instanceof`, it
 * also works when several copies of this package are installed.
 *
 * @example
 * ```ts
 * if (isQuorateError(error, 'COMPACTED')) await reload();
 * ```
 */
export function isQuorateError(error: unknown, code?: ErrorCode): error is QuorateError {
  if (typeof error !== 'object' || error === null || !(brand in error)) return false;
  return code === undefined || ('code' in error && error.code === code);
}

export function invalidArgument(detail: string, facts?: ErrorFacts): QuorateError {
  return new QuorateError('INVALID_ARGUMENT', { ...facts, detail });
}

export function unsupportedByEtcd(feature: string): QuorateError {
  return new QuorateError('UNSUPPORTED', { detail: `etcd does not support ${feature}` });
}

/** Returns the message of any thrown value. That of a plain object is its JSON, without objects that occur twice. */
export function messageOf(error: unknown): string {
  try {
    if (error instanceof Error) return String(error.message) || innerMessageOf(error);
    const { toString } = Object(error) as { readonly toString?: unknown };
    const text = toString === undefined ? '[object Object]' : String(error);
    return text.includes('[object Object]') && typeof error === 'object' ? lenientJson(error) : text || '""';
  } catch {
    return `an unreadable ${typeof error}`;
  }
}

/** Like `messageOf`, with the name of an Error. */
export function textOf(error: unknown): string {
  const message = messageOf(error);
  return error instanceof Error && message !== error.name ? `${error.name}: ${message}` : message;
}

/** Node.js reports a failed connection to several addresses as an AggregateError without a message. */
function innerMessageOf(error: Error): string {
  const inner = error instanceof AggregateError ? (error.errors as unknown[]) : [error.cause ?? []].flat();
  return inner.map(messageOf).join('; ') || error.name;
}

function lenientJson(value: unknown): string {
  const seen = new Set<unknown>();
  const replace = (_: string, part: unknown): unknown => {
    if (typeof part !== 'object' || part === null) return typeof part === 'bigint' ? String(part) : part;
    if (seen.has(part) || seen.size >= OBJECTS_MAX) return undefined;
    seen.add(part);
    return part;
  };
  return String(JSON.stringify(value, replace));
}

/** Returns a property of any thrown value, such as a driver's error `code`. Undefined if the value has none. */
export function propertyOf(error: unknown, name: string): unknown {
  return typeof error === 'object' && error !== null ? Reflect.get(error, name) : undefined;
}

/** Error codes of a temporary outage, as opposed to a rejected request. Callers without a deadline keep retrying. */
const UNAVAILABLE_CODES: ReadonlySet<ErrorCode> = new Set([
  'DEADLINE_EXCEEDED',
  'UNAVAILABLE',
  'MULTIPLE_CLUSTERS',
  'TLS_FAILED',
  'SESSION_EXPIRED',
  'OUTCOME_UNKNOWN',
  'NO_LEADER',
  'LEADER_CHANGED',
  'PROPOSAL_DROPPED',
  'STOPPED',
  'NOT_ON_LEARNER',
  'TIMEOUT',
  'TOO_MANY_REQUESTS',
]);

/** Error codes of a refused login. They are `retryable` while `createClient` connects, or with a password file. */
export const LOGIN_CODES: ReadonlySet<ErrorCode> = new Set([
  'AUTHENTICATION_FAILED',
  'NO_PASSWORD_USER',
  'PERMISSION_DENIED',
]);

export function isUnavailable(error: unknown): error is QuorateError {
  if (!isQuorateError(error)) return false;
  return UNAVAILABLE_CODES.has(error.code) || (error.retryable && LOGIN_CODES.has(error.code));
}
