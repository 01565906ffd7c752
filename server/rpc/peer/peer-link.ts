/**
 * The outgoing stream of one channel (`control` or `bulk`) to one peer. It connects, verifies the peer's identity,
 * sends queued messages, and reconnects for as long as the member runs. When its bounded queue overflows, the messages
 * are dropped and reported like a network loss.
 *
 * A link with an address hint makes two connection attempts in parallel, one through DNS and one to the hinted IP
 * address. The first to complete its handshake wins, so neither a stale DNS record nor a wrong hint causes a delay.
 */
import type { Hello } from '../../../proto/gen/quorate/internal/peer.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import { floorRefusal } from '../../lib/feature-level.ts';
import { memberName } from '../../lib/member-name.ts';
import type { Logger } from '../../lib/logger.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import { soon } from '../../lib/soon.ts';
import type { PeerStats } from '../../stats/peer-stats.ts';
import type { PeerMessage } from '../../node/ports.ts';
import type { Certificates } from '../../tls/certificates.ts';
import { type DialHandler, OutgoingStream } from '../grpc/client-stream.ts';
import type { GrpcServerKind } from '../grpc/connections.ts';
import type { PeerRoute } from './address-hints.ts';
import { GrpcJsPeerStream } from './grpc-js-stream.ts';
import { EXCHANGE_PATH, PEER_MESSAGE_BYTES_MAX } from './peer-client.ts';
import {
  encodeFrames,
  helloFrame,
  helloIn,
  installationRefusal,
  type PeerIdentity,
  type PeerChannel,
  estimateMessageBytes,
} from './peer-frames.ts';

const LINK_LIMITS = {
  queueItemsMax: 8_192,
  queueBytesMax: 64 * 1024 * 1024,
  /** Maximum estimated size of the queued messages that are encoded together. A larger message is sent alone. */
  frameBytesMax: 2 * 1024 * 1024,
  handshakeMs: 3_000,
  reconnectMs: 150,
  /** An address hint is dialed at most this many times in a row without success. */
  hintAttemptsMax: 3,
  keepaliveMs: 2_000,
  refusalLogMs: 60_000,
} as const;

export interface PeerLinkDeps {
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

/** A stream that is open, or still in its handshake. */
interface Connection {
  readonly route: PeerRoute;
  readonly stream: LinkStream;
  readonly handshake: Timer;
}

interface QueuedMessage {
  readonly message: PeerMessage;
  readonly bytes: number;
}

export class PeerLink {
  readonly #deps: PeerLinkDeps;
  /** The connection whose handshake has confirmed the expected cluster ID and member ID. */
  #open: Connection | undefined;
  /** The attempt in progress that dials a URL. */
  #byUrl: Connection | undefined;
  /** The attempt in progress that dials the address hint. */
  #byHint: Connection | undefined;
  #hint: PeerRoute | undefined;
  #hintAttempts = 0;
  /** The process ID in the peer's latest handshake, whichever side dialed. */
  #peerProcessId = 0n;
  #problem: string | undefined;
  #level = 0;
  #isBlocked = false;
  #isFlushing = false;
  #isStopped = false;
  #queue: QueuedMessage[] = [];
  #queueBytes = 0;
  #route: PeerRoute = { url: '' };
  #attempt = 0;
  #retry: Timer | undefined;
  readonly #refusals: LogThrottle;

  constructor(deps: PeerLinkDeps) {
    this.#deps = deps;
    this.#refusals = new LogThrottle(deps.clock, LINK_LIMITS.refusalLogMs);
  }

  /** The route in use, or the URL tried last. The membership may list a different URL by now. */
  get route(): PeerRoute {
    return this.#route;
  }

  /** The highest feature level (feature set version) that the peer supports, or undefined while disconnected. */
  get level(): number | undefined {
    return this.#open === undefined ? undefined : this.#level;
  }

  /** The reason why the last connection attempt failed, or undefined while the peer is connected. */
  get problem(): string | undefined {
    return this.#open === undefined ? this.#problem : undefined;
  }

  /** Makes the first connection attempts. */
  start(hint: PeerRoute | undefined): void {
    this.#hint = hint;
    this.#connect();
  }

