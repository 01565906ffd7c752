/** Splits the batches of a watch, so that the operations for each part fit into one transaction. */
import type { WatchBatch } from '../../api/watch.ts';
import type { Revision } from '../../core/ids.ts';
import type { ErrorCode } from '../../core/error-code.ts';
import { isQuorateError, QuorateError } from '../../core/quorate-error.ts';

type EventBatch = Extract<WatchBatch, { kind: 'events' }>;

const TOO_LARGE: readonly ErrorCode[] = ['TOO_MANY_OPS', 'TOO_MANY_WRITES', 'REQUEST_TOO_LARGE'];

/** Returns the number of entries or events. */
export function sizeOf(batch: WatchBatch): number {
  if (batch.kind === 'initial') return batch.entries.length;
  return batch.kind === 'events' ? batch.events.length : 0;
}

/** Returns up to `size` entries or events from index `start`. A revision with more events is returned whole and alone. */
export function sliceBatch(batch: WatchBatch, start: number, size: number): WatchBatch {
  if (batch.kind === 'initial') return { ...batch, entries: batch.entries.slice(start, start + size) };
  if (batch.kind !== 'events') return batch;
  const { events } = batch;
  const splitsRevision = (at: number): boolean =>
    at < events.length && revisionAt(batch, at) === revisionAt(batch, at - 1);
  let end = start + size;
  while (end > start + 1 && splitsRevision(end)) end -= 1;
  while (splitsRevision(end)) end += 1;
  const revision = end < events.length ? revisionAt(batch, end - 1) : batch.revision;
  return { ...batch, events: events.slice(start, end), revision };
}

function revisionAt(batch: EventBatch, index: number): Revision {
  const event = batch.events[index];
  return event?.kind === 'put' ? event.kv.modRevision : (event?.revision ?? batch.revision);
}

export function canSplit(batch: WatchBatch): boolean {
  return sizeOf(sliceBatch(batch, 0, 1)) < sizeOf(batch);
}

/** Adds the remedy to an error of `batch.commit` about the size of its transaction. Returns undefined for other errors. */
export function explainOversize(error: unknown, batch: WatchBatch): QuorateError | undefined {
  if (!isQuorateError(error) || !TOO_LARGE.includes(error.code)) return undefined;
  const { code, outcome, attempts, member } = error;
  const remedy = canSplit(batch)
    ? `set the batchSize option of feed.consume below ${sizeOf(batch)}`
    : `the batch at revision ${batch.revision} cannot be split, so send its writes in several transactions of your own`;
  const detail = `batch.commit is too large (${error.detail || code}): ${remedy}`;
  return new QuorateError(code, { detail, outcome, attempts, member, cause: error });
}
