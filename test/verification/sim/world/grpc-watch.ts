/**
 * A watch stream that goes through the real gRPC Watch service, including protobuf encoding, on a transport that
 * applies backpressure as HTTP/2 does.
 */
import {
  type Event as WireEvent,
  Event_DeleteCause,
  Event_EventType,
  type KeyValue as WireKeyValue,
} from '../../../../proto/gen/etcd/mvcc.ts';
import { WatchCreateRequest_FilterType, WatchRequest, WatchResponse } from '../../../../proto/gen/etcd/watch.ts';
import { byteStringFrom, bytesFrom } from '../../../../server/lib/bytes.ts';
import { QuorateError } from '../../../../server/lib/quorate-error.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { WatchRefusal, WatchSource, WatchSpec } from '../../../../server/member/member.ts';
import type { GrpcStatus } from '../../../../server/rpc/call/errors.ts';
import { IGNORING_READER, type MessageStream } from '../../../../server/rpc/call/message-stream.ts';
import type { MessageBundle } from '../../../../server/rpc/framing/message-bundle.ts';
import { FRAME_HEADER_BYTES } from '../../../../server/rpc/framing/message-frame.ts';
import { WatchEncoder } from '../../../../server/rpc/watch/watch-response.ts';
import { LargeResponses } from '../../../../server/rpc/watch/large-responses.ts';
import { WatchCall } from '../../../../server/rpc/watch/watch-call.ts';
import type { DeleteCause, Event, KeyValue } from '../../../../server/state/model/result.ts';
import { noCredentials } from '../../../server/rpc/open-auth.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';
import type { Outlet, ServedWatch } from './watch-stream.ts';
import { UNKNOWN_SUB, type SimWatchRequest, type SimWatchResponse, type SimWatchOptions } from './watch-deps.ts';

export interface GrpcWatchDeps {
  readonly source: WatchSource;
  readonly outlet: Outlet;
  readonly process: SimProcess;
  readonly random: Random;
  readonly options: SimWatchOptions;
}

export class GrpcWatch implements ServedWatch {
  readonly #call: FlowControlledCall;
  readonly #watchCall: WatchCall;

  constructor({ source, outlet, process, random, options }: GrpcWatchDeps) {
    this.#call = new FlowControlledCall(process, outlet, options.writesMax);
    const { progressIntervalMs, fragmentBytes } = options;
    const over = (): void => undefined;
    const encoder = new WatchEncoder({ headerAt: (revision) => source.header(revision), fragmentBytes });
    this.#watchCall = new WatchCall(this.#call, {
      source,
      caller: 0,
      clock: process,
      random,
      stats: { refused: () => undefined },
      progressIntervalMs,
      encoder,
      large: new LargeResponses(process),
      over,
    });
    this.#call.reader = this.#watchCall;
  }

  request(ask: SimWatchRequest): void {
    this.#call.receive(Buffer.from(WatchRequest.encode({ requestUnion: encodeRequest(ask) }).finish()));
  }

  drained(): void {
    this.#call.transmit();
  }

  gone(): void {
    this.#watchCall.closed();
  }

  stopped(): void {
    this.#watchCall.end(new QuorateError('STOPPED'));
  }
}

/** A stream that holds back what the simulated client has no room for. */
class FlowControlledCall implements MessageStream {
  readonly credentials = noCredentials;
  readonly requiresLeader = false;
  reader = IGNORING_READER;
  #isBlocked = false;
  readonly #process: SimProcess;
  readonly #outlet: Outlet;
  readonly #writesMax: number;
  readonly #writes: MessageBundle[] = [];
  readonly #requests: Buffer[] = [];
  #isPaused = false;

  constructor(process: SimProcess, outlet: Outlet, writesMax: number) {
    this.#process = process;
    this.#outlet = outlet;
    this.#writesMax = writesMax;
  }

  receive(request: Buffer): void {
    this.#requests.push(request);
    this.#flow();
  }

  end(failure?: GrpcStatus): void {
    this.#outlet.end(failure?.details ?? '');
  }

  pause(): void {
    this.#isPaused = true;
  }
  resume(): void {
    this.#isPaused = false;
    this.#process.defer(() => this.#flow());
  }

  write(bundle: MessageBundle): boolean {
    this.#writes.push(bundle);
    if (this.#writes.length >= this.#writesMax) this.#isBlocked = true;
    this.transmit();
    return !this.#isBlocked;
  }

  /** Sends as many buffered writes as the client's window allows. */
  transmit(): void {
    while (this.#outlet.hasRoom) {
      const write = this.#writes.shift();
      if (write === undefined) break;
      for (const message of messagesOf(write)) this.#outlet.send(responseFrom(WatchResponse.decode(message)));
    }
    if (!this.#isBlocked || this.#writes.length > 0) return;
    this.#process.defer(() => {
      if (!this.#isBlocked || this.#writes.length > 0) return;
      this.#isBlocked = false;
      this.reader.drained();
    });
  }

  #flow(): void {
    while (!this.#isPaused) {
      const request = this.#requests.shift();
      if (request === undefined) return;
      this.reader.message(request);
    }
  }
}

