/**
 * The time that a member sends to its clients. It runs on the monotonic clock, catches up with any peer that is ahead,
 * and follows the wall clocks only where a majority of them agree. It writes nothing to the log or the disk (adr/0042).
 */
import type { Clock } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import type { Raft } from '../raft/raft.ts';
import type { NodeId } from '../raft/types.ts';
import type { NodeOptions } from './options.ts';
import { isConnected, type ClockRequest, type ClockResponse, type PeerMessage, type PeerTransport } from './ports.ts';

export interface QuorumClockDeps {
  readonly raft: Pick<Raft, 'id' | 'conf'>;
  readonly boot: number;
  readonly transport: Pick<PeerTransport, 'send' | 'levelOf'>;
  readonly clock: Pick<Clock, 'now' | 'wallTime'>;
  readonly logger: Logger;
  readonly options: Pick<NodeOptions, 'electionMs'>;
}

export interface ClockReading {
  /** Whole milliseconds since the Unix epoch, or 0 while a member that has just started does not know the time. */
  readonly timeMs: number;
  /** How far `timeMs` is ahead of a majority of the wall clocks, after these were set back. */
  readonly leadMs: number;
}

/** A wall clock showed `wallMs` between two readings of this member's monotonic clock. */
interface Sample {
  readonly wallMs: number;
  readonly sentAt: number;
  readonly receivedAt: number;
}

/** A majority of the wall clocks has reached `floor`, and a majority has not passed `ceiling`. */
interface Bounds {
  readonly floor: number;
  readonly ceiling: number;
}

const POLL_MS = 2_000;
const START_POLL_MS = 50;
const SAMPLE_AGE_MS_MAX = 3 * POLL_MS;
/** Wall clocks that are this close agree on the time at which a cluster starts. */
const AGREEMENT_MS = 1_000;
/** How long a starting majority whose clocks disagree waits for another member. */
const START_WAIT_MS = 30_000;
/** The rate of the time while it is ahead of the wall clocks. */
const SLEW_RATE = 0.9;
/** A larger lead would take weeks or years to slew away, so the time steps back. */
const LEAD_MS_MAX = 86_400_000;
/** After a longer gap between updates, the monotonic clock may have jumped, so the member learns the time again. */
const GAP_MS_MAX = 60_000;
const UNBOUNDED: Bounds = { floor: -Infinity, ceiling: Infinity };

export class QuorumClock {
  readonly #deps: QuorumClockDeps;
  readonly #samples = new Map<NodeId, Sample>();
  /** The time at the monotonic time `#updatedAt`, or undefined until it is known. */
  #time: number | undefined;
  #updatedAt = 0;
  #polledAt = -Infinity;
  #disagreesSince: number | undefined;

  constructor(deps: QuorumClockDeps) {
    this.#deps = deps;
  }

  read(): ClockReading {
    const { ceiling } = this.#update();
    const time = this.#time ?? 0;
    return { timeMs: whole(time), leadMs: whole(time - ceiling) };
  }

