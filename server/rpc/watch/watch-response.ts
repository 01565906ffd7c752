/**
 * Encodes WatchResponse messages. Each event is encoded once, however many watchers receive it: the bytes are cached
 * per event object, and per event list for a batch. A watcher's message then only references three buffers: the header,
 * the watch ID and the events.
 */
import { status } from '@grpc/grpc-js';
import { Event as WireEvent, Event_DeleteCause, Event_EventType } from '../../../proto/gen/etcd/mvcc.ts';
import { WatchResponse } from '../../../proto/gen/etcd/watch.ts';
import { isWatchFault } from '../../member/member.ts';
import type { Header, WatchBatch, WatchFault, WatchOutput, WatchRefusal, WatchSpec } from '../../member/member.ts';
import type { DeleteCause, Event } from '../../state/model/result.ts';
import { encodeWith } from '../framing/codec.ts';
import { wireErrors } from '../call/errors.ts';
import { headerToWire, keyValueToWire } from '../kv/kv-response.ts';
import type { Message } from '../framing/message-bundle.ts';

/** The `cancel_reason` for each rejected watch request. Clients match some of these texts exactly. */
const refusalTexts: Readonly<Record<WatchFault, string>> = {
  emptyRange: 'mvcc: watcher range is empty',
  duplicateId: 'mvcc: duplicate watch ID provided on the WatchStream',
  negativeStart: wireErrors.COMPACTED.text,
  tooManyWatchers: wireErrors.TOO_MANY_REQUESTS.text,
};

/** Returns the `cancel_reason`. Auth errors use Go's gRPC error format, because etcd clients compare the whole text. */
function reasonText(reason: WatchRefusal, detail = ''): string {
  if (isWatchFault(reason)) return refusalTexts[reason];
  const { status: code, text } = wireErrors[reason];
  const name = status[code].replace(
    /_?([A-Z])([A-Z]*)/g,
    (_, first: string, rest: string) => first + rest.toLowerCase(),
  );
  return `rpc error: code = ${name} desc = ${text}${detail === '' ? '' : `: ${detail}`}`;
}

/** The detail of a denial has its own field, so that `cancel_reason` keeps etcd's text. */
function reasonFields(reason: WatchRefusal, detail?: string): Pick<WatchResponse, 'cancelReason' | 'cancelDetail'> {
  if (reason === 'PERMISSION_DENIED') return { cancelReason: reasonText(reason), cancelDetail: detail };
  return { cancelReason: reasonText(reason, detail) };
}

const NO_WATCHER = -1n;
/** The protobuf tag of `WatchResponse.events`: field 11, length-delimited. */
const EVENTS_TAG = (11 << 3) | 2;
/** An upper bound for the size of a WatchResponse without its events. */
const HEAD_BYTES = 96;

export interface WatchEncoderOptions {
  readonly headerAt: (revision: number) => Header;
  /** Responses are split at this size for watchers that allow fragments. */
  readonly fragmentBytes: number;
}

/** Encodes watch responses. All streams share one instance, and so share its cache of encoded events. */
export class WatchEncoder {
  readonly #options: WatchEncoderOptions;
  readonly #lists = new WeakMap<readonly Event[], Buffer>();
  readonly #listsWithPrevKv = new WeakMap<readonly Event[], Buffer>();
  #header: { readonly revision: number; readonly raftTerm: number; readonly field: Buffer } | undefined;

  constructor(options: WatchEncoderOptions) {
    this.#options = options;
  }

  /** Returns one message, or several fragments if the watcher allows them. */
  encode(output: WatchOutput): readonly Message[] {
    const header = this.#headerField(output.revision);
    switch (output.kind) {
      case 'created':
        return [[header, encodeFields({ watchId: output.watchId, created: true })]];
      case 'refused': {
        const reason = reasonFields(output.reason, output.detail);
        return [[header, encodeFields({ watchId: NO_WATCHER, created: true, canceled: true, ...reason })]];
      }
      case 'progress':
        return [[header, idField(output.watchId)]];
      case 'canceled': {
        const compactRevision = BigInt(output.compactRevision);
        const reason = output.reason && reasonFields(output.reason, output.detail);
        return [[header, encodeFields({ watchId: output.watchId, canceled: true, compactRevision, ...reason })]];
      }
      case 'events':
        return this.#messagesOf(output, header);
    }
  }

