/**
 * One direction of one lane to one peer: a bidirectional stream that is opened, checked, refilled and reopened for as
 * long as the member runs. Its queue is bounded: what does not fit is dropped and reported, as if the network had lost
 * it. Small messages have a lane of their own, so that heartbeats never wait behind bulk data.
 */
import type { PeerFrame } from '@quorate/proto/quorate/internal/peer.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { LogThrottle } from '../../lib/log-throttle.js';
import { soon } from '../../lib/soon.js';
import type { PeerStats } from '../../stats/peer-stats.js';
import type { PeerMessage } from '../../node/ports.js';
import type { Certificates } from '../../tls/certificates.js';
import { type DialHandler, DialledStream } from '../grpc/client-stream.js';
import type { GrpcServerKind } from '../grpc/connections.js';
import { GrpcJsPeerStream } from './grpc-js-stream.js';
import { EXCHANGE_PATH, PEER_MESSAGE_BYTES_MAX } from './peer-client.js';
import { decodeFrame, encodeFrames, helloFrame, type PeerIdentity, type PeerLane, sizeOf } from './peer-frames.js';

/** Everything that bounds one lane. */
const LINK_LIMITS = {
  queueItemsMax: 8_192,
  queueBytesMax: 64 * 1024 * 1024,
  /** One frame carries what has collected, up to about this much. */
  frameBytesMax: 2 * 1024 * 1024,
  handshakeMs: 3_000,
  reconnectMs: 150,
  keepaliveMs: 2_000,
  refusalLogMs: 60_000,
} as const;

export interface PeerLinkParts {
  readonly identity: PeerIdentity;
  readonly peer: bigint;
  readonly lane: PeerLane;
  /** Where the peer listens now: URLs, tried in turn. */
  readonly urls: () => readonly string[];
  readonly certificates: Certificates | undefined;
  readonly grpcServer: GrpcServerKind | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** What was sent last is probably lost. `reason`: what the peer said, if it did. */
  readonly broken: (reason: string) => void;
  readonly measure: PeerStats;
}

type OutgoingStream = Pick<DialledStream, 'write' | 'close'>;

interface QueuedMessage {
  readonly message: PeerMessage;
  readonly bytes: number;
}

export class PeerLink {
  readonly #parts: PeerLinkParts;
  #stream: OutgoingStream | undefined;
  /** The peer has said who it is, and it is the one we want. */
  #isOpen = false;
  #problem: string | undefined;
  #level = 0;
  #isBlocked = false;
  #isFlushing = false;
  #isStopped = false;
  #queue: QueuedMessage[] = [];
  #queueBytes = 0;
  #url = '';
  #attempt = 0;
  #retry: Timer | undefined;
  #handshake: Timer | undefined;
  readonly #refusals: LogThrottle;

  constructor(parts: PeerLinkParts) {
    this.#parts = parts;
    this.#refusals = new LogThrottle(parts.clock, LINK_LIMITS.refusalLogMs);
  }

  /** The one in use, or tried last: the peer may be listed elsewhere by now. */
  get url(): string {
    return this.#url;
  }

  /** The feature level that the peer knows; undefined while it is not there. */
  get level(): number | undefined {
    return this.#isOpen ? this.#level : undefined;
  }

  /** Why the peer was not reached when that was last tried; undefined while it is there. */
  get problem(): string | undefined {
    return this.#isOpen ? undefined : this.#problem;
  }

  start(): void {
    this.#connect();
  }

