/**
 * Serves one Watch stream with bounded memory. While the client does not read, events and responses stay queued in the
 * member, and once too many are queued, no further requests are read.
 */
import { type WatchCreateRequest, WatchCreateRequest_FilterType, WatchRequest } from '../../../proto/gen/etcd/watch.ts';
import { byteStringFrom } from '../../lib/bytes.ts';
import { clampedInteger } from '../../lib/integers.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Random } from '../../lib/random.ts';
import type { AuthMember } from '../../member/auth/auth-member.ts';
import type { CallStats } from '../../stats/call-stats.ts';
import {
  eventSize,
  type LargeKind,
  type StreamWatcher,
  type WatchBatch,
  type WatchOutput,
  type WatchSource,
  type WatchSpec,
  type WatchStream,
} from '../../member/member.ts';
import type { Caller } from '../../state/model/caller.ts';
import { decodeMessage } from '../framing/codec.ts';
import { wireStatusOf } from '../call/errors.ts';
import type { MessageStream, StreamReader } from '../call/message-stream.ts';
import { type Message, MessageBundle } from '../framing/message-bundle.ts';
import type { LargeResponses, PoolUser } from './large-responses.ts';
import { eventBytes, type WatchEncoder } from './watch-response.ts';
import { FLAT, type MessageShape } from '../framing/wire-check.ts';

export interface WatchCallDeps {
  readonly source: WatchSource;
  readonly caller: Caller;
  /** Confirms a denial with the leader. Default: this member's state decides. */
  readonly auth?: Pick<AuthMember, 'allowLocally'>;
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
/** The number of events encoded in one event loop iteration. */
const sliceEvents = 512;
const requestShape: MessageShape = { 1: FLAT, 2: FLAT, 3: FLAT };

/** A response that is being joined from parts, for a watcher that accepts no fragments. */
interface JoinedResponse {
  readonly watcher: StreamWatcher;
  readonly parts: Buffer[];
  bytes: number;
}

export class WatchCall implements StreamReader {
  readonly #call: MessageStream;
  readonly #deps: WatchCallDeps;
  readonly #stream: WatchStream;
  readonly #user: PoolUser;
  #timer: Timer | undefined;
  /** True from a `write` that returned false until `drained`. */
  #isFull = false;
  /** When the stream became full, or when its client was last found to have read. */
  #lastReadAt = 0;
  #readProgress: number | undefined;
  #isPaused = false;
  /** True while a create request waits for the leader. Later requests wait too, because responses keep their order. */
  #isAuthorizing = false;
  #isEncoding = false;
  #joined: JoinedResponse | undefined;
  #isOver = false;

  constructor(call: MessageStream, deps: WatchCallDeps) {
    this.#call = call;
    this.#deps = deps;
    const { joined, single } = deps.large;
    const reader = {
      readable: () => this.#pump(),
      isBlocked: () => this.#isBlocked || joined.isWaiting(this.#user) || single.isWaiting(this.#user),
      requestMemory: (kind: LargeKind) => this.#requestMemory(kind),
      stalledMs: () => this.#stalledMs(),
      ended: () => this.end(new QuorateError('STOPPED', 'this member cannot read its history')),
    };
    this.#stream = deps.source.watch(reader, deps.caller, call.credentials);
    this.#user = {
      bytesMax: this.#stream.limits.unsentBytesMax,
      stalledMs: reader.stalledMs,
      wake: () => deps.clock.defer(reader.readable),
      reset: () => {
        call.reset?.();
        this.end(new QuorateError('TIMEOUT', 'the client did not read a large watch response'));
      },
    };
    this.#armTimer();
  }

