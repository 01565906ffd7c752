/** The one error that commands end with: what went wrong, for people, and how the command exits. */
import type { ErrorCode } from '@quorate/client';
import type { Exit } from './exit.js';

export interface FailureFacts {
  /** A stable name for programs. Default: that of the exit. */
  readonly code?: string;
  /** Of a write: whether it happened. */
  readonly outcome?: string;
  /** What to try. */
  readonly hint?: string;
  readonly cause?: unknown;
}

export class Failure extends Error {
  override readonly name: string = 'Failure';
  readonly exit: Exit;
  readonly code: string;
  readonly outcome: string | undefined;
  readonly hint: string | undefined;

  constructor(exit: Exit, message: string, { code = exit, outcome, hint, cause }: FailureFacts = {}) {
    super(message, cause === undefined ? undefined : { cause });
    this.exit = exit;
    this.code = code;
    this.outcome = outcome;
    this.hint = hint;
  }
}

/** What makes no sense, before anything is asked of the cluster. */
export function misuse(message: string, hint?: string): Failure {
  return new Failure('usage', message, hint === undefined ? {} : { hint });
}

/** An error of the client, known by its shape: to load the client for that alone would take longer than most commands. */
interface ClientError extends Error {
  readonly code: ErrorCode;
  readonly detail: string;
  readonly outcome: string;
}

function isClientError(error: unknown): error is ClientError {
  return error instanceof Error && error.name === 'QuorateError' && 'outcome' in error;
}

/** Codes whose exit is not `failed`. */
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
  UNAVAILABLE:
    '`quoratectl doctor` says why. --endpoints names other members; `quoratectl context show` says where the present ones come from',
  NO_LEADER: '`quoratectl doctor` says why, and --local reads what one member knows',
  TIMEOUT: '`quoratectl doctor` says why, and --local reads what one member knows',
  DEADLINE_EXCEEDED: '`quoratectl doctor` says why; --timeout gives the cluster more time',
  INVALID_AUTH_TOKEN: 'log in with --user NAME and --password-file FILE',
  AUTHENTICATION_FAILED: 'log in with --user NAME and --password-file FILE',
};

/** What comes before the detail, which alone would not say what went wrong. */
const beginnings: Readonly<Partial<Record<ErrorCode, string>>> = {
  UNAVAILABLE: 'no member serves this',
  DEADLINE_EXCEEDED: 'no answer in time',
};

/** Their details say it all. */
const outspoken: readonly ErrorCode[] = ['INVALID_ARGUMENT', 'UNSUPPORTED', 'UNRECOGNIZED', 'CANCELED'];

/** Members tell the numbers and names alone: the words for what is wrong are those of the code. */
function textOf({ code, detail, message }: ClientError): string {
  if (detail === '') return message.slice(code.length + 2);
  const beginning = beginnings[code] ?? code.toLowerCase().replaceAll('_', ' ');
  return outspoken.includes(code) ? detail : `${beginning}: ${detail}`;
}

export function failureOf(error: unknown): Failure {
  if (error instanceof Failure) return error;
  if (!isClientError(error)) return new Failure('failed', error instanceof Error ? error.message : String(error));
  const { code, outcome } = error;
  const told = textOf(error);
  const isInDoubt = outcome === 'unknown' && code !== 'CANCELED';
  const hint = hints[code];
  return new Failure(
    isInDoubt ? 'unknownOutcome' : (exits[code] ?? 'failed'),
    outcome === 'unknown' ? `${told}; the write may have happened` : told,
    { code, outcome, cause: error, ...(hint !== undefined && { hint }) },
  );
}

/** A `catch` handler that turns a permission error into `undefined` and rethrows every other error. */
export function ifDenied(error: unknown): undefined {
  if (failureOf(error).code === 'PERMISSION_DENIED') return undefined;
  throw error;
}
