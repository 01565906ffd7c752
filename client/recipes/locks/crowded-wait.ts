/**
 * Waits in the long queue of a lock. If waiters withdrew at their deadlines, the lock would pass from one expired waiter to
 * the next. See contributing/adr/0051-early-withdrawal.md.
 */
import type { CallOptions } from '../../calls/caller.ts';
import { pause } from '../../calls/waiting.ts';
import { isQuorateError, propertyOf, QuorateError } from '../../core/quorate-error.ts';
import { type Logger, warnOnce } from '../../lib/logger.ts';
import { grantRelease } from '../../wire/grant-wire.ts';
import type { EventDeps } from './await-event.ts';

/** A waiter offers to withdraw this long before its deadline, plus a round trip, but within this share of its timeout. */
const MARGIN = { ms: 100, share: 1 / 3 } as const;
/** The caller replaces this error, so it needs no stack of its own. */
const TIMED_OUT = new QuorateError('DEADLINE_EXCEEDED');

/** Wraps the wait in a long queue, and can cancel it. */
export type WhileCrowded = <Result>(
  signal: AbortSignal,
  wait: (signal: AbortSignal) => Promise<Result>,
) => Promise<Result>;

interface CrowdedRequest {
  readonly id: string;
  readonly name: Buffer;
  readonly sentAt: number;
  readonly deadlineAt: number;
  readonly signal: AbortSignal;
  readonly onWithdrawn: () => void;
}

/** Settles like `wait`. A call that has withdrawn rejects with DEADLINE_EXCEEDED at its deadline, and not earlier. */
export async function waitInCrowd<Result>(
  { clock, caller, logger }: EventDeps & { readonly logger: Logger },
  { id, name, sentAt, deadlineAt, signal, onWithdrawn }: CrowdedRequest,
  wait: (options: CallOptions) => Promise<Result>,
): Promise<Result> {
  const leftMs = (): number => Math.max(0, deadlineAt - clock.now());
  const marginMs = Math.min(clock.now() - sentAt + MARGIN.ms, (deadlineAt - sentAt) * MARGIN.share);
  try {
    return await wait({ signal, timeout: Math.max(0, leftMs() - marginMs) });
  } catch (error) {
    if (propertyOf(signal.reason, 'name') === 'TimeoutError') warnOfHiddenDeadline(logger, name);
    if (!isQuorateError(error, 'DEADLINE_EXCEEDED')) throw error;
  }
  // The offer can also remove a lock that was granted meanwhile, so only its result allows the callback to start.
  const isReleased = await caller
    .call(grantRelease(id, '', { ifSurplus: true, timedOut: false }), { signal, timeout: leftMs() })
    .catch((error: QuorateError) => (error.outcome === 'notApplied' ? false : undefined));
  if (isReleased === false) return wait({ signal, timeout: leftMs() });
  if (isReleased === true) onWithdrawn();
  await pause(clock, leftMs(), signal);
  throw TIMED_OUT;
}

function warnOfHiddenDeadline(logger: Logger, name: Buffer): void {
  const message =
    `waiters of the crowded lock ${JSON.stringify(String(name))} time out through an AbortSignal, whose deadline the ` +
    'client cannot read. The lock then passes to waiters that have given up. Use the option "timeout" instead';
  warnOnce(logger, 'hidden deadline', message);
}