  /** Handles the peer's incoming handshake. The peer is evidently running, so the link does not wait for a retry. */
  onPeerHello(processId: bigint, hint: PeerRoute | undefined): void {
    const hasRestarted = processId !== this.#peerProcessId;
    // A connection to the peer's previous process is dead, although a lost host sends no reset to show it.
    if (hasRestarted && this.#open !== undefined) this.#onEnded(this.#open, 'the peer has restarted');
    if (hasRestarted || hint?.ip !== this.#hint?.ip) this.#discard(this.#byHint);
    this.#peerProcessId = processId;
    this.#hint = hint;
    this.#hintAttempts = 0;
    this.#connect();
  }

  stop(): void {
    this.#isStopped = true;
    this.#retry?.cancel();
    for (const connection of [this.#open, this.#byUrl, this.#byHint]) this.#discard(connection);
  }

  /** Queues a message, or drops it while the peer is disconnected. On overflow, the whole queue is dropped. */
  send(message: PeerMessage): void {
    if (this.#open === undefined) return;
    if (this.#queue.length >= LINK_LIMITS.queueItemsMax || this.#queueBytes >= LINK_LIMITS.queueBytesMax) {
      this.#clearQueue();
      this.#deps.broken('the queue is full');
      return;
    }
    const bytes = estimateMessageBytes(message);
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
    const stream = this.#open?.stream;
    while (this.#queue.length > 0 && this.#open !== undefined && stream !== undefined && !this.#isBlocked) {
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
        for (const { length } of frame) this.#deps.peerStats.sentBytes += length;
        this.#isBlocked = !stream.write(...frame) || this.#isBlocked;
      }
    }
  }

  #clearQueue(): void {
    this.#queue = [];
    this.#queueBytes = 0;
  }

  /** Starts the attempts that are not in progress. Does nothing if the link is open or stopped. */
  #connect(): void {
    if (this.#open !== undefined || this.#isStopped) return;
    this.#retry?.cancel();
    if (this.#hint !== undefined && this.#byHint === undefined && this.#hintAttempts < LINK_LIMITS.hintAttemptsMax) {
      this.#hintAttempts += 1;
      this.#byHint = this.#begin(this.#hint);
    }
    if (this.#byUrl !== undefined) return;
    const urls = this.#deps.urls();
    const url = urls[this.#attempt % urls.length];
    // No URL to dial: the peer is not in our membership, and its latest handshake advertised none.
    if (url === undefined) return this.#reconnect();
    this.#route = { url };
    this.#byUrl = this.#begin(this.#route);
  }

  #begin(route: PeerRoute): Connection {
    const { identity, peer, lane, clock, peerStats } = this.#deps;
    const stream = this.#dial(route, {
      message: (bytes) => this.#receiveHello(connection, helloIn(bytes)),
      drained: () => {
        this.#isBlocked = false;
        this.#flush();
      },
      // Measure round trips only on the `control` connection, which carries heartbeats. On the connection that carries
      // log entries, pings wait behind them.
      ...(lane === 'control' && { roundTrip: (ms: number) => peerStats.roundTrips.add(ms) }),
      ended: (reason, isRefusal) => this.#onEnded(connection, reason, isRefusal),
    });
    const handshake = clock.setTimer(() => this.#onEnded(connection, 'handshake timed out'), LINK_LIMITS.handshakeMs);
    const connection: Connection = { route, stream, handshake };
    stream.write(helloFrame(identity, peer, lane, route.directoryId));
    return connection;
  }

  #dial(route: PeerRoute, handler: DialHandler): LinkStream {
    const { certificates, clock, grpcServer } = this.#deps;
    const options = { ...route, clock, keepaliveMs: LINK_LIMITS.keepaliveMs };
    if (grpcServer === 'grpc-js') return new GrpcJsPeerStream({ ...options, certificates }, handler);
    const tls = certificates?.dialOptions;
    return new OutgoingStream(
      { ...options, tls, path: EXCHANGE_PATH, receiveBytesMax: PEER_MESSAGE_BYTES_MAX },
      handler,
    );
  }

  /** Handles the peer's handshake reply, which is the only message that the peer sends on this stream. */
  #receiveHello(connection: Connection, hello: Hello | undefined): void {
    const { peer, logger, lane } = this.#deps;
    const { route, handshake } = connection;
    handshake.cancel();
    if (hello === undefined || !this.#isExpected(hello, route)) {
      const fields = { peer, lane, clusterId: hello?.clusterId, memberId: hello?.from };
      if (connection !== this.#byHint) logger.error('peer has an unexpected identity', fields);
      return this.#onEnded(connection, 'wrong identity');
    }
    const refusal = floorRefusal(memberName(peer), hello.level);
    if (refusal !== undefined) return this.#onEnded(connection, refusal, true);
    for (const other of [this.#byUrl, this.#byHint]) if (other !== connection) this.#discard(other);
    this.#retry?.cancel();
    this.#byUrl = undefined;
    this.#byHint = undefined;
    this.#open = connection;
    this.#route = route;
    this.#level = hello.level;
    this.#peerProcessId = hello.processId;
    if (route.ip !== undefined) this.#hintAttempts = 0;
    const hinted = route.ip !== undefined && { ip: route.ip };
    if (lane === 'control') logger.info('peer connected', { peer, featureLevel: hello.level, ...hinted });
  }

  #isExpected(hello: Hello, route: PeerRoute): boolean {
    const { identity, peer } = this.#deps;
    if (route.ip !== undefined && hello.directoryId !== route.directoryId) return false;
    if (installationRefusal(hello, identity) !== undefined) return false;
    return hello.clusterId === identity.clusterId && hello.from === peer;
  }

  #onEnded(connection: Connection, reason: string, isRefusal = false): void {
    const wasOpen = connection === this.#open;
    const wasHint = connection === this.#byHint;
    if (!wasOpen && !wasHint && connection !== this.#byUrl) return;
    this.#discard(connection);
    const { peer, lane, logger, broken } = this.#deps;
    const fields = { peer, lane, ...connection.route, reason };
    // Behind NAT or a proxy, hints are always wrong. The attempt by URL reports problems and schedules the retry.
    if (wasHint) return logger.debug('peer not reached at its address hint', fields);
    this.#problem = reason;
    if (wasOpen && lane === 'control') this.#deps.peerStats.disconnects += 1;
    if (wasOpen) logger.warn('peer stream broke', fields);
    else if (isRefusal && lane === 'control' && this.#refusals.isDue(reason)) logger.warn('peer not reached', fields);
    else logger.debug('peer not reached', fields);
    broken(reason);
    this.#reconnect();
  }

  #reconnect(): void {
    this.#attempt += 1;
    this.#retry = this.#deps.clock.setTimer(() => this.#connect(), LINK_LIMITS.reconnectMs);
  }

  /** Closes a connection without reporting it. */
  #discard(connection: Connection | undefined): void {
    if (connection === undefined) return;
    if (connection === this.#byUrl) this.#byUrl = undefined;
    if (connection === this.#byHint) this.#byHint = undefined;
    if (connection === this.#open) {
      this.#open = undefined;
      this.#isBlocked = false;
      this.#clearQueue();
    }
    connection.handshake.cancel();
    connection.stream.close();
  }
}