  /** The peer has called, so it can be reached by now. */
  peerCalled(): void {
    if (this.#stream !== undefined || this.#isStopped) return;
    this.#retry?.cancel();
    this.#connect();
  }

  stop(): void {
    this.#isStopped = true;
    this.#retry?.cancel();
    this.#close();
  }

  /** Dropped while the peer is not there; a full queue is dropped as a whole, like a broken stream. */
  send(message: PeerMessage): void {
    if (!this.#isOpen) return;
    if (this.#queue.length >= LINK_LIMITS.queueItemsMax || this.#queueBytes >= LINK_LIMITS.queueBytesMax) {
      this.#clearQueue();
      this.#parts.broken('the queue is full');
      return;
    }
    const bytes = sizeOf(message);
    this.#queue.push({ message, bytes });
    this.#queueBytes += bytes;
    if (this.#isFlushing || this.#isBlocked) return;
    this.#isFlushing = true;
    // Everything sent in this turn shares a frame.
    soon(() => {
      this.#isFlushing = false;
      this.#flush();
    });
  }

  #flush(): void {
    const stream = this.#stream;
    while (this.#queue.length > 0 && this.#isOpen && stream !== undefined && !this.#isBlocked) {
      let bytes = 0;
      let count = 0;
      for (const queued of this.#queue) {
        if (count > 0 && bytes + queued.bytes > LINK_LIMITS.frameBytesMax) break;
        bytes += queued.bytes;
        count += 1;
      }
      const messages = this.#queue.splice(0, count).map(({ message }) => message);
      this.#queueBytes -= bytes;
      for (const frame of encodeFrames(messages)) {
        for (const { length } of frame) this.#parts.measure.sentBytes += length;
        this.#isBlocked = !stream.write(...frame) || this.#isBlocked;
      }
    }
  }

  #clearQueue(): void {
    this.#queue = [];
    this.#queueBytes = 0;
  }

  #connect(): void {
    const { identity, peer, lane, clock, measure } = this.#parts;
    const urls = this.#parts.urls();
    const url = urls[this.#attempt % urls.length];
    // It has said where it is reached, and does so no more.
    if (url === undefined) return this.#reconnect();
    this.#url = url;
    const stream: OutgoingStream = this.#dial(url, {
      message: (bytes) => this.#answered(decodeFrame(bytes)),
      drained: () => {
        this.#isBlocked = false;
        this.#flush();
      },
      // The other lane's answers may wait behind entries.
      ...(lane === 'control' && { answered: (ms: number) => measure.roundTrips.add(ms) }),
      ended: (reason, isRefusal) => this.#broke(stream, reason, isRefusal),
    });
    this.#stream = stream;
    this.#handshake = clock.setTimer(() => this.#broke(stream, 'no answer'), LINK_LIMITS.handshakeMs);
    stream.write(helloFrame(identity, peer, lane));
  }

  #dial(url: string, handler: DialHandler): OutgoingStream {
    const { certificates, clock, grpcServer } = this.#parts;
    const options = { url, clock, keepaliveMs: LINK_LIMITS.keepaliveMs };
    if (grpcServer === 'grpc-js') return new GrpcJsPeerStream({ ...options, certificates }, handler);
    const tls = certificates?.dialOptions;
    return new DialledStream(
      { ...options, tls, path: EXCHANGE_PATH, receiveBytesMax: PEER_MESSAGE_BYTES_MAX },
      handler,
    );
  }

  /** The peer's one frame: its own hello. */
  #answered(frame: PeerFrame): void {
    const { identity, peer, logger, lane } = this.#parts;
    this.#handshake?.cancel();
    const hello = frame.frame?.$case === 'hello' ? frame.frame.value : undefined;
    if (hello === undefined || hello.clusterId !== identity.clusterId || hello.from !== peer) {
      logger.error('peer is not who it should be', {
        peer,
        lane,
        clusterId: hello?.clusterId,
        memberId: hello?.from,
      });
      if (this.#stream !== undefined) this.#broke(this.#stream, 'wrong identity');
      return;
    }
    this.#isOpen = true;
    this.#level = hello.level;
    if (lane === 'control') logger.info('peer connected', { peer, featureLevel: hello.level });
  }

  #broke(stream: OutgoingStream, reason: string, isRefusal = false): void {
    if (this.#stream !== stream) return;
    const wasOpen = this.#isOpen;
    this.#close();
    if (this.#isStopped) return;
    this.#problem = reason;
    const { peer, lane, logger, broken } = this.#parts;
    const facts = { peer, lane, url: this.url, reason };
    if (wasOpen && lane === 'control') this.#parts.measure.disconnects += 1;
    if (wasOpen) logger.warn('peer stream broke', facts);
    else if (isRefusal && lane === 'control' && this.#refusals.isDue(reason)) logger.warn('peer not reached', facts);
    else logger.debug('peer not reached', facts);
    broken(reason);
    this.#reconnect();
  }

  #reconnect(): void {
    this.#attempt += 1;
    this.#retry = this.#parts.clock.setTimer(() => this.#connect(), LINK_LIMITS.reconnectMs);
  }

  #close(): void {
    this.#handshake?.cancel();
    const stream = this.#stream;
    this.#stream = undefined;
    this.#isOpen = false;
    this.#isBlocked = false;
    this.#clearQueue();
    stream?.close();
  }
}
