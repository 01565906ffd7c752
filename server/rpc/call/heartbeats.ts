/**
 * Sends heartbeats on the streams whose clients request them (proto/quorate/v1/heartbeat.proto). They are gRPC messages
 * on each stream, because a proxy answers HTTP/2 pings itself and may send each stream to another member.
 */
import { HeartbeatFrame, ServingState } from '../../../proto/gen/quorate/v1/heartbeat.ts';
import { HEARTBEAT_MS } from '../../../common/heartbeats.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import { CRC32, crcOver } from '../../lib/crc.ts';
import type { Member } from '../../member/member.ts';
import { encodeMessage } from '../framing/codec.ts';
import type { MessageStream, ServeStream, StreamReader } from './message-stream.ts';

/** The interval grows with the number of streams, so that a member sends at most this many periodic heartbeats. */
export const HEARTBEATS_PER_SECOND_MAX = 1_000;
/**
 * How long a stream with `hasleader` waits for a leader before its service rejects it. The wait lets the client continue
 * as soon as an election ends, without reconnecting repeatedly.
 */
const LEADER_WAIT_MS = 3_000;

const WIRE_STATES = {
  serving: ServingState.SERVING,
  leaderless: ServingState.LEADERLESS,
  lagging: ServingState.LAGGING,
} as const;

export interface HeartbeatsDeps {
  readonly member: Pick<Member, 'servingState' | 'onServingChange' | 'expectsLeader'>;
  readonly memberId: bigint;
  readonly clock: Clock;
}

interface Subscriber {
  readonly stream: MessageStream;
  /** The interval that the last heartbeat announced, in ticks of HEARTBEAT_MS. */
  intervalTicks: number;
  /** Selects the tick within each interval. The streams of a connection share it, and so share one socket write. */
  readonly phase: number;
  /** True if the stream has been sent nothing since its last request. */
  awaitsResponse: boolean;
  /** The total size of the complete request messages. */
  receivedBytes: number;
  /** True while the client does not read. Heartbeats are skipped, so that they cannot pile up. */
  isFull: boolean;
  /** True until the stream has been sent the current state. */
  isOutdated: boolean;
  /** True if the stream's heartbeats report the shutdown. */
  isLeaving: boolean;
}

export class Heartbeats {
  readonly #deps: HeartbeatsDeps;
  readonly #subscribers = new Set<Subscriber>();
  /** The functions that start the streams that wait for a leader. */
  readonly #waiting = new Set<() => void>();
  #timer: Timer | undefined;
  #tick = 0;
  #isStopping = false;
  #isStopped = false;

