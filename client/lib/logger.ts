/** Where the client writes what it cannot tell a caller. pino, console and winston fit as they are. */
export interface Logger {
  debug(message: string, ...more: readonly unknown[]): void;
  info(message: string, ...more: readonly unknown[]): void;
  warn(message: string, ...more: readonly unknown[]): void;
  error(message: string, ...more: readonly unknown[]): void;
}

const ignore = (): void => undefined;
export const silentLogger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };

/** How many warnings a minute may have: an outage can end thousands of leases at once. */
const WARNINGS_MAX = 20;
const MINUTE_MS = 60_000;

/** Makes warnings and errors warnings of the process, which Node.js prints, and drops the rest. */
export function createWarningLogger(): Logger {
  let minuteEndsAt = -Infinity;
  let count = 0;
  const warn = (message: string): void => {
    const now = performance.now();
    if (now >= minuteEndsAt) {
      minuteEndsAt = now + MINUTE_MS;
      count = 0;
    }
    count += 1;
    if (count > WARNINGS_MAX) return;
    const end = count === WARNINGS_MAX ? '. Further warnings of this minute are not shown' : '';
    process.emitWarning(`${message}${end}`, 'QuorateWarning');
  };
  return { ...silentLogger, warn, error: warn };
}

const warned = new WeakMap<Logger, Set<string>>();
/** Of texts that are made of what a program says: more than that are no advice any more. */
const DISTINCT_WARNINGS_MAX = 100;

/** A warning of how a program is written, which would else come with each of its calls. */
export function warnOnce(logger: Logger, message: string): void {
  const before = warned.get(logger) ?? new Set();
  warned.set(logger, before);
  if (before.has(message) || before.size >= DISTINCT_WARNINGS_MAX) return;
  before.add(message);
  logger.warn(message);
}
