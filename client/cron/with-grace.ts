/** Gives work a grace period after its schedule closes, because aborting at once would lose claimed slots. */
import type { Clock, Timer } from '../lib/clock.js';
import { onAbort } from '../lib/on-abort.js';

export interface GracePorts {
  readonly clock: Clock;
  /** The length of the grace period: the client's default call timeout. */
  readonly timeoutMs: number;
}

/** Runs `work` with a signal that aborts `timeoutMs` after `closing` does, or from now if `closing` already has. */
export async function withGrace<Result>(
  { clock, timeoutMs }: GracePorts,
  closing: AbortSignal,
  work: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const over = new AbortController();
  let timer: Timer | undefined;
  const forget = onAbort(closing, () => {
    timer = clock.setTimer(() => over.abort(closing.reason), timeoutMs);
  });
  try {
    return await work(over.signal);
  } finally {
    forget();
    timer?.cancel();
  }
}
