/**
 * Serves one Watch stream with bounded memory. While the client does not read, events and responses stay queued in the
 * member, and once too many are queued, no further requests are read.
 */
import { type WatchCreateRequest, WatchCreateRequest_FilterType, WatchRequest } from '@quorate/proto/etcd/watch.js';
import { byteStringFrom } from '../../lib/bytes.js';
import { clampedInteger } from '../../lib/integers.js';
import type { Clock, Timer } from '../../lib/clock.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { Random } from '../../lib/random.js';
import type { CallStats } from '../../stats/call-stats.js';
import type {
  StreamWatcher,
  WatchBatch,
  WatchOutput,
  WatchSource,
  WatchSpec,
  WatchStream,
} from '../../member/member.js';
import type { Caller } from '../../state/model/caller.js';
import { decodeMessage } from '../framing/codec.js';
import { wireStatusOf } from '../call/errors.js';
import type { MessageStream, StreamReader } from '../call/message-stream.js';
import { type Message, MessageBundle } from '../framing/message-bundle.js';
import type { LargeResponse, LargeResponses } from './large-responses.js';
import { eventBytes, type WatchEncoder } from './watch-response.js';
import { FLAT, type MessageShape } from '../framing/wire-check.js';

export interface WatchCallParts {
  readonly source: WatchSource;
  readonly caller: Caller;
  readonly clock: Clock;
  readonly random: Random;
  readonly stats: Pick<CallStats, 'refused'>;
  /** The interval of progress notifications for idle watchers that requested them. Up to 10 % of jitter is added. */
  readonly progressIntervalMs: number;
  readonly encoder: WatchEncoder;
  readonly large: LargeResponses;
  /** Called once when the call ends, whichever side ends it. */
  readonly over: () => void;
}

/** Reading requests pauses when this many outputs (event batches and responses to requests) are queued. */
const outputsMax = 8_192;
/** Replaces `outputsMax` while the output queues of all streams together are full. */
const outputsMin = 64;
/** A watcher is canceled if its large response gets no memory for this long, because other clients do not read theirs. */
const largeWaitMsMax = 30_000;
/** The number of events encoded in one event loop iteration. */
const sliceEvents = 512;
const requestShape: MessageShape = { 1: FLAT, 2: FLAT, 3: FLAT };

export class WatchCall implements StreamReader {
  readonly #call: MessageStream;
  readonly #parts: WatchCallParts;
  readonly #stream: WatchStream;
  #timer: Timer | undefined;
  /** True from a `write` that returned false until `drained`. */
  #isFull = false;
  /** When the stream became full, or when its client was last found to have read. */
  #lastReadAt = 0;
  #isPaused = false;
  #isEncoding = false;
  /** The response that is being joined from parts, for a watcher that accepts no fragments. */
  #large: { readonly watcher: StreamWatcher; readonly response: LargeResponse } | undefined;
  /** Set while that response waits for memory. */
  #largeTimer: Timer | undefined;
  /** The size of the large responses that were written, until `drained`. */
  #unsentBytes = 0;
  #isOver = false;

  constructor(call: MessageStream, parts: WatchCallParts) {
    this.#call = call;
    this.#parts = parts;
    const reader = {
      readable: () => this.#pump(),
      isBlocked: () => this.#isBlocked || this.#largeTimer !== undefined,
      stalledMs: () => this.#stalledMs(),
      ended: () => this.end(new QuorateError('STOPPED', 'this member cannot read its history')),
    };
    this.#stream = parts.source.watch(reader, parts.caller);
    this.#armTimer();
  }

