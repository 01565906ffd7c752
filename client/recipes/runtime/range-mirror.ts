import type { Watch, WatchBatch } from '../../api/watch.ts';
import { canceled, withLinkedSignal } from '../../calls/waiting.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import type { KeyRange } from '../../wire/key-range.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import type { RecipeDeps } from './recipe-deps.ts';
import type { CallOptions } from '../../calls/caller.ts';

/** A local copy of a key range that a worker keeps current. */
export type RangeCopy = Pick<RangeMirror, 'keys' | 'isKnown' | 'apply'>;

/** Keeps a local copy of a key range from the batches of a watch with `initial: true`. */
export class RangeMirror {
  readonly #keys = new Map<string, KeyValue>();
  #isKnown = false;
  #revision = 0;
  #written = 0;
  readonly #onKey: ((key: string) => void) | undefined;

  /** `onKey` is called for each key that is added, changed or removed. */
  constructor(onKey?: (key: string) => void) {
    this.#onKey = onKey;
  }

  /** The current entries, by key. */
  get keys(): ReadonlyMap<string, KeyValue> {
    return this.#keys;
  }

  /** False while the initial snapshot, or the snapshot after a resync, is incomplete. */
  get isKnown(): boolean {
    return this.#isKnown;
  }

  /** The revision of the last complete state. */
  get revision(): number {
    return this.#revision;
  }

  /** Whether the copy is complete and contains the write that was passed to `expectWrite`. */
  get isCurrent(): boolean {
    return this.#isKnown && this.#revision >= this.#written;
  }

  /** Records the revision of the caller's own write to the range. */
  expectWrite(revision: number): void {
    this.#written = revision;
  }

  apply(batch: WatchBatch): void {
    switch (batch.kind) {
      case 'resync':
        // A restore from a backup may have removed the expected write.
        this.#written = Math.min(this.#written, batch.revision);
        for (const key of this.#keys.keys()) this.#set(key, undefined);
        this.#isKnown = false;
        break;
      case 'initial':
        for (const kv of batch.entries) this.#set(kv.key, kv);
        break;
      case 'synced':
        this.#isKnown = true;
        break;
      case 'events':
        for (const event of batch.events) {
          if (event.kind === 'put') this.#set(event.kv.key, event.kv);
          else this.#set(event.key, undefined);
        }
        break;
    }
    if (this.#isKnown) this.#revision = batch.revision;
  }

  #set(key: string, kv: KeyValue | undefined): void {
    if (kv === undefined) this.#keys.delete(key);
    else this.#keys.set(key, kv);
    this.#onKey?.(key);
  }
}

/** Returns a result for the entries of a range, or undefined to keep waiting. */
type Check<Result> = (keys: ReadonlyMap<string, KeyValue>) => Result | undefined;

/**
 * Calls `check` with the entries of the range, initially and after each batch of changes, and returns its first defined
 * result. Survives reconnects and resyncs. Rejects with CANCELED, DEADLINE_EXCEEDED, CLOSED, or an error of the watch
 * or of `check`.
 */
export async function untilRange<Result>(
  { watch, clock }: RecipeDeps,
  range: KeyRange,
  { timeout = Infinity, signal }: CallOptions,
  check: Check<Result>,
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

/** Calls `check` on a local copy of the watched keys until it returns a result. Undefined if the watch ends first. */
async function found<Result>(batches: Watch, check: Check<Result>): Promise<Result | undefined> {
  const mirror = new RangeMirror();
  for await (const batch of batches) {
    mirror.apply(batch);
    const result = mirror.isKnown ? check(mirror.keys) : undefined;
    if (result !== undefined) return result;
  }
  return undefined;
}
