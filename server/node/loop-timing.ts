/** Decides when RaftNode's processing loop runs: on each Raft tick, and on demand between ticks. */
import type { Clock, Timer } from '../lib/clock.ts';
import { soon } from '../lib/soon.ts';
import { LIMITS } from './limits.ts';
import type { SaveQueue } from './persist/save-queue.ts';
import type { PeerMessage } from './ports.ts';

export interface Ticked {
  /** Called with the number of elapsed ticks, and with how late their timer fired. It may call `Ticker.stop`. */
  due(ticks: number, now: number, lateMs: number): void;
  /** Returns in how many ticks the node next needs one, unless it gets input. 0 means that the node is busy. */
  idleTicks(now: number): number;
}

/**
 * Generates Raft ticks from a timer that may fire late, by computing how many ticks are due each time. After a long
 * pause it replays only a few, so that the node processes queued messages before its election timer expires.
 *
 * An idle node sleeps: it gets the ticks that would have no effect together with the next tick that may have one.
 */
export class Ticker {
  readonly #clock: Clock;
  readonly #tickMs: number;
  readonly #node: Ticked;
  #timer: Timer | undefined;
  #lastTickAt = 0;
  #timerDueAt = 0;
  #ticksSinceInput = 0;
  /** The ticks that pass before the one for which the timer is set. */
  #sleptTicks = 0;

  constructor(clock: Clock, tickMs: number, node: Ticked) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#node = node;
  }

  start(): void {
    this.#lastTickAt = this.#clock.now();
    this.#arm(1);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#sleptTicks = 0;
  }

  /** Delivers the ticks that the node has slept through, and ends the sleep. Call it before the node gets input. */
  wake(): void {
    this.#ticksSinceInput = 0;
    if (this.#sleptTicks > 0) this.#fireEarly();
  }

  /** Like `wake`, but the periodic messages of an idle cluster do not end the sleep. */
  beforeMessage(message: PeerMessage): void {
    const type = message.kind === 'raft' ? message.message.type : message.kind;
    if (type === 'heartbeatResponse' || type === 'heapReport' || type === 'clientReport') return;
    if (type !== 'heartbeat') this.wake();
    // A heartbeat resets the election timer, so the ticks before the heartbeat must not be delivered after it.
    else if (this.#sleptTicks > 0 && this.#clock.now() - this.#lastTickAt >= this.#tickMs) this.#fireEarly();
  }

  #fireEarly(): void {
    this.#timer?.cancel();
    this.#fire();
  }

  #arm(ticks: number): void {
    this.#sleptTicks = ticks - 1;
    this.#timerDueAt = this.#clock.now() + ticks * this.#tickMs;
    this.#timer = this.#clock.setTimer(() => {
      this.#ticksSinceInput += ticks;
      this.#fire();
    }, ticks * this.#tickMs);
  }

  #fire(): void {
    const now = this.#clock.now();
    const due = Math.floor((now - this.#lastTickAt) / this.#tickMs);
    const dueMax = this.#sleptTicks + LIMITS.catchUpTicksMax;
    this.#sleptTicks = 0;
    if (due > dueMax) this.#lastTickAt = now;
    else this.#lastTickAt += due * this.#tickMs;
    this.#node.due(Math.min(due, dueMax), now, Math.max(0, now - this.#timerDueAt));
    if (this.#timer === undefined) return;
    this.#arm(this.#ticksSinceInput < LIMITS.ticksBeforeSleep ? 1 : Math.max(1, this.#node.idleTicks(now)));
  }
}

/** Schedules the iterations of RaftNode's loop. All `schedule` calls before an iteration runs share that iteration. */
export class Scheduler {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #saveQueue: Pick<SaveQueue, 'isSyncing'>;
  readonly #iterate: () => void;
  #isDue = false;

  constructor(clock: Pick<Clock, 'defer'>, saveQueue: Pick<SaveQueue, 'isSyncing'>, iterate: () => void) {
    this.#clock = clock;
    this.#saveQueue = saveQueue;
    this.#iterate = iterate;
  }

  /**
   * Schedules an iteration of the node's loop after the I/O that is already queued, so that it can batch more input.
   * `isFramed` marks input that a peer or a client session has already batched. The iteration then runs at once, unless
   * a disk sync is in progress, which it would have to wait for anyway.
   */
  schedule(isFramed = false): void {
    if (this.#isDue) return;
    this.#isDue = true;
    const run = (): void => {
      this.#isDue = false;
      this.#iterate();
    };
    if (isFramed && !this.#saveQueue.isSyncing) soon(run);
    else this.#clock.defer(run);
  }
}