/** Serializes the bundle and splits the bytes into messages, as a client would. */
function messagesOf(bundle: MessageBundle): readonly Buffer[] {
  const frames = Buffer.alloc(FRAME_HEADER_BYTES + bundle.byteLength);
  bundle.copy(frames);
  const messages: Buffer[] = [];
  for (let at = 0; at < frames.length;) {
    const end = at + FRAME_HEADER_BYTES + frames.readUInt32BE(at + 1);
    messages.push(frames.subarray(at + FRAME_HEADER_BYTES, end));
    at = end;
  }
  return messages;
}

function encodeRequest(ask: SimWatchRequest): WatchRequest['requestUnion'] {
  if (ask.kind === 'create') return { $case: 'createRequest', value: wireCreation(ask.spec, ask.id) };
  if (ask.kind === 'cancel') return { $case: 'cancelRequest', value: { watchId: ask.id } };
  return { $case: 'progressRequest', value: {} };
}

type WireCreation = Extract<WatchRequest['requestUnion'], { $case: 'createRequest' }>['value'];

function wireCreation(spec: WatchSpec, watchId: bigint): WireCreation {
  const { NOPUT, NODELETE } = WatchCreateRequest_FilterType;
  return {
    key: bytesFrom(spec.key),
    rangeEnd: bytesFrom(spec.rangeEnd),
    startRevision: BigInt(spec.startRevision),
    progressNotify: spec.progressNotify,
    filters: [...(spec.noPut ? [NOPUT] : []), ...(spec.noDelete ? [NODELETE] : [])],
    prevKv: spec.prevKv,
    watchId,
    fragment: spec.fragment,
  };
}

/** Maps etcd's error texts to the reasons for refusing a watcher. */
const REFUSALS: Readonly<Record<string, WatchRefusal>> = {
  'mvcc: watcher range is empty': 'emptyRange',
  'mvcc: duplicate watch ID provided on the WatchStream': 'duplicateId',
  'etcdserver: mvcc: required revision has been compacted': 'negativeStart',
  'etcdserver: too many requests': 'tooManyWatchers',
};

/** Converts a gRPC watch response to plain data. Throws if the response violates the protocol. */
function responseFrom(response: WatchResponse): SimWatchResponse {
  const { watchId, created, canceled, compactRevision, cancelReason, fragment, events, header } = response;
  if (header === undefined) throw new Error('a watch response without a header');
  const revision = Number(header.revision);
  if (created && canceled) {
    const reason = REFUSALS[cancelReason];
    if (reason === undefined || watchId !== -1n) throw new Error(`a creation refused for "${cancelReason}"`);
    return { kind: 'refused', reason, revision };
  }
  if (cancelReason !== '') throw new Error(`unexpected cancel reason "${cancelReason}"`);
  if (events.length > 0) {
    if (created || canceled) throw new Error('events in a created or canceled response');
    return { kind: 'events', watchId, revision, events: events.map(eventFrom), isFragment: fragment };
  }
  if (fragment) throw new Error('a fragment without events');
  if (created) return { kind: 'created', watchId, revision };
  if (canceled) return { kind: 'canceled', watchId, revision, compactRevision: Number(compactRevision) };
  return { kind: 'progress', watchId, revision };
}

const CAUSES: Readonly<Record<Event_DeleteCause, DeleteCause | undefined>> = {
  [Event_DeleteCause.UNSPECIFIED]: undefined,
  [Event_DeleteCause.DELETE]: 'delete',
  [Event_DeleteCause.TXN]: 'txn',
  [Event_DeleteCause.LEASE_EXPIRED]: 'leaseExpired',
  [Event_DeleteCause.LEASE_REVOKED]: 'leaseRevoked',
  [Event_DeleteCause.UNRECOGNIZED]: undefined,
};

function eventFrom({ type, kv, prevKv, deleteCause }: WireEvent): Event {
  if (kv === undefined) throw new Error('an event without a key');
  const isPut = type === Event_EventType.PUT;
  const event = keyValueFrom(kv);
  const cause = CAUSES[deleteCause];
  return {
    type: isPut ? 'put' : 'delete',
    kv: event,
    revision: { main: event.modRevision, sub: UNKNOWN_SUB },
    prevKv: prevKv === undefined ? undefined : keyValueFrom(prevKv),
    ...(cause === undefined ? {} : { cause }),
  };
}

function keyValueFrom({ key, value, createRevision, modRevision, version, lease }: WireKeyValue): KeyValue {
  return {
    key: byteStringFrom(key),
    value: byteStringFrom(value),
    createRevision: Number(createRevision),
    modRevision: Number(modRevision),
    version: Number(version),
    lease,
  };
}
