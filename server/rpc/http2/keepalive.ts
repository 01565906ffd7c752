/** Pings a silent client, and reports a client that stays silent after the ping. */
import type { Clock, Timer } from '../../lib/clock.ts';

export interface KeepaliveMs {
  /** Silence before a ping is sent. */
  readonly interval: number;
  /** How long the connection may stay silent after the ping before it counts as dead. */
  readonly timeout: number;
}

export interface KeepaliveActions {
  ping(): void;
  expire(): void;
}

export class Keepalive {
  readonly #clock: Clock;
  readonly #ms: KeepaliveMs;
  readonly #actions: KeepaliveActions;
  #activeAt: number;
  #timer: Timer;
  #isStopped = false;

  constructor(clock: Clock, ms: KeepaliveMs, actions: KeepaliveActions) {
    this.#clock = clock;
    this.#ms = ms;
    this.#actions = actions;
    this.#activeAt = clock.now();
    this.#timer = clock.setTimer(() => this.#check(), ms.interval);
  }

  noteActivity(): void {
    this.#activeAt = this.#clock.now();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.cancel();
  }

  #check(): void {
    const activeAt = this.#activeAt;
    const silentMs = this.#clock.now() - activeAt;
    if (silentMs < this.#ms.interval) {
      this.#timer = this.#clock.setTimer(() => this.#check(), this.#ms.interval - silentMs);
      return;
    }
    this.#actions.ping();
    // Deferred because timers run before I/O: after a pause of this process, the reply may be waiting in the socket.
    this.#timer = this.#clock.setTimer(() => this.#clock.defer(() => this.#checkReply(activeAt)), this.#ms.timeout);
  }

  #checkReply(activeAtPing: number): void {
    if (this.#isStopped) return;
    if (this.#activeAt === activeAtPing) this.#actions.expire();
    else this.#check();
  }
}
