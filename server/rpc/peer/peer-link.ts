/**
 * The outgoing stream of one channel (`control` or `bulk`) to one peer. It connects, verifies the peer's identity,
 * sends queued messages, and reconnects for as long as the member runs. When its bounded queue overflows, the messages
 * are dropped and reported like a network loss.
 */
import type { Hello } from '@quorate/proto/quorate/internal/peer.js';
import type { Clock, Timer } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { LogThrottle } from '../../lib/log-throttle.js';
import { soon } from '../../lib/soon.js';
import type { PeerStats } from '../../stats/peer-stats.js';
import type { PeerMessage } from '../../node/ports.js';
import type { Certificates } from '../../tls/certificates.js';
import { type DialHandler, OutgoingStream } from '../grpc/client-stream.js';
import type { GrpcServerKind } from '../grpc/connections.js';
import { GrpcJsPeerStream } from './grpc-js-stream.js';
import { EXCHANGE_PATH, PEER_MESSAGE_BYTES_MAX } from './peer-client.js';
import { encodeFrames, helloFrame, helloIn, type PeerIdentity, type PeerChannel, sizeOf } from './peer-frames.js';

const LINK_LIMITS = {
  queueItemsMax: 8_192,
  queueBytesMax: 64 * 1024 * 1024,
  /** Maximum estimated size of the queued messages that are encoded together. A larger message is sent alone. */
  frameBytesMax: 2 * 1024 * 1024,
  handshakeMs: 3_000,
  reconnectMs: 150,
  keepaliveMs: 2_000,
  refusalLogMs: 60_000,
} as const;

export interface PeerLinkParts {
  readonly identity: PeerIdentity;
  readonly peer: bigint;
  readonly lane: PeerChannel;
  /** Returns the peer's current URLs. Connection attempts rotate through them. */
  readonly urls: () => readonly string[];
  readonly certificates: Certificates | undefined;
  readonly grpcServer: GrpcServerKind | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when recently sent messages are probably lost. `reason` is the peer's error text or a local cause. */
  readonly broken: (reason: string) => void;
  readonly peerStats: PeerStats;
}

type LinkStream = Pick<OutgoingStream, 'write' | 'close'>;

interface QueuedMessage {
  readonly message: PeerMessage;
  readonly bytes: number;
}

export class PeerLink {
  readonly #parts: PeerLinkParts;
  #stream: LinkStream | undefined;
  /** True once the peer's handshake has confirmed the expected cluster ID and member ID. */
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

  /** The URL in use, or the one tried last. The membership may list a different URL by now. */
  get url(): string {
    return this.#url;
  }

  /** The highest feature level (feature set version) that the peer supports, or undefined while disconnected. */
  get level(): number | undefined {
    return this.#isOpen ? this.#level : undefined;
  }

  /** The reason why the last connection attempt failed, or undefined while the peer is connected. */
  get problem(): string | undefined {
    return this.#isOpen ? undefined : this.#problem;
  }

  /** Connects now, without waiting for the retry timer. Does nothing if the link has a stream or is stopped. */
  connectNow(): void {
    if (this.#stream !== undefined || this.#isStopped) return;
    this.#retry?.cancel();
    this.#connect();
  }

  stop(): void {
    this.#isStopped = true;
    this.#retry?.cancel();
    this.#close();
  }

  /** Queues a message, or drops it while the peer is disconnected. On overflow, the whole queue is dropped. */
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
    // Flush in a microtask, so that messages sent together share a frame.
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
        for (const { length } of frame) this.#parts.peerStats.sentBytes += length;
        this.#isBlocked = !stream.write(...frame) || this.#isBlocked;
      }
    }
  }

  #clearQueue(): void {
    this.#queue = [];
    this.#queueBytes = 0;
  }

  #connect(): void {
    const { identity, peer, lane, clock, peerStats } = this.#parts;
    const urls = this.#parts.urls();
    const url = urls[this.#attempt % urls.length];
    // No URL to dial: the peer is not in our membership, and its latest handshake advertised none.
    if (url === undefined) return this.#reconnect();
    this.#url = url;
    const stream: LinkStream = this.#dial(url, {
      message: (bytes) => this.#receiveHello(helloIn(bytes)),
      drained: () => {
        this.#isBlocked = false;
        this.#flush();
      },
      // Measure round trips only on the `control` connection, which carries heartbeats. On the connection that carries
      // log entries, pings wait behind them.
      ...(lane === 'control' && { roundTrip: (ms: number) => peerStats.roundTrips.add(ms) }),
      ended: (reason, isRefusal) => this.#onBroken(stream, reason, isRefusal),
    });
    this.#stream = stream;
    this.#handshake = clock.setTimer(() => this.#onBroken(stream, 'handshake timed out'), LINK_LIMITS.handshakeMs);
    stream.write(helloFrame(identity, peer, lane));
  }

  #dial(url: string, handler: DialHandler): LinkStream {
    const { certificates, clock, grpcServer } = this.#parts;
    const options = { url, clock, keepaliveMs: LINK_LIMITS.keepaliveMs };
    if (grpcServer === 'grpc-js') return new GrpcJsPeerStream({ ...options, certificates }, handler);
    const tls = certificates?.dialOptions;
    return new OutgoingStream(
      { ...options, tls, path: EXCHANGE_PATH, receiveBytesMax: PEER_MESSAGE_BYTES_MAX },
      handler,
    );
  }

  /** Handles the peer's handshake reply, which is the only message that the peer sends on this stream. */
  #receiveHello(hello: Hello | undefined): void {
    const { identity, peer, logger, lane } = this.#parts;
    this.#handshake?.cancel();
    if (hello === undefined || hello.clusterId !== identity.clusterId || hello.from !== peer) {
      logger.error('peer has an unexpected identity', {
        peer,
        lane,
        clusterId: hello?.clusterId,
        memberId: hello?.from,
      });
      if (this.#stream !== undefined) this.#onBroken(this.#stream, 'wrong identity');
      return;
    }
    this.#isOpen = true;
    this.#level = hello.level;
    if (lane === 'control') logger.info('peer connected', { peer, featureLevel: hello.level });
  }

  #onBroken(stream: LinkStream, reason: string, isRefusal = false): void {
    if (this.#stream !== stream) return;
    const wasOpen = this.#isOpen;
    this.#close();
    if (this.#isStopped) return;
    this.#problem = reason;
    const { peer, lane, logger, broken } = this.#parts;
    const fields = { peer, lane, url: this.url, reason };
    if (wasOpen && lane === 'control') this.#parts.peerStats.disconnects += 1;
    if (wasOpen) logger.warn('peer stream broke', fields);
    else if (isRefusal && lane === 'control' && this.#refusals.isDue(reason)) logger.warn('peer not reached', fields);
    else logger.debug('peer not reached', fields);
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
