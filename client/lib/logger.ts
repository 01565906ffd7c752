/**
 * Receives the client's log messages, such as background failures. `console`, pino and winston need no adapter. The error
 * of an application's callback is the second argument.
 */
export interface Logger {
  debug(message: string, ...more: readonly unknown[]): void;
  info(message: string, ...more: readonly unknown[]): void;
  warn(message: string, ...more: readonly unknown[]): void;
  error(message: string, ...more: readonly unknown[]): void;
}

const ignore = (): void => undefined;
export const silentLogger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

/** The maximum number of warnings per minute. An outage can end thousands of leases at once. */
const WARNINGS_MAX = 20;
const MINUTE_MS = 60_000;

export interface LoggerDeps {
  readonly logger: Logger;
}

/** Returns a logger that passes warnings and errors to `process.emitWarning`, rate-limited and with any error's stack. */
export function createWarningLogger(): Logger {
  let minuteEndsAt = -Infinity;
  let count = 0;
  const warn = (message: string, error?: unknown): void => {
    const now = performance.now();
    if (now >= minuteEndsAt) {
      minuteEndsAt = now + MINUTE_MS;
      count = 0;
    }
    count += 1;
    if (count > WARNINGS_MAX) return;
    const end = count === WARNINGS_MAX ? '. Further warnings are suppressed for the rest of this minute' : '';
    const { stack } = Object(error) as { readonly stack?: unknown };
    const text = `${message}${end}`;
    if (typeof stack === 'string') process.emitWarning(text, { type: 'QuorateWarning', detail: stack });
    else process.emitWarning(text, 'QuorateWarning');
  };
  return { ...silentLogger, warn, error: warn };
}

const warned = new WeakMap<Logger, Set<string>>();
/** Limits the keys that `warnOnce` remembers and warns about, because they contain user input. */
export const DISTINCT_WARNINGS_MAX = 100;

/** Logs one warning per key and logger. For API misuse that would otherwise be reported on every call. */
export function warnOnce(logger: Logger, key: string, message: string): void {
  const before = warned.getOrInsertComputed(logger, () => new Set());
  if (before.has(key) || before.size >= DISTINCT_WARNINGS_MAX) return;
  before.add(key);
  logger.warn(message);
}

const warnedAt = new WeakMap<object, Map<string, number>>();

/** Returns true at most once a minute for each logger and `key`, which must not contain user input. */
export function isDueThisMinute(logger: object, now: number, key: string): boolean {
  const times = warnedAt.getOrInsertComputed(logger, () => new Map());
  const lastAt = times.get(key);
  if (lastAt !== undefined && now - lastAt < MINUTE_MS) return false;
  times.set(key, now);
  return true;
}

/** Logs `message` at most once a minute for each logger. `message` must not contain user input, but `detail` may. */
export function warnEveryMinute(logger: Pick<Logger, 'warn'>, now: number, message: string, detail = ''): void {
  if (isDueThisMinute(logger, now, message)) logger.warn(detail === '' ? message : `${message}: ${detail}`);
}
