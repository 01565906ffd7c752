/** The error type of commands, and the mapping from SDK errors to messages and exit codes. */
import type { ErrorCode } from '../../client/index.ts';
import type { Exit } from './exit.ts';

export interface FailureOptions {
  /** A stable identifier for JSON output. Default: the name of the exit status. */
  readonly code?: string;
  /** For a failed write, whether it was applied. */
  readonly outcome?: string;
  /** A suggestion that is printed below the message. */
  readonly hint?: string | undefined;
  readonly cause?: unknown;
}

export class Failure extends Error {
  override readonly name: string = 'Failure';
  readonly exit: Exit;
  readonly code: string;
  readonly outcome: string | undefined;
  readonly hint: string | undefined;

  constructor(exit: Exit, message: string, { code = exit, outcome, hint, cause }: FailureOptions = {}) {
    super(message, cause === undefined ? undefined : { cause });
    this.exit = exit;
    this.code = code;
    this.outcome = outcome;
    this.hint = hint;
  }
}

/** Creates the Failure for an invalid command line or input (exit code 2). */
export function usageError(message: string, hint?: string): Failure {
  return new Failure('usage', message, { hint });
}

/** The shape of a QuorateError. Duck-typed, because importing the SDK would slow down commands that do not use it. */
interface ClientError extends Error {
  readonly code: ErrorCode;
  readonly detail: string;
  readonly outcome: string;
}

function isClientError(error: unknown): error is ClientError {
  return error instanceof Error && error.name === 'QuorateError' && 'outcome' in error;
}

/** Exit statuses by error code. All other codes map to `failed`. */
const exits: Readonly<Partial<Record<ErrorCode, Exit>>> = {
  INVALID_ARGUMENT: 'usage',
  EMPTY_KEY: 'usage',
  KEY_NOT_FOUND: 'notFound',
  LEASE_NOT_FOUND: 'notFound',
  MEMBER_NOT_FOUND: 'notFound',
  GRANT_NOT_FOUND: 'notFound',
  USER_NOT_FOUND: 'notFound',
  ROLE_NOT_FOUND: 'notFound',
  NO_ELECTED: 'notFound',
  UNAVAILABLE: 'unavailable',
  DEADLINE_EXCEEDED: 'unavailable',
  MULTIPLE_CLUSTERS: 'unavailable',
  NO_LEADER: 'unavailable',
  LEADER_CHANGED: 'unavailable',
  TIMEOUT: 'unavailable',
  STOPPED: 'unavailable',
  NOT_ON_LEARNER: 'unavailable',
  PERMISSION_DENIED: 'denied',
  INVALID_AUTH_TOKEN: 'denied',
  AUTHENTICATION_FAILED: 'denied',
  NO_PASSWORD_USER: 'denied',
  FENCED: 'conditionFalse',
  CANCELED: 'interrupted',
};

const hints: Readonly<Partial<Record<ErrorCode, string>>> = {
  UNAVAILABLE: 'run `quoratectl doctor` to find the cause, or check the endpoints with `quoratectl context show`',
  MULTIPLE_CLUSTERS: 'run `quoratectl doctor` for the steps to repair this',
  NO_LEADER: 'run `quoratectl doctor` to find the cause, or use --local to read without a leader',
  TIMEOUT: 'run `quoratectl doctor` to find the cause, or use --local to read without a leader',
  DEADLINE_EXCEEDED: 'run `quoratectl doctor` to find the cause, or increase --timeout',
  INVALID_AUTH_TOKEN: 'log in with --user NAME and --password-file FILE',
  AUTHENTICATION_FAILED: 'log in with --user NAME and --password-file FILE',
};

/** Message prefixes for codes whose name would be a poor description of the error. */
const messagePrefixes: Readonly<Partial<Record<ErrorCode, string>>> = {
  UNAVAILABLE: 'cluster unavailable',
  DEADLINE_EXCEEDED: 'timed out',
};

/** Codes whose detail is a complete message and needs no prefix. */
const selfExplanatory: readonly ErrorCode[] = [
  'INVALID_ARGUMENT',
  'UNSUPPORTED',
  'UNRECOGNIZED',
  'CANCELED',
  'MULTIPLE_CLUSTERS',
];

/** Builds the message. A member's detail often holds only names and numbers, so the error's meaning comes first. */
function formatClientError({ code, detail, message }: ClientError): string {
  if (detail === '') return message.slice(code.length + 2);
  const prefix = messagePrefixes[code] ?? code.toLowerCase().replaceAll('_', ' ');
  return selfExplanatory.includes(code) ? detail : `${prefix}: ${detail}`;
}

export function toFailure(error: unknown): Failure {
  if (error instanceof Failure) return error;
  if (!isClientError(error)) return new Failure('failed', messageOf(error));
  const { code, outcome } = error;
  const message = formatClientError(error);
  const isInDoubt = outcome === 'unknown' && code !== 'CANCELED';
  return new Failure(
    isInDoubt ? 'unknownOutcome' : (exits[code] ?? 'failed'),
    outcome === 'unknown' ? `${message}; the write may have happened` : message,
    { code, outcome, cause: error, hint: hints[code] },
  );
}

/** Returns a `catch` handler that turns an error with this code into undefined, and rethrows every other error. */
export function ignore(code: ErrorCode): (error: unknown) => undefined {
  return (error) => {
    if (toFailure(error).code !== code) throw error;
  };
}

/** A `catch` handler for calls to Quorate's own services, which etcd lacks. */
export const ignoreUnimplemented = ignore('UNIMPLEMENTED');

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