  /** The client's address, and how far its watchers are behind. `lag` counts revisions. */
  get progress(): { caller: string; client: string; watchers: number; lag: number; queuedBytes: number } {
    const { watchers, lag, queued } = this.#stream;
    const { address, clientName } = this.#call.credentials;
    return { caller: address(), client: clientName?.() ?? '', watchers, lag, queuedBytes: queued.bytes };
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
      if (request?.$case === 'createRequest') this.#create(specFrom(request.value), request.value.watchId);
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

  /** Clients never retry a denied watch, so the member first catches up: the permission may just have been granted. */
  #create(spec: WatchSpec, id: bigint): void {
    const { auth, caller } = this.#deps;
    if (auth === undefined || !this.#stream.isDenied(spec)) return this.#stream.create(spec, id);
    this.#isAuthorizing = true;
    const decide = (): void => {
      if (this.#isOver) return;
      this.#isAuthorizing = false;
      this.#stream.create(spec, id);
      this.#pump();
    };
    auth.allowLocally({ kind: 'watch', ...spec }, { caller }).then(decide, decide);
  }

  get #takesRequests(): boolean {
    if (this.#isAuthorizing) return false;
    return this.#stream.queued.outputs < (this.#stream.isMemberFull ? outputsMin : outputsMax);
  }

  /** A joined response is completed whether or not the client reads, because other streams may wait for that. */
  get #isBlocked(): boolean {
    return this.#isEncoding || (this.#isFull && this.#joined === undefined);
  }

  #stalledMs(): number {
    if (!this.#isFull) return 0;
    if (this.#call.readProgress?.() !== this.#readProgress) this.#noteRead();
    return this.#deps.clock.now() - this.#lastReadAt;
  }

  #noteRead(): void {
    this.#readProgress = this.#call.readProgress?.();
    this.#lastReadAt = this.#deps.clock.now();
  }

  #pump(): void {
    while (!this.#isOver && !this.#isBlocked && this.#writeSome());
    if (this.#isOver || !this.#isPaused || !this.#takesRequests) return;
    this.#isPaused = false;
    // Defer `resume`: it may synchronously deliver requests that add or cancel watchers, and this code can run while
    // the member is notifying its watchers.
    this.#deps.clock.defer(() => this.#isPaused || this.#call.resume());
  }

  /** Writes one batch of queued events and responses. Returns false if nothing was queued. */
  #writeSome(): boolean {
    const { encoder, large } = this.#deps;
    if (!this.#isFull) large.single.release(this.#user);
    if (this.#joined === undefined) large.joined.release(this.#user);
    const bundle = new MessageBundle();
    while (!bundle.isFull) {
      const output = this.#take();
      if (output === undefined) break;
      // Count a rejected watcher in the metrics here, because its error never becomes the stream's status.
      if ('reason' in output) this.#countRefusal(output.reason);
      if (output.kind === 'events' && output.events.length > sliceEvents && !encoder.knows(output)) {
        this.#write(bundle);
        this.#encodeSliced(output, 0);
        return true;
      }
      if (this.#joined !== undefined) {
        this.#write(bundle);
        this.#send(output);
        return true;
      }
      for (const message of encoder.encode(output)) bundle.add(message);
    }
    this.#write(bundle);
    return !bundle.isEmpty;
  }

  #countRefusal(reason: string): void {
    const { stats, caller } = this.#deps;
    const code = reason === 'tooManyWatchers' ? 'TOO_MANY_REQUESTS' : reason;
    stats.refused(
      code,
      `a new watcher, on a stream with ${this.#stream.watchers} watchers`,
      this.#call.credentials,
      caller,
    );
  }

  /** Takes the next output and counts its memory. Returns undefined if there is none, or if it must wait for memory. */
  #take(): WatchOutput | undefined {
    const next = this.#stream.nextLarge;
    const kind = this.#joined === undefined ? next?.kind : 'joined';
    if (kind === undefined) return this.#stream.take();
    if (!this.#requestMemory(kind)) return undefined;
    if (next?.kind === 'joined') this.#joined ??= { watcher: next.watcher, parts: [], bytes: 0 };
    const output = this.#stream.take();
    if (output?.kind !== 'events') return output;
    const bytes = output.events.reduce((sum, event) => sum + eventSize(event, output.spec.prevKv), 0);
    this.#deps.large[kind].add(this.#user, bytes);
    return output;
  }

  #requestMemory(kind: LargeKind): boolean {
    if (this.#deps.large[kind].request(this.#user)) return true;
    this.#stream.markDelayed();
    return false;
  }

  /** Writes an output, or adds it to the joined response. */
  #send(output: WatchOutput): void {
    if (this.#joined !== undefined && output.kind === 'events') return this.#addPart(this.#joined, output);
    this.#joined = undefined;
    this.#writeEach(this.#deps.encoder.encode(output));
  }

  #addPart(response: JoinedResponse, part: WatchBatch): void {
    const { encoder } = this.#deps;
    const { responseBytesMax } = this.#stream.limits;
    const events = encoder.eventsOf(part);
    response.parts.push(events);
    response.bytes += events.length;
    if (response.bytes > responseBytesMax) {
      const detail = `revision ${part.revision} has ${response.bytes} bytes of events or more, at most ${responseBytesMax}`;
      this.#stream.abandon(response.watcher, 'RESPONSE_TOO_LARGE', `${detail}: set fragment in the watch request`);
    } else if (part.hasMore === true) return;
    else this.#writeEach([encoder.join(part, response.parts)]);
    this.#joined = undefined;
  }

  /** Encodes a large batch of events in steps, starting at index `from`, and yields to the event loop between them. */
  #encodeSliced(output: WatchBatch, from: number): void {
    if (this.#isOver) return;
    const { events, spec } = output;
    const end = Math.min(events.length, from + sliceEvents);
    for (const event of events.slice(from, end)) eventBytes(event, spec.prevKv);
    this.#isEncoding = true;
    this.#deps.clock.defer(() => {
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
    this.#noteRead();
  }

  #armTimer(): void {
    const { clock, random, progressIntervalMs } = this.#deps;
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
    this.#joined = undefined;
    this.#deps.large.joined.leave(this.#user);
    this.#deps.large.single.leave(this.#user);
    this.#stream.close();
    this.#deps.over();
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
