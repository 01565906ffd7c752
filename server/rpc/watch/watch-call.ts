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
import type { WatchOutput, WatchSource, WatchSpec, WatchStream } from '../../member/member.js';
import type { Caller } from '../../state/model/caller.js';
import { decodeMessage } from '../framing/codec.js';
import { wireStatusOf } from '../call/errors.js';
import type { MessageStream, StreamReader } from '../call/message-stream.js';
import { type Message, MessageBundle } from '../framing/message-bundle.js';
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
  /** Called once when the call ends, whichever side ends it. */
  readonly over: () => void;
}

/** Reading requests pauses when this many outputs (event batches and responses to requests) are queued. */
const outputsMax = 8_192;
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
  #isPaused = false;
  #isEncoding = false;
  #isOver = false;

  constructor(call: MessageStream, parts: WatchCallParts) {
    this.#call = call;
    this.#parts = parts;
    const reader = {
      readable: () => this.#pump(),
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
    if (this.#stream.queued.outputs < outputsMax) return;
    this.#isPaused = true;
    this.#call.pause();
  }

  #pump(): void {
    while (!this.#isOver && !this.#isEncoding && !this.#isFull && this.#writeSome());
    if (this.#isOver || !this.#isPaused || this.#stream.queued.outputs >= outputsMax) return;
    this.#isPaused = false;
    // Defer `resume`: it may synchronously deliver requests that add or cancel watchers, and this code can run while
    // the member is notifying its watchers.
    this.#parts.clock.defer(() => this.#isPaused || this.#call.resume());
  }

  /** Writes one batch of queued events and responses. Returns false if nothing was queued. */
  #writeSome(): boolean {
    const { encoder, stats } = this.#parts;
    const bundle = new MessageBundle();
    while (!bundle.isFull) {
      const output = this.#stream.take();
      if (output === undefined) break;
      // Count a rejected watcher in the metrics here, because its error never becomes the stream's status.
      if ('reason' in output) stats.refused(output.reason === 'tooManyWatchers' ? 'TOO_MANY_REQUESTS' : output.reason);
      if (output.kind === 'events' && output.events.length > sliceEvents && !encoder.knows(output)) {
        this.#write(bundle);
        this.#encodeSliced(output, 0);
        return true;
      }
      for (const message of encoder.encode(output)) bundle.add(message);
    }
    this.#write(bundle);
    return !bundle.isEmpty;
  }

  /** Encodes a large batch of events in steps, starting at index `from`, and yields to the event loop between them. */
  #encodeSliced(output: Extract<WatchOutput, { kind: 'events' }>, from: number): void {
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
      this.#writeEach(this.#parts.encoder.encode(output));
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
    if (!bundle.isEmpty && !this.#call.write(bundle)) this.#isFull = true;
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
