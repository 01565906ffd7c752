/**
 * One simulated watch stream between a client and a member. Messages arrive with latency, in order and exactly once,
 * until the stream breaks. Then messages in flight are lost, and either end may be notified late or never.
 */
import type { Random } from '../../../../server/lib/random.ts';
import { longTail } from '../../../../testing/virtual/draws.ts';
import type { SimProcess } from '../../../../testing/virtual/process.ts';
import { UNITS_PER_MS, type VirtualTime } from '../../../../testing/virtual/time.ts';
import type { SimWatchRequest, WatchConnection, WatchListener, SimWatchResponse } from './watch-deps.ts';

const LATENCY_MS = { from: 0.1, to: 2 } as const;

/** The member's end of a watch stream. Its methods must be called inside the member's process. */
export interface ServedWatch {
  request(ask: SimWatchRequest): void;
  /** Signals that the flow-control window has room again. */
  drained(): void;
  /** Signals that the client has disconnected. */
  gone(): void;
  /** Signals that the member is shutting down. */
  stopped(): void;
}

/** The operations through which a member writes to a watch stream. */
export interface Outlet {
  readonly hasRoom: boolean;
  /** Sends a response even if the window is full, so that a batch is never cut short. */
  send(told: SimWatchResponse): void;
  /** Ends the stream from the member's side. */
  end(why: string): void;
}

export interface SimWatchStreamDeps {
  readonly process: SimProcess;
  readonly time: VirtualTime;
  readonly random: Random;
  readonly window: number;
  /** Randomly decides whether the stream breaks at the current message. */
  isLost(): boolean;
  /** Called before the member sends a response. Returns false if the member crashed at that point. */
  beforeSend(told: SimWatchResponse): boolean;
  readonly over: (stream: SimWatchStream) => void;
}

export class SimWatchStream implements WatchConnection, Outlet {
  readonly #deps: SimWatchStreamDeps;
  readonly #listener: WatchListener;
  #served: ServedWatch | undefined;
  #isReading = true;
  /** The client has closed the stream or has been notified that it broke. */
  #isClosed = false;
  /** The connection is broken and accepts no more messages. */
  #isBroken = false;
  /** Arrival time of the latest message in each direction. Later messages never arrive before it. */
  readonly #arrivals = { up: 0, down: 0 };
  /** Responses that have arrived and that the client has not read yet. */
  readonly #waiting: SimWatchResponse[] = [];
  #unread = 0;
  /** The number of responses that the client has read since its last window update. */
  #taken = 0;

  constructor(listener: WatchListener, deps: SimWatchStreamDeps) {
    this.#listener = listener;
    this.#deps = deps;
  }

  /** Opens the stream. `serve` creates the member's end when the request arrives there. */
  open(serve: (outlet: Outlet) => ServedWatch): void {
    this.#up(() => {
      this.#served = serve(this);
    });
  }

  // Client side

  request(ask: SimWatchRequest): void {
    if (this.#isClosed || this.#isBroken) return;
    if (this.#deps.isLost()) this.#break();
    else this.#up(() => this.#served?.request(ask));
  }

  get isReading(): boolean {
    return this.#isReading;
  }
  set isReading(isReading: boolean) {
    this.#isReading = isReading;
    this.#read();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#leave();
  }

  // Member side

  get hasRoom(): boolean {
    return this.#unread < this.#deps.window;
  }

  send(told: SimWatchResponse): void {
    if (!this.#deps.beforeSend(told) || this.#isClosed || this.#isBroken) return;
    this.#unread += 1;
    if (this.#deps.isLost()) this.#break();
    else this.#down(() => this.#arrive(told));
  }

  end(why: string): void {
    this.#down(() => this.#notifyBroken(why));
    this.#deps.over(this);
  }

  stopped(): void {
    this.#served?.stopped();
  }

  /**
   * Handles the death of the member's process. In a third of the cases the client is not notified, as after a power
   * loss.
   */
  processEnded(): void {
    if (this.#deps.random.below(3) > 0) this.#down(() => this.#notifyBroken('its member is gone'));
    this.#isBroken = true;
  }

  // Network

  #break(): void {
    this.#isBroken = true;
    this.#leave();
    this.#down(() => this.#notifyBroken('the connection broke'));
  }

  #leave(): void {
    this.#up(() => this.#served?.gone());
    this.#deps.over(this);
  }

  #arrive(told: SimWatchResponse): void {
    this.#waiting.push(told);
    this.#read();
  }

  #read(): void {
    while (this.#isReading && !this.#isClosed) {
      const told = this.#waiting.shift();
      if (told === undefined) return;
      this.#consumed();
      this.#listener.onResponse(told);
    }
  }

  /** Counts a read response, and sends a window update once half of the window is consumed, as HTTP/2 does. */
  #consumed(): void {
    this.#taken += 1;
    if (this.#taken * 2 < this.#deps.window) return;
    const taken = this.#taken;
    this.#taken = 0;
    this.#up(() => {
      this.#unread -= taken;
      this.#served?.drained();
    });
  }

  #notifyBroken(why: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#listener.onBroken(why);
  }

  #up(arrive: () => void): void {
    this.#transmit('up', () => this.#deps.process.run(arrive));
  }

  #down(arrive: () => void): void {
    this.#transmit('down', arrive);
  }

  #transmit(way: 'up' | 'down', arrive: () => void): void {
    const { time, random } = this.#deps;
    const latency = Math.ceil(longTail(random, LATENCY_MS.from, LATENCY_MS.to) * UNITS_PER_MS);
    const at = Math.max(time.now + latency, this.#arrivals[way]);
    this.#arrivals[way] = at;
    time.at(at, arrive);
  }
}
