/** Waits for a condition on a key range, across reconnects and resyncs of the underlying watch. */
import type { Watch, WatchOptions } from '../api/watch.js';
import { withLinkedSignal } from '../calls/linked-signal.js';
import { canceled } from '../calls/or-aborted.js';
import { QuorateError } from '../core/quorate-error.js';
import type { Clock } from '../lib/clock.js';
import type { KeyRange } from '../wire/key-range.js';
import type { KeyValue } from '../wire/key-value.js';
import { RangeMirror } from './range-mirror.js';

export interface RangeWait {
  readonly watch: (range: KeyRange, options: WatchOptions) => Watch;
  readonly clock: Clock;
  readonly range: KeyRange;
  /** The timeout in milliseconds, or Infinity. */
  readonly timeout: number;
  readonly signal: AbortSignal | undefined;
}

/**
 * Calls `check` with the entries of the range after every change, and returns its first result other than undefined.
 * Rejects with CANCELED, DEADLINE_EXCEEDED, CLOSED, or the error that `check` throws.
 */
export async function untilRange<Result>(
  { watch, clock, range, timeout, signal }: RangeWait,
  check: (keys: ReadonlyMap<string, KeyValue>) => Result | undefined,
): Promise<Result> {
  const late = new AbortController();
  const timer = timeout === Infinity ? undefined : clock.setTimer(() => late.abort(), timeout);
  try {
    const result = await withLinkedSignal([signal, late.signal], (either) =>
      found(watch(range, { initial: true, signal: either }), check),
    );
    if (result !== undefined) return result;
  } finally {
    timer?.cancel();
  }
  if (signal?.aborted === true) throw canceled(signal);
  if (late.signal.aborted) throw new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied' });
  throw new QuorateError('CLOSED');
}

/** Returns the first defined result of `check`, or undefined if the watch ends first. */
async function found<Result>(
  batches: Watch,
  check: (keys: ReadonlyMap<string, KeyValue>) => Result | undefined,
): Promise<Result | undefined> {
  const mirror = new RangeMirror();
  for await (const batch of batches) {
    mirror.apply(batch);
    const result = mirror.isKnown ? check(mirror.keys) : undefined;
    if (result !== undefined) return result;
  }
  return undefined;
}