  /** Returns one message with the events of all parts of a large batch. `parts` are results of `eventsOf`. */
  join({ watchId, revision }: WatchBatch, parts: readonly Buffer[]): Message {
    return [this.#headerField(revision), idField(watchId), ...parts];
  }

  /** Returns true if this batch of events was already encoded for another watcher and is cached. */
  knows({ events, spec }: WatchBatch): boolean {
    return this.#listsFor(spec).has(events);
  }

  /** Returns the encoded events of a batch. */
  eventsOf({ spec, events }: WatchBatch): Buffer {
    const [only] = events;
    if (only !== undefined && events.length === 1) return eventBytes(only, spec.prevKv);
    const lists = this.#listsFor(spec);
    let bytes = lists.get(events);
    if (bytes === undefined) {
      bytes = Buffer.concat(events.map((event) => eventBytes(event, spec.prevKv)));
      lists.set(events, bytes);
    }
    return bytes;
  }

  #messagesOf(batch: WatchBatch, header: Buffer): readonly Message[] {
    const { watchId, spec, events, hasMore = false } = batch;
    const id = idField(watchId);
    const bytes = this.eventsOf(batch);
    const bytesMax = this.#options.fragmentBytes - HEAD_BYTES;
    if (!spec.fragment || (!hasMore && bytes.length < bytesMax)) return [[header, id, bytes]];
    const encodedEvents = events.map((event) => eventBytes(event, spec.prevKv));
    const fragments = fragmentsOf(encodedEvents, bytesMax);
    return fragments.map((part, index) => {
      const isLast = index === fragments.length - 1 && !hasMore;
      return [header, id, ...(isLast ? [] : [moreField]), ...part];
    });
  }

  #listsFor({ prevKv }: WatchSpec): WeakMap<readonly Event[], Buffer> {
    return prevKv ? this.#listsWithPrevKv : this.#lists;
  }

  /** Returns the encoded header. The last one is cached, because consecutive messages usually share a revision. */
  #headerField(revision: number): Buffer {
    const header = this.#options.headerAt(revision);
    const { raftTerm } = header;
    if (this.#header?.revision !== revision || this.#header.raftTerm !== raftTerm) {
      this.#header = { revision, raftTerm, field: encodeFields({ header: headerToWire(header) }) };
    }
    return this.#header.field;
  }
}

/** Returns one event encoded as an `events` field, from the cache if possible. */
export function eventBytes(event: Event, withPrevKv: boolean): Buffer {
  const cache = withPrevKv && event.prevKv !== undefined ? encodedWithPrevKv : encoded;
  const known = cache.get(event);
  if (known !== undefined) return known;
  const bytes = encodeWith((to) => {
    WireEvent.encode(eventToWire(event, cache === encodedWithPrevKv), to.uint32(EVENTS_TAG).fork()).join();
  });
  cache.set(event, bytes);
  return bytes;
}

const encoded = new WeakMap<Event, Buffer>();
const encodedWithPrevKv = new WeakMap<Event, Buffer>();

const wireCauses: Readonly<Record<DeleteCause, Event_DeleteCause>> = {
  delete: Event_DeleteCause.DELETE,
  txn: Event_DeleteCause.TXN,
  leaseExpired: Event_DeleteCause.LEASE_EXPIRED,
  leaseRevoked: Event_DeleteCause.LEASE_REVOKED,
};

export function eventToWire({ type, kv, prevKv, cause }: Event, withPrevKv: boolean): WireEvent {
  return {
    type: type === 'put' ? Event_EventType.PUT : Event_EventType.DELETE,
    kv: keyValueToWire(kv),
    prevKv: withPrevKv && prevKv !== undefined ? keyValueToWire(prevKv) : undefined,
    deleteCause: cause === undefined ? Event_DeleteCause.UNSPECIFIED : wireCauses[cause],
  };
}

/** Splits encoded events into fragments below `bytesMax`. Each fragment holds at least one event, whatever its size. */
function fragmentsOf(events: readonly Buffer[], bytesMax: number): readonly (readonly Buffer[])[] {
  const fragments: Buffer[][] = [];
  let current: Buffer[] = [];
  let bytes = 0;
  for (const event of events) {
    if (current.length > 0 && bytes + event.length >= bytesMax) {
      fragments.push(current);
      current = [];
      bytes = 0;
    }
    current.push(event);
    bytes += event.length;
  }
  return [...fragments, current];
}

const emptyResponse = WatchResponse.create();

function encodeFields(fields: Partial<WatchResponse>): Buffer {
  return encodeWith((to) => WatchResponse.encode({ ...emptyResponse, ...fields }, to));
}

const moreField = encodeFields({ fragment: true });

/** Caches the encoded `watch_id` field for small IDs. That covers nearly all watchers, as each stream counts from 0. */
const idFields: Buffer[] = [];
const idFieldsMax = 1_024;

function idField(watchId: bigint): Buffer {
  const known = idFields[Number(watchId)];
  if (known !== undefined) return known;
  const field = encodeFields({ watchId });
  if (watchId >= 0n && watchId < idFieldsMax) idFields[Number(watchId)] = field;
  return field;
}