  constructor(deps: HeartbeatsDeps) {
    const { member, clock } = deps;
    this.#deps = deps;
    member.onServingChange(() => {
      for (const subscriber of this.#subscribers) subscriber.isOutdated = true;
      this.#send(this.#subscribers);
      // A service must not start inside the node's loop, which reports this change.
      if (this.#waiting.size > 0) clock.defer(() => this.#startWaiting());
    });
  }

  /** Serves `stream` with `serve`, and adds heartbeats if its client requests them. `stream` must be a plain object. */
  serve(stream: MessageStream, serve: ServeStream): StreamReader {
    if (stream.credentials.wantsHeartbeats !== true || this.#isStopped) return serve(stream);
    const address = Buffer.from(stream.credentials.address());
    const subscriber: Subscriber = {
      stream,
      intervalTicks: 1,
      phase: crcOver(CRC32, 0, address, 0, address.length) >>> 0,
      awaitsResponse: false,
      receivedBytes: 0,
      isFull: false,
      isOutdated: true,
      isLeaving: this.#isStopping,
    };
    this.#subscribers.add(subscriber);
    if (this.#timer === undefined) this.#scheduleTick();
    const observed: MessageStream = {
      ...stream,
      write: (message) => {
        subscriber.awaitsResponse = false;
        const hasRoom = stream.write(message);
        subscriber.isFull = !hasRoom;
        return hasRoom;
      },
      end: (failure) => {
        this.#subscribers.delete(subscriber);
        stream.end(failure);
      },
    };
    const mustWait = stream.requiresLeader && !this.#deps.member.expectsLeader;
    const reader = mustWait ? this.#afterElection(observed, serve) : serve(observed);
    // A stream that the service has rejected gets no heartbeat, so that the client does not switch to it.
    if (this.#subscribers.has(subscriber)) this.#send([subscriber]);
    return {
      message(bytes) {
        subscriber.awaitsResponse = true;
        subscriber.receivedBytes += bytes.length;
        reader.message(bytes);
      },
      halfClosed: () => {
        this.#subscribers.delete(subscriber);
        reader.halfClosed();
      },
      drained: () => {
        subscriber.isFull = false;
        if (subscriber.isOutdated && this.#subscribers.has(subscriber)) this.#send([subscriber]);
        reader.drained();
      },
      closed: (failure) => {
        this.#subscribers.delete(subscriber);
        reader.closed(failure);
      },
    };
  }

  get streamCount(): number {
    return this.#subscribers.size;
  }

  /** Reports the shutdown on all later streams, and on open ones until `count` of them report it. */
  announceStop(count: number): void {
    this.#isStopping = true;
    const staying = [...this.#subscribers].filter(({ isLeaving }) => !isLeaving);
    const room = Math.max(0, count - (this.#subscribers.size - staying.length));
    // The streams of a connection leave together, so that they share one dial.
    const next = staying.sort((a, b) => a.phase - b.phase).slice(0, room);
    for (const subscriber of next) subscriber.isLeaving = subscriber.isOutdated = true;
    this.#send(next);
  }

  /** Stops the heartbeats at shutdown, and passes the waiting streams to their services, which end them. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#startWaiting();
  }

  /** Pauses `stream`, and serves it when the member has a leader or LEADER_WAIT_MS have passed. */
  #afterElection(stream: MessageStream, serve: ServeStream): StreamReader {
    let reader: StreamReader | undefined;
    const stopWaiting = (): void => {
      timer.cancel();
      this.#waiting.delete(start);
    };
    const start = (): StreamReader => {
      stopWaiting();
      if (reader !== undefined) return reader;
      reader = serve(stream);
      stream.resume();
      return reader;
    };
    const timer = this.#deps.clock.setTimer(start, LEADER_WAIT_MS);
    this.#waiting.add(start);
    stream.pause();
    return {
      message: (bytes) => (reader ?? start()).message(bytes),
      halfClosed: () => (reader ?? start()).halfClosed(),
      drained: () => reader?.drained(),
      closed(failure) {
        stopWaiting();
        reader?.closed(failure);
      },
    };
  }

  #startWaiting(): void {
    if (this.#isStopped || this.#deps.member.expectsLeader) for (const start of this.#waiting) start();
  }

  #scheduleTick(): void {
    this.#timer = this.#deps.clock.setTimer(() => {
      this.#timer = undefined;
      if (this.#subscribers.size === 0) return;
      this.#scheduleTick();
      // A short election does not change the serving state.
      this.#startWaiting();
      this.#tick += 1;
      const isDue = ({ awaitsResponse, phase, intervalTicks }: Subscriber): boolean =>
        awaitsResponse || (this.#tick + phase) % intervalTicks === 0;
      this.#send([...this.#subscribers].filter(isDue));
    }, HEARTBEAT_MS);
  }

  #send(subscribers: Iterable<Subscriber>): void {
    const { member, memberId } = this.#deps;
    const ticks = Math.ceil((this.#subscribers.size * 1_000) / HEARTBEATS_PER_SECOND_MAX / HEARTBEAT_MS);
    const intervalMs = ticks * HEARTBEAT_MS;
    for (const subscriber of subscribers) {
      if (subscriber.isFull) continue;
      const receivedBytes = BigInt(subscriber.receivedBytes + (subscriber.stream.partialBytes?.() ?? 0));
      const isStopping = subscriber.isLeaving && member.servingState === 'serving';
      const state = isStopping ? ServingState.STOPPING : WIRE_STATES[member.servingState];
      const frame = encodeMessage(HeartbeatFrame, { heartbeat: { memberId, state, intervalMs, receivedBytes } });
      subscriber.intervalTicks = ticks;
      subscriber.awaitsResponse = false;
      subscriber.isOutdated = false;
      subscriber.isFull = !subscriber.stream.write(frame);
    }
  }
}
