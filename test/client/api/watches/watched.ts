/** The parameters and the output of a client's watch, as plain data. */
import type { WatchBatch } from '../../../../client/api/watch.ts';
import { leaseIdNumber } from '../../../../client/core/ids.ts';
import type { KeyValue as ClientKeyValue } from '../../../../client/wire/key-value.ts';
import type { WatchEvent } from '../../../../client/wire/watch-wire.ts';
import type { Event, KeyValue } from '../../../../server/state/model/result.ts';

export interface WatchParams {
  readonly name: string;
  readonly key: string;
  /** The exclusive end of the range, or '' for a single key. */
  readonly rangeEnd: string;
  /** The start revision, or 0 to start at the current revision. */
  readonly from: number;
  readonly initial: boolean;
  readonly prevKv: boolean;
}

/** An event as the client delivers it, without a sub-revision. */
export type RecordedEvent = Omit<Event, 'revision'>;

type BatchData =
  | { readonly kind: 'initial'; readonly revision: number; readonly entries: readonly KeyValue[] }
  | { readonly kind: 'events'; readonly revision: number; readonly events: readonly RecordedEvent[] }
  | { readonly kind: 'synced'; readonly revision: number }
  | { readonly kind: 'resync'; readonly revision: number };

export type RecordedBatch = BatchData & {
  /** The highest revision for which a compaction had been requested when the batch was delivered. */
  readonly compactedRevision: number;
};

export interface Watched {
  readonly params: WatchParams;
  readonly received: readonly RecordedBatch[];
}

export function recordBatch(batch: WatchBatch, compactedRevision: number): RecordedBatch {
  const { kind, revision } = batch;
  if (kind === 'initial') return { kind, revision, entries: batch.entries.map(keyValue), compactedRevision };
  if (kind === 'events') return { kind, revision, events: batch.events.map(recordEvent), compactedRevision };
  return { kind, revision, compactedRevision };
}

function recordEvent(event: WatchEvent): RecordedEvent {
  const prevKv = event.prev === undefined ? undefined : keyValue(event.prev);
  if (event.kind === 'put') return { type: 'put', kv: keyValue(event.kv), prevKv };
  const { keyBytes, revision: modRevision, cause } = event;
  const kv = { key: latin1(keyBytes), value: '', createRevision: 0, modRevision, version: 0, lease: 0n };
  return { type: 'delete', kv, prevKv, ...(cause === undefined ? {} : { cause }) };
}

export function keyValue(kv: ClientKeyValue): KeyValue {
  const { keyBytes, value, createRevision, modRevision, version, lease } = kv;
  return {
    key: latin1(keyBytes),
    value: latin1(value),
    createRevision,
    modRevision,
    version,
    lease: lease === undefined ? 0n : leaseIdNumber(lease),
  };
}

function latin1(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}
