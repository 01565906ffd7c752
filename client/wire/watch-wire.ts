/** Encodes watch requests and decodes watch responses. Field numbers follow proto/etcd/watch.proto. */
import { WatchRequest } from '../../proto/gen/etcd/watch.ts';
import type { Revision } from '../core/ids.ts';
import { printedBytes } from '../lib/printing.ts';
import { ResponseReader } from './response-reader.ts';
import { KeyValue } from './key-value.ts';
import { boundsOf, type KeyRange, type Namespace } from './key-range.ts';

/** Why a key was deleted: by a delete request, by a transaction, or because its lease expired or was revoked. */
export type DeleteCause = 'delete' | 'txn' | 'leaseExpired' | 'leaseRevoked';

/** A change to a watched key. `prev` needs the option `prevKv`. etcd servers do not report a delete's `cause`. */
export type WatchEvent =
  | { readonly kind: 'put'; readonly kv: KeyValue; readonly prev?: KeyValue }
  | {
      readonly kind: 'delete';
      readonly key: string;
      readonly keyBytes: Uint8Array;
      readonly revision: Revision;
      readonly cause?: DeleteCause;
      readonly prev?: KeyValue;
    };

export interface WatchSpec {
  readonly range: KeyRange;
  /** The first revision to deliver, or undefined to deliver only future changes. */
  readonly from: number | undefined;
  readonly prevKv: boolean;
  /** True if the cluster is known to have reached `from - 1`. Otherwise `from` is user input and may be ahead. */
  readonly isKnown?: boolean;
  /** If the cluster has not reached revision `from`, wait for it instead of reporting a `resync` event. */
  readonly allowFuture?: boolean;
  /** Requests `resumed` notifications. */
  readonly reportsResumes?: boolean;
}

export function watchCreateMessage(namespace: Namespace, { range, from, prevKv }: WatchSpec): Uint8Array {
  const { key, rangeEnd } = boundsOf(namespace, range);
  const message = WatchRequest.fromPartial({
    requestUnion: {
      $case: 'createRequest',
      value: {
        key: Buffer.from(key),
        rangeEnd: Buffer.from(rangeEnd),
        startRevision: BigInt(from ?? 0),
        progressNotify: true,
        prevKv,
        fragment: true,
      },
    },
  });
  return WatchRequest.encode(message).finish();
}

export function watchCancelMessage(watchId: bigint): Uint8Array {
  return WatchRequest.encode({ requestUnion: { $case: 'cancelRequest', value: { watchId } } }).finish();
}

export function watchProgressMessage(): Uint8Array {
  return WatchRequest.encode({ requestUnion: { $case: 'progressRequest', value: {} } }).finish();
}

/** The watch ID in the response to a progress request, which applies to every watcher of the stream. */
export const ALL_WATCHERS = -1n;

export interface DecodedWatchResponse {
  /** The watcher's ID on this stream, assigned by the member. */
  readonly watchId: bigint;
  /** The revision in the response header. */
  readonly revision: Revision;
  readonly created: boolean;
  readonly canceled: boolean;
  /** If positive, the watcher was canceled by a compaction, and this is the oldest available revision. */
  readonly compactRevision: Revision;
  readonly cancelReason: string;
  /** The user and the keys of a denial. etcd sends none. */
  readonly cancelDetail: string | undefined;
  /** True if the watcher's next response continues these events. */
  readonly fragment: boolean;
  readonly events: readonly WatchEvent[];
}

export function readWatchResponse(bytes: Uint8Array, namespaceLength: number): DecodedWatchResponse {
  const reader = new ResponseReader(bytes, namespaceLength);
  const events: WatchEvent[] = [];
  let watchId = 0n;
  let created = false;
  let canceled = false;
  let compactRevision = 0;
  let cancelReason = '';
  let cancelDetail: string | undefined;
  let fragment = false;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    switch (tag) {
      case 10:
        reader.header();
        break;
      case 16:
        watchId = reader.bigint();
        break;
      case 24:
        created = reader.boolean();
        break;
      case 32:
        canceled = reader.boolean();
        break;
      case 40:
        compactRevision = reader.number();
        break;
      case 50:
        cancelReason = reader.text();
        break;
      case 8002:
        cancelDetail = reader.text();
        break;
      case 56:
        fragment = reader.boolean();
        break;
      case 90:
        events.push(readEvent(reader));
        break;
      default:
        reader.skip(tag);
    }
  }
  return {
    watchId,
    revision: reader.revision,
    created,
    canceled,
    compactRevision: compactRevision as Revision,
    cancelReason,
    cancelDetail,
    fragment,
    events,
  };
}

const NO_KEY = new KeyValue(new Uint8Array(0), new Uint8Array(0), 0 as Revision, 0 as Revision, 0, undefined);
/** The protobuf tag of `Event.delete_cause` (field 1000, varint). */
const DELETE_CAUSE = 8_000;
const causes: readonly (DeleteCause | undefined)[] = [undefined, 'delete', 'txn', 'leaseExpired', 'leaseRevoked'];

function readEvent(reader: ResponseReader): WatchEvent {
  const outer = reader.enter();
  let isDelete = false;
  let kv = NO_KEY;
  let prev: KeyValue | undefined;
  let cause: DeleteCause | undefined;
  while (!reader.isAtEnd) {
    const tag = reader.tag();
    if (tag === 8) isDelete = reader.number() === 1;
    else if (tag === 18) kv = reader.keyValue();
    else if (tag === 26) prev = reader.keyValue();
    else if (tag === DELETE_CAUSE) cause = causes[reader.number()];
    else reader.skip(tag);
  }
  reader.leave(outer);
  if (isDelete) return new Deletion(kv, cause, prev);
  return prev === undefined ? { kind: 'put', kv } : { kind: 'put', kv, prev };
}

/** A delete event. It is a class because a shared `toJSON` method is cheaper than adding one to each event. */
class Deletion {
  readonly kind = 'delete';
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly revision: Revision;
  declare readonly cause?: DeleteCause;
  declare readonly prev?: KeyValue;

  constructor({ key, keyBytes, modRevision }: KeyValue, cause: DeleteCause | undefined, prev: KeyValue | undefined) {
    this.key = key;
    this.keyBytes = keyBytes;
    this.revision = modRevision;
    if (cause !== undefined) this.cause = cause;
    if (prev !== undefined) this.prev = prev;
  }

  toJSON(): object {
    const { keyBytes, ...rest } = this;
    return { ...rest, key: printedBytes(keyBytes) };
  }
}
