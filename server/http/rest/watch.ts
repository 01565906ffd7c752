/**
 * The REST endpoint GET /watch/KEY: streams the changes of a key or prefix as server-sent events. The event ID is the
 * revision, so a client that reconnects with `Last-Event-ID` misses nothing.
 */
import { KVDefinition, RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { type Event, Event_EventType } from '../../../proto/gen/etcd/mvcc.ts';
import { WatchCreateRequest, WatchDefinition, WatchRequest, WatchResponse } from '../../../proto/gen/etcd/watch.ts';
import { endOfPrefix } from '../../../common/key-range.ts';
import { ownCopy } from '../../../common/own-copy.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import type { QuorateError } from '../../lib/quorate-error.ts';
import { localStatusOf, type LocalStream, statusFromCancelReason } from '../../rpc/call/in-process.ts';
import type { Exchange } from '../reply.ts';
import type { Failure } from '../statuses.ts';
import { type Calls, replyWithFailure } from './calls.ts';
import { jsonBytes, keyJson } from './key-json.ts';
import { BadRequest, type Target } from './target.ts';

const HEARTBEAT_MS = 15_000;

type KeyRange = Pick<RangeRequest, 'key' | 'rangeEnd'>;

export interface WatchDeps {
  readonly clock: Clock;
  /** Calls `end` when the member has been leaderless or lagging for longer than an election takes. */
  readonly leaderLoss: { subscribeWithGrace(end: (error: QuorateError) => void): () => void };
}

interface Start {
  /** The first revision to send; 0 means the next change. */
  readonly from: bigint;
  /** True if the client asked for a revision that this cluster has not reached, so it must read the keys again. */
  readonly needsResync: boolean;
}

/** Starts a watch. Rejects with BadRequest or CallFailed. */
export async function watchKeys(exchange: Exchange, target: Target, calls: Calls, deps: WatchDeps): Promise<void> {
  target.allowOnly('prefix', 'rev', 'future');
  const isPrefix = target.flag('prefix');
  const awaitsFuture = target.flag('future');
  if (target.name.length === 0 && !isPrefix) throw new BadRequest('name a key: /watch/KEY, or /watch/?prefix for all');
  const last = exchange.request.headers['last-event-id']?.toString();
  if (last !== undefined && !/^\d{1,16}$/.test(last))
    throw new BadRequest(`Last-Event-ID: "${last}" is not a revision`);
  const from = last === undefined ? BigInt(target.integer('rev', 1, Number.MAX_SAFE_INTEGER) ?? 0) : BigInt(last) + 1n;
  const key = target.name.length === 0 ? Buffer.of(0) : target.name;
  const range = { key, rangeEnd: isPrefix ? ownCopy(endOfPrefix(target.name)) : Buffer.alloc(0) };
  const start = from === 0n || awaitsFuture ? { from, needsResync: false } : await startOf(calls, key, from);
  new KeyWatch(exchange, range, start, calls, deps);
}

/**
 * Returns where a watch starts. If `from` is in the future, as after the cluster was rebuilt, the watch starts at the
 * cluster's next revision and the client must read the keys again.
 */
async function startOf(calls: Calls, key: Buffer, from: bigint): Promise<Start> {
  const nextRevision = async (serializable: boolean): Promise<bigint> => {
    const request = RangeRequest.create({ key, countOnly: true, serializable });
    const { header } = await calls.unary(KVDefinition, KVDefinition.methods.range, request);
    return (header?.revision ?? 0n) + 1n;
  };
  // Try a serializable read first, which needs no leader. If `from` is beyond this member's next revision, the member
  // may only be lagging, so check again with a linearizable read.
  if (from <= (await nextRevision(true))) return { from, needsResync: false };
  const next = await nextRevision(false);
  return from <= next ? { from, needsResync: false } : { from: next, needsResync: true };
}

class KeyWatch {
  readonly #exchange: Exchange;
  readonly #range: KeyRange;
  readonly #clock: Clock;
  readonly #stream: LocalStream;
  #timer: Timer | undefined;

  constructor(exchange: Exchange, range: KeyRange, start: Start, calls: Calls, { clock, leaderLoss }: WatchDeps) {
    this.#exchange = exchange;
    this.#clock = clock;
    this.#range = range;
    this.#stream = calls.stream(WatchDefinition, WatchDefinition.methods.watch, {
      onMessage: (bytes) => this.#onResponse(WatchResponse.decode(bytes), start),
      onEnd: (status) => this.#end(status),
    });
    exchange.response.on('drain', () => this.#stream.resume());
    // `hasleader` would return 503 during an election, after which a browser's EventSource never reconnects.
    const unsubscribe = leaderLoss.subscribeWithGrace((error) => this.#end(localStatusOf(error)));
    void exchange.over.then(() => {
      this.#timer?.cancel();
      unsubscribe();
    });
    this.#watch(start.from);
  }

  #watch(startRevision: bigint): void {
    const value = WatchCreateRequest.create({ ...this.#range, startRevision, fragment: true });
    this.#request({ $case: 'createRequest', value });
  }

  #request(requestUnion: WatchRequest['requestUnion']): void {
    this.#stream.send(WatchRequest.encode({ requestUnion }).finish());
  }

  #onResponse(response: WatchResponse, start: Start): void {
    const { header, created, canceled, compactRevision, cancelReason, events, fragment } = response;
    const { from, needsResync } = start;
    const revision = header?.revision ?? 0n;
    let hasRoom = true;
    if (canceled && compactRevision > 0n) {
      // The client missed compacted events and must read the keys again. The watch continues at the compact revision.
      this.#begin();
      hasRoom = this.#sendCompacted(compactRevision);
      this.#watch(compactRevision);
    } else if (canceled) this.#end({ ...statusFromCancelReason(cancelReason), quorateDetail: response.cancelDetail });
    else if (created) {
      if (this.#exchange.response.headersSent) return;
      this.#begin();
      hasRoom = needsResync ? this.#sendCompacted(from) : this.#mark(from === 0n ? revision : from - 1n);
    } else if (events.length === 0) hasRoom = this.#mark(revision);
    else hasRoom = this.#sendEvents(events, fragment);
    if (!hasRoom) this.#stream.pause();
  }

  #sendCompacted(firstRevision: bigint): boolean {
    return this.#send('compacted', { compact_revision: Number(firstRevision) }, firstRevision - 1n);
  }

  /** Writes the events as one Buffer, so that they wait for a slow client outside the heap. */
  #sendEvents(events: readonly Event[], isFragment: boolean): boolean {
    const texts = events.flatMap(({ type, kv }, at) => {
      if (kv === undefined) return [];
      // Only a revision's last event has an ID, so a client that disconnects mid-transaction receives all of it again.
      const next = events[at + 1];
      const isLast = next === undefined ? !isFragment : next.kv?.modRevision !== kv.modRevision;
      const id = isLast ? kv.modRevision : undefined;
      const isPut = type === Event_EventType.PUT;
      return Buffer.concat(isPut ? eventParts('put', keyJson(kv), id) : eventParts('delete', deletionJson(kv), id));
    });
    return this.#exchange.response.write(Buffer.concat(texts));
  }

  /** Sends an event. Returns false on backpressure. */
  #send(event: string, data: object, id?: bigint): boolean {
    return this.#exchange.response.write(Buffer.concat(eventParts(event, data, id)));
  }

  /** Sends only an event ID, which advances the client's resume position. */
  #mark(id: bigint): boolean {
    return this.#write(`id: ${id}`);
  }

  #write(lines: string): boolean {
    return this.#exchange.response.write(`${lines}\n\n`);
  }

  #begin(): void {
    const { request, response } = this.#exchange;
    if (response.headersSent) return;
    // Behind a load balancer, a client that resumes on the same connection would reach the same member.
    if (request.httpVersionMajor === 1) response.setHeader('connection', 'close');
    response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
    response.flushHeaders();
    this.#scheduleHeartbeat();
  }

  #scheduleHeartbeat(): void {
    this.#timer = this.#clock.setTimer(() => {
      this.#scheduleHeartbeat();
      // The heartbeats of a client that does not read would be queued without limit.
      if (this.#exchange.response.writableNeedDrain) return;
      // Clients ignore an SSE comment, but it keeps the connection active.
      this.#write(':');
      // A progress notification advances the SSE event ID, the revision from which the client resumes. Without it, the
      // ID of an idle watch would grow old and its revision could be compacted.
      this.#request({ $case: 'progressRequest', value: {} });
    }, HEARTBEAT_MS);
  }

  #end(status: Failure): void {
    if (this.#exchange.response.writableEnded) return;
    this.#timer?.cancel();
    this.#stream.cancel();
    if (!this.#exchange.response.headersSent) replyWithFailure(this.#exchange, status);
    else {
      const isDenial = status.name === 'PERMISSION_DENIED';
      if (status.name !== 'OK' && status.name !== 'CANCELLED')
        this.#send('failed', { message: status.text, ...(isDenial && { detail: status.quorateDetail }) });
      this.#exchange.response.end();
    }
  }
}

const END_OF_EVENT = Buffer.from('\n\n');

/** Returns the parts of one server-sent event. `id` is the revision after which a reconnecting client resumes. */
function eventParts(event: string, data: object, id: bigint | undefined): readonly Buffer[] {
  const idLine = id === undefined ? '' : `id: ${id}\n`;
  return [Buffer.from(`event: ${event}\n${idLine}data: `), jsonBytes(data), END_OF_EVENT];
}

function deletionJson(kv: NonNullable<Event['kv']>): object {
  const { create_revision: _, version: __, ...fields } = keyJson(kv, false) as Record<string, unknown>;
  return fields;
}