  tick(now: number): void {
    if (now - this.#polledAt < POLL_MS) return;
    this.#polledAt = now;
    for (const [id, { receivedAt }] of this.#samples)
      if (now - receivedAt > SAMPLE_AGE_MS_MAX) this.#samples.delete(id);
    this.#update();
    for (const id of this.#peers()) this.#request(id);
  }

  /** Must see every peer message first. Returns true if the message was meant for this clock. */
  receive(from: NodeId, message: PeerMessage): message is ClockRequest | ClockResponse {
    if (message.kind === 'clockRequest') this.#respond(from, message);
    else if (message.kind === 'clockResponse') this.#record(from, message);
    else {
      // This request precedes Raft's response, so a restarted member knows the time before it serves its first client.
      if (this.#time === undefined && this.#isDue(from)) this.#request(from);
      return false;
    }
    return true;
  }

  /** Whether to request a peer's clock again at startup. The peer may have learned the time since its last response. */
  #isDue(peer: NodeId): boolean {
    return this.#deps.clock.now() - (this.#samples.get(peer)?.receivedAt ?? -Infinity) >= START_POLL_MS;
  }

  #request(to: NodeId): void {
    const { transport, boot, clock } = this.#deps;
    if (!isConnected(transport, to)) return;
    transport.send(to, { kind: 'clockRequest', boot, sentAt: clock.now() });
  }

  #respond(to: NodeId, { boot, sentAt }: ClockRequest): void {
    const { transport, clock } = this.#deps;
    this.#update();
    const times = { wallMs: whole(clock.wallTime()), timeMs: whole(this.#time ?? 0) };
    transport.send(to, { kind: 'clockResponse', boot, sentAt, ...times });
  }

  #record(from: NodeId, { boot, sentAt, wallMs, timeMs }: ClockResponse): void {
    const receivedAt = this.#deps.clock.now();
    const isRecent = boot === this.#deps.boot && receivedAt - sentAt <= 2 * this.#deps.options.electionMs;
    if (!isRecent || sentAt <= (this.#samples.get(from)?.sentAt ?? -Infinity)) return;
    this.#samples.set(from, { wallMs, sentAt, receivedAt });
    this.#update();
    if (timeMs > (this.#time ?? 0)) this.#time = timeMs;
  }

  #update(): Bounds {
    const now = this.#deps.clock.now();
    if (now - this.#updatedAt > GAP_MS_MAX && this.#peers().length > 0) {
      this.#time = undefined;
      this.#disagreesSince = undefined;
      this.#samples.clear();
    }
    const bounds = this.#bounds(now);
    this.#time =
      this.#time === undefined
        ? this.#startTime(bounds, now)
        : this.#advance(this.#time, now - this.#updatedAt, bounds);
    this.#updatedAt = now;
    return bounds;
  }

  #advance(time: number, elapsedMs: number, { floor, ceiling }: Bounds): number {
    const slewed = time + elapsedMs * SLEW_RATE;
    if (slewed - ceiling <= LEAD_MS_MAX) return Math.max(floor, slewed, Math.min(time + elapsedMs, ceiling));
    this.#deps.logger.warn('the wall clocks were set back by more than a day: delayed jobs will run late', {
      stepMs: whole(slewed - ceiling),
    });
    return ceiling;
  }

  #startTime({ floor, ceiling }: Bounds, now: number): number | undefined {
    if (ceiling - floor <= AGREEMENT_MS) return floor;
    this.#disagreesSince = floor === -Infinity ? undefined : (this.#disagreesSince ?? now);
    if (now - (this.#disagreesSince ?? now) < START_WAIT_MS) return undefined;
    this.#deps.logger.warn("the members' wall clocks disagree: rate limits and job delays follow the later clock", {
      apartMs: whole(ceiling - floor),
    });
    // If one of the clocks is correct, the later one is not behind any time that the cluster sent before its restart.
    return ceiling;
  }

  /** A learner counts its own clock too, so that an outdated list of one voter cannot make that voter a majority. */
  #bounds(now: number): Bounds {
    const { raft, clock } = this.#deps;
    if (raft.conf.voters.length === 0) return UNBOUNDED;
    const own = clock.wallTime();
    const [earliest, latest] = [[own], [own]];
    for (const id of this.#peers()) {
      const sample = this.#samples.get(id);
      earliest.push(sample === undefined ? -Infinity : sample.wallMs + now - sample.receivedAt);
      // Peers round down to whole milliseconds.
      latest.push(sample === undefined ? Infinity : sample.wallMs + 1 + now - sample.sentAt);
    }
    const half = Math.floor(earliest.length / 2);
    return {
      floor: earliest.sort((a, b) => b - a)[half] ?? -Infinity,
      ceiling: latest.sort((a, b) => a - b)[half] ?? Infinity,
    };
  }

  #peers(): readonly NodeId[] {
    const { id, conf } = this.#deps.raft;
    return conf.voters.filter((voter) => voter !== id);
  }
}

function whole(ms: number): number {
  return Math.max(0, Math.floor(ms));
}