  /** The client's address, and how far its watchers are behind. `lag` counts revisions. */
  get progress(): { caller: string; watchers: number; lag: number; queuedBytes: number } {
    const { watchers, lag, queued } = this.#stream;
    return { caller: this.#call.credentials.address(), watchers, lag, queuedBytes: queued.bytes };
  }

  /** Ends the call with an error. Outputs that have not been written yet are dropped. */
  end(error: unknown): void {
    if (this.#isOver) return;
    this.closed();
    this.#call.end(wireStatusOf(error));
  }

  halfClosed(): void {
    // Keep the stream open: a client that has half-closed it still receives events.
  }

  drained(): void {
    this.#releaseUnsent();
    this.#isFull = false;
    this.#pump();
  }

  message(bytes: Buffer): void {
    if (this.#isOver) return;
    try {
      const { requestUnion: request } = decodeMessage(WatchRequest, bytes, requestShape);
      if (request?.$case === 'createRequest') this.#stream.create(specFrom(request.value), request.value.watchId);
      else if (request?.$case === 'cancelRequest') this.#stream.cancel(request.value.watchId);
      else if (request?.$case === 'progressRequest') this.#stream.requestProgress();
    } catch (error) {
      this.end(error);
      return;
    }
    if (this.#takesRequests) return;
    this.#isPaused = true;
    this.#call.pause();
  }

  get #takesRequests(): boolean {
    return this.#stream.queued.outputs < (this.#stream.isMemberFull ? outputsMin : outputsMax);
  }

  /** A large response is completed whether or not the client reads, because other streams may wait for that. */
  get #isBlocked(): boolean {
    return this.#isEncoding || (this.#isFull && this.#large === undefined);
  }

  #stalledMs(): number {
    return this.#isFull ? this.#parts.clock.now() - this.#lastReadAt : 0;
  }

  #pump(): void {
    while (!this.#isOver && !this.#isBlocked && this.#writeSome());
    if (this.#isOver || !this.#isPaused || !this.#takesRequests) return;
    this.#isPaused = false;
    // Defer `resume`: it may synchronously deliver requests that add or cancel watchers, and this code can run while
    // the member is notifying its watchers.
    this.#parts.clock.defer(() => this.#isPaused || this.#call.resume());
  }

  /** Writes one batch of queued events and responses. Returns false if nothing was queued. */
  #writeSome(): boolean {
    const { encoder, stats } = this.#parts;
    const bundle = new MessageBundle();
    while (!bundle.isFull && this.#mayTake()) {
      const output = this.#stream.take();
      if (output === undefined) break;
      // Count a rejected watcher in the metrics here, because its error never becomes the stream's status.
      if ('reason' in output) stats.refused(output.reason === 'tooManyWatchers' ? 'TOO_MANY_REQUESTS' : output.reason);
      if (output.kind === 'events' && output.events.length > sliceEvents && !encoder.knows(output)) {
        this.#write(bundle);
        this.#encodeSliced(output, 0);
        return true;
      }
      if (this.#large !== undefined) {
        this.#write(bundle);
        this.#send(output);
        return true;
      }
      for (const message of encoder.encode(output)) bundle.add(message);
    }
    this.#write(bundle);
    return !bundle.isEmpty;
  }

  /** Opens a large response if the next output starts one. Returns false while that response must wait for memory. */
  #mayTake(): boolean {
    const { large, clock } = this.#parts;
    if (this.#large === undefined) {
      const watcher = this.#stream.nextPartFor;
      if (watcher === undefined || watcher.spec.fragment) return true;
      const wake = (): void => clock.defer(() => this.#pump());
      this.#large = { watcher, response: large.open(this.#stream.limits.responseBytesMax, wake) };
    }
    if (!large.mayGrow(this.#large.response)) {
      this.#largeTimer ??= clock.setTimer(() => this.#abandon('TOO_MANY_REQUESTS', ''), largeWaitMsMax);
      return false;
    }
    this.#largeTimer?.cancel();
    this.#largeTimer = undefined;
    return true;
  }

  /** Writes an output, or adds it to the open large response. */
  #send(output: WatchOutput): void {
    if (this.#large !== undefined && output.kind === 'events') return this.#addPart(this.#large.response, output);
    this.#closeLarge(0);
    this.#writeEach(this.#parts.encoder.encode(output));
  }

  #addPart(response: LargeResponse, part: WatchBatch): void {
    const { large, encoder } = this.#parts;
    large.add(response, encoder.eventsOf(part));
    if (response.bytes > response.bytesMax) {
      const detail = `revision ${part.revision} has ${response.bytes} bytes of events or more, at most ${response.bytesMax}`;
      return this.#abandon('RESPONSE_TOO_LARGE', `${detail}: set fragment in the watch request`);
    }
    if (part.hasMore === true) return;
    this.#writeEach([encoder.join(part, response.parts)]);
    this.#closeLarge(this.#isFull ? response.bytes : 0);
  }

  #abandon(reason: 'TOO_MANY_REQUESTS' | 'RESPONSE_TOO_LARGE', detail: string): void {
    if (this.#large !== undefined) this.#stream.abandon(this.#large.watcher, reason, detail);
    this.#closeLarge(0);
  }

  #closeLarge(unsentBytes: number): void {
    if (this.#large === undefined) return;
    this.#parts.large.close(this.#large.response, unsentBytes);
    this.#unsentBytes += unsentBytes;
    this.#large = undefined;
    this.#largeTimer?.cancel();
    this.#largeTimer = undefined;
  }

  #releaseUnsent(): void {
    if (this.#unsentBytes > 0) this.#parts.large.sent(this.#unsentBytes);
    this.#unsentBytes = 0;
  }

  /** Encodes a large batch of events in steps, starting at index `from`, and yields to the event loop between them. */
  #encodeSliced(output: WatchBatch, from: number): void {
    if (this.#isOver) return;
    const { events, spec } = output;
    const end = Math.min(events.length, from + sliceEvents);
    for (const event of events.slice(from, end)) eventBytes(event, spec.prevKv);
    this.#isEncoding = true;
    this.#parts.clock.defer(() => {
      if (end < events.length) {
        this.#encodeSliced(output, end);
        return;
      }
      this.#isEncoding = false;
      if (this.#isOver) return;
      this.#send(output);
      this.#pump();
    });
  }

  #writeEach(messages: readonly Message[]): void {
    for (const message of messages) {
      const bundle = new MessageBundle();
      bundle.add(message);
      this.#write(bundle);
    }
  }

  #write(bundle: MessageBundle): void {
    if (bundle.isEmpty || this.#call.write(bundle) || this.#isFull) return;
    this.#isFull = true;
    this.#lastReadAt = this.#parts.clock.now();
  }

  #armTimer(): void {
    const { clock, random, progressIntervalMs } = this.#parts;
    // Jitter keeps streams that were opened together from always sending their progress notifications together.
    const jitterMs = random.below(Math.ceil(progressIntervalMs / 10));
    this.#timer = clock.setTimer(() => {
      this.#stream.notifyProgress();
      this.#armTimer();
    }, progressIntervalMs + jitterMs);
  }

  closed(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#timer?.cancel();
    this.#closeLarge(0);
    this.#releaseUnsent();
    this.#stream.close();
    this.#parts.over();
  }
}

function specFrom(request: WatchCreateRequest): WatchSpec {
  const { filters } = request;
  return {
    // An empty key means the smallest key, so with an open range end it watches all keys.
    key: byteStringFrom(request.key) || '\0',
    rangeEnd: byteStringFrom(request.rangeEnd),
    startRevision: clampedInteger(request.startRevision),
    noPut: filters.includes(WatchCreateRequest_FilterType.NOPUT),
    noDelete: filters.includes(WatchCreateRequest_FilterType.NODELETE),
    prevKv: request.prevKv,
    progressNotify: request.progressNotify,
    fragment: request.fragment,
  };
}
