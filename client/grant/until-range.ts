/** Waits until the keys of a range are as wanted, however the watch over them fares. */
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
  /** Milliseconds; Infinity: none. */
  readonly timeout: number;
  readonly signal: AbortSignal | undefined;
}

/** The keys as text. Undefined: not yet. Rejects with CANCELED, DEADLINE_EXCEEDED, and with what `look` throws. */
export async function untilRange<Result>(
  { watch, clock, range, timeout, signal }: RangeWait,
  look: (keys: ReadonlyMap<string, KeyValue>) => Result | undefined,
): Promise<Result> {
  const late = new AbortController();
  const timer = timeout === Infinity ? undefined : clock.setTimer(() => late.abort(), timeout);
  try {
    const result = await withLinkedSignal([signal, late.signal], (either) =>
      found(watch(range, { initial: true, signal: either }), look),
    );
    if (result !== undefined) return result;
  } finally {
    timer?.cancel();
  }
  if (signal?.aborted === true) throw canceled(signal);
  if (late.signal.aborted) throw new QuorateError('DEADLINE_EXCEEDED', { outcome: 'notApplied' });
  throw new QuorateError('CLOSED');
}

/** Undefined: the watch has ended. */
async function found<Result>(
  batches: Watch,
  look: (keys: ReadonlyMap<string, KeyValue>) => Result | undefined,
): Promise<Result | undefined> {
  const mirror = new RangeMirror();
  for await (const batch of batches) {
    mirror.apply(batch);
    const result = mirror.isKnown ? look(mirror.keys) : undefined;
    if (result !== undefined) return result;
  }
  return undefined;
}
