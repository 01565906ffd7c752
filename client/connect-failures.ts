/** Classifies and reports the failed attempts of a client from `createClient` to open its first connection. */
import type { DeferredCaller } from './calls/deferred-caller.ts';
import type { SharedDeps } from './connect.ts';
import { backoffMs } from './core/backoff.ts';
import { isQuorateError, isUnavailable, LOGIN_CODES, messageOf, QuorateError } from './core/quorate-error.ts';
import { isTlsFailure } from './transport/connect-failure.ts';

/** An unreachable cluster is logged after this time, so that a short race at startup logs nothing. */
const QUIET_MS = 5_000;
/** The interval at which a failure with an unchanged code is logged again. */
const REPEAT_MS = 60_000;
/** The minimum pause after a refusal. Each login costs a member a password hash. */
const REFUSED_PAUSE_MS = 5_000;

type Deps = Pick<SharedDeps, 'clock' | 'random' | 'logger' | 'board' | 'rotation'>;

export class ConnectFailures {
  readonly #deps: Deps;
  readonly #caller: DeferredCaller;
  readonly #startedAt: number;
  /** When each error code was last logged. */
  readonly #loggedAt = new Map<string, number>();
  #count = 0;

  constructor(deps: Deps, caller: DeferredCaller) {
    this.#deps = deps;
    this.#caller = caller;
    this.#startedAt = deps.clock.now();
  }

  /** Reports a failed attempt to the waiting calls, `client.status` and the log. Returns the pause before the next. */
  add(thrown: unknown): number {
    const { clock, random, logger, board } = this.#deps;
    const error = this.#classify(thrown);
    const isRefusal = !isOutage(error);
    this.#caller.failed(error, isRefusal);
    board.emit({ kind: 'connectFailed', error });
    const now = clock.now();
    const isQuiet = !isRefusal && now - this.#startedAt < QUIET_MS;
    if (!isQuiet && now - (this.#loggedAt.get(error.code) ?? -Infinity) >= REPEAT_MS) {
      this.#loggedAt.set(error.code, now);
      logger[isRefusal ? 'error' : 'warn'](`cannot connect, and keeps trying: ${error.message}`, error);
    }
    this.#count += 1;
    return (isRefusal ? REFUSED_PAUSE_MS : 0) + backoffMs(this.#count, random);
  }

  /** Logs the connection, if a failure was logged. */
  end(): void {
    const { clock, logger } = this.#deps;
    if (this.#loggedAt.size > 0) logger.info(`connected after ${Math.round(clock.now() - this.#startedAt)} ms`);
  }

  #classify(cause: unknown): QuorateError {
    if (!isQuorateError(cause)) return new QuorateError('UNRECOGNIZED', { detail: messageOf(cause), cause });
    const { code, member } = cause;
    // An operator can still create the user or correct the password, so recipes must keep waiting.
    if (LOGIN_CODES.has(code)) return new QuorateError(code, { detail: cause.detail, member, retryable: true });
    if (code !== 'UNAVAILABLE') return cause;
    const { reasons, failureSummary } = this.#deps.rotation;
    // One member's certificate does not matter as long as another endpoint may accept the client.
    const isTls = !reasons.includes(undefined) && reasons.some((reason) => isTlsFailure(reason ?? ''));
    const detail = cause.detail || failureSummary;
    return new QuorateError(isTls ? 'TLS_FAILED' : code, { detail, member, outcome: 'notApplied' });
  }
}

/** Returns whether the failure can end without a change of the configuration. */
function isOutage(error: QuorateError): boolean {
  if (error.code === 'TLS_FAILED' || error.code === 'MULTIPLE_CLUSTERS' || LOGIN_CODES.has(error.code)) return false;
  return error.retryable || isUnavailable(error);
}
