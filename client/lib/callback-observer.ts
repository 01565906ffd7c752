/** Lets `quorate/testing` observe the application's callbacks whose errors the SDK catches. */
import type { Logger } from './logger.ts';

/** One call of a callback, such as `{ owner: 'the queue "mail"', item: 'job "17"' }`. */
export interface CallbackRun {
  readonly owner: string;
  readonly item: string;
}

export interface CallbackObserver {
  /** Calls `callback`, whose error the SDK will catch. */
  run<Result>(run: CallbackRun, callback: () => Result): Result | Promise<Awaited<Result>>;
  /** Records that a callback of `owner` is due in `ms`. Returns a function to call when `owner` is closed. */
  expects(owner: string, ms: number): () => void;
  /** Receives an error of another callback that reaches no caller. */
  caught(source: string, error: unknown): void;
}

/** The key is the logger, because every recipe of a client has it. */
export const callbackObservers: WeakMap<Logger, CallbackObserver> = new WeakMap();

export function runObserved<Result>(
  logger: Logger,
  describe: () => CallbackRun,
  callback: () => Result,
): Result | Promise<Awaited<Result>> {
  const observer = callbackObservers.get(logger);
  return observer === undefined ? callback() : observer.run(describe(), callback);
}

export function reportCaught(logger: Logger, source: string, error: unknown): void {
  callbackObservers.get(logger)?.caught(source, error);
}
