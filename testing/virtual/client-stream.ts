/**
 * One simulated stream between an SDK client and a member. Frames arrive with latency, in order and exactly once, until
 * the stream breaks. Then frames in flight are lost, and either end may be notified late or never. A member that is
 * down refuses the stream; an unreachable member never responds.
 */
import type { CallStatus, Metadata, Stream, StreamHandler } from '../../client/transport/transport.ts';
import { type ClientPresence, isClientCall } from '../../server/lib/client-presence.ts';
import type { Random } from '../../server/lib/random.ts';
import { between, longTail } from './draws.ts';
import type { SimProcess } from './process.ts';
import { UNITS_PER_MS, type VirtualTime } from './time.ts';

const LATENCY_MS = { from: 0.1, to: 2 } as const;
/** How long a member takes to detect a client that vanished without closing the stream. */
const KEEPALIVE_MS = { from: 1000, to: 20_000 } as const;

/** The longest time that gRPC's keepalive pings take to detect a dead connection. */
const PING_MS = 13_000;

const NOT_THERE: CallStatus = { name: 'UNAVAILABLE', text: 'connection refused', wasSent: false };
const BROKEN: CallStatus = { name: 'UNAVAILABLE', text: 'the connection broke', wasSent: true };
const CANCELLED: CallStatus = { name: 'CANCELLED', text: 'from here', wasSent: true };

/** The member's end of a stream. Its methods must be called inside the member's process. */
export interface ServedStream {
  receive(frame: Buffer): void;
  /** Signals that the flow-control window has room again. */
  drained(): void;
  /** Signals the end of the stream. `isDisconnect` means a FIN or RST, as opposed to a cancellation or a timeout. */
  gone(isDisconnect?: boolean): void;
}

/** The operations through which a member writes to and controls a stream. */
export interface StreamOutlet {
  /**
   * Always accepts the frame. Returns false if the member should wait for `ServedStream.drained` before writing more.
   */
  write(frame: Buffer): boolean;
  pause(): void;
  resume(): void;
  /** Ends the stream with this status. */
  end(status: CallStatus): void;
}

/** A member that accepts client streams. */
export interface StreamMember {
  readonly process: SimProcess;
  readonly clients?: ClientPresence | undefined;
  open(method: string, metadata: Metadata, outlet: StreamOutlet): ServedStream;
  /** Called before the member sends a frame. Returns false if the member crashed at that point. */
  beforeSend(): boolean;
}

export interface ClientStreamDeps {
  readonly client: SimProcess;
  readonly time: VirtualTime;
  readonly random: Random;
  /** Flow-control window: the number of unread frames at which the member must stop writing. */
  readonly window: number;
  /** Returns the member at the stream's address, or undefined if it is not running. */
  readonly member: () => StreamMember | undefined;
  /** Whether the address is unreachable. Opening a stream then hangs without an error. */
  readonly isCutOff: () => boolean;
  /** Whether the client's transport detects a dead connection by itself. An idle watch has no other timeout. */
  readonly hasPings: boolean;
  /** Decides whether the stream breaks at the current frame, which is `reply` if the member sends it. */
  readonly isLost: (reply?: Buffer) => boolean;
  /** Whether the client always learns at once that a frame was lost. Default: only in two of three cases. */
  readonly isLossNoticed?: boolean;
  readonly delayMs: () => number;
  readonly over: (stream: ClientStream) => void;
  /** Adds a line to the trace text. */
  readonly note: (what: string) => void;
}

export class ClientStream implements Stream {
  readonly #deps: ClientStreamDeps;
  readonly #handler: StreamHandler;
  #member: StreamMember | undefined;
  #served: ServedStream | undefined;
  #untrack: (() => void) | undefined;
  /** The client has canceled the stream or has been notified of its end. */
  #isClosed = false;
  /** The connection is broken and delivers no more frames. */
  #isBroken = false;
  #hasLostMessage = false;
  /** A close is on its way to the member, and a later cancellation cannot overtake it. */
  #isDisconnecting = false;
  /** Arrival time of the latest frame in each direction. Later frames never arrive before it. */
  readonly #arrivals = { up: 0, down: 0 };
  #isMemberPaused = false;
  /** Write callbacks of the client that wait until the member resumes reading. */
  #waiting: (() => void)[] = [];
  #isReading = true;
  #unread: Buffer[] = [];
  #inFlight = 0;
  #isBlocked = false;
  /** The member has ended the stream with this OK status, and the client has frames left to read. */
  #ending: CallStatus | undefined;

  constructor(method: string, metadata: Metadata, handler: StreamHandler, deps: ClientStreamDeps) {
    this.#handler = handler;
    this.#deps = deps;
    this.#transmit('up', () => this.#open(method, metadata));
  }

  get member(): StreamMember | undefined {
    return this.#member;
  }

  get isIntact(): boolean {
    return !this.#isBroken && !this.#isClosed;
  }

  // Client side

  send(bytes: Uint8Array, done?: () => void): void {
    if (this.#isClosed) return;
    // A stream can break on a request, as here, or on a response, in #write.
    if (this.#deps.isLost()) this.break();
    this.#transmit('up', () => {
      if (this.#isMemberPaused && !this.#isBroken && done !== undefined) this.#waiting.push(done);
      // A write to a broken connection appears to succeed.
      else if (done !== undefined) this.#deps.client.run(done);
      if (!this.#isBroken) this.#member?.process.run(() => this.#served?.receive(Buffer.from(bytes)));
    });
  }

  pause(): void {
    this.#isReading = false;
  }

  resume(): void {
    this.#isReading = true;
    this.#read();
  }

  cancel(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#deps.note('is canceled by its client');
    this.#deps.client.defer(() => this.#handler.onEnd(CANCELLED));
    this.#notifyMember(0);
  }

  /** Handles the death of the client's process. The member notices at once, or only after a keepalive timeout. */
  clientEnded(): void {
    this.#isClosed = true;
    this.#notifyMember(this.#deps.random.below(2) === 0 ? 0 : this.#keepaliveMs());
  }

  // Member side

  #write(frame: Buffer): boolean {
    const { isLost, window } = this.#deps;
    const isGone = this.#member === undefined || !this.#member.beforeSend();
    if (isGone || this.#isBroken || this.#isClosed) return true;
    if (isLost(frame)) {
      this.break(this.#deps.isLossNoticed);
      return true;
    }
    this.#inFlight += 1;
    this.#transmit('down', () => {
      this.#hasLostMessage ||= this.#isBroken;
      if (this.#isBroken) return;
      this.#deps.client.run(() => {
        this.#unread.push(frame);
        this.#read();
      });
    });
    this.#isBlocked = this.#inFlight >= window;
    return !this.#isBlocked;
  }

  #end(status: CallStatus): void {
    this.#untrack?.();
    if (this.#isBroken || this.#member?.process.isEnded === true) return;
    // A break that has lost a message also loses the status behind it.
    this.#transmit('down', () => this.#notifyClient(this.#hasLostMessage ? BROKEN : status));
    this.#deps.over(this);
  }

  #resumeMember(): void {
    this.#isMemberPaused = false;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const done of waiting) this.#deps.client.defer(done);
  }

  /** Handles the death of the member's process. The client may or may not be notified. */
  processEnded(): void {
    this.#break();
  }

  // Network

  /** Breaks the connection. Each end learns of it independently, possibly late. */
  break(isNoticed = false): void {
    if (this.#isBroken) return;
    this.#break(isNoticed);
    this.#notifyMember(this.#deps.random.below(3) > 0 ? 0 : this.#keepaliveMs());
  }

  /** Breaks the connection without a notice to either end, as a partition does. Both ends detect it by keepalive pings. */
  breakSilently(): void {
    if (this.#isBroken) return;
    this.#isBroken = true;
    this.#deps.over(this);
    this.#pingLater();
    this.#notifyMember(this.#keepaliveMs());
  }

  /**
   * Closes the member's side of an intact connection, as a proxy or the kernel of a killed client does. The member
   * receives the close after `afterMs`. The client detects it only by a ping or through `notifyIfBroken`.
   */
  disconnect(afterMs = 0): void {
    if (!this.isIntact) return;
    this.#isBroken = true;
    this.#deps.note('is closed toward its member');
    this.#isDisconnecting = true;
    this.#pingLater();
    this.#notifyMember(afterMs, true);
  }

  /** Ends the stream for the client if the connection is broken, as a keepalive ping would later. */
  notifyIfBroken(): void {
    if (this.#isBroken) this.#transmit('down', () => this.#notifyClient(BROKEN));
  }

  #break(isNoticed = false): void {
    if (this.#isBroken) return;
    this.#isBroken = true;
    this.#deps.note('breaks');
    this.#deps.over(this);
    // In a third of the cases the client is not notified and must rely on its own timeout.
    if (isNoticed || this.#deps.random.below(3) > 0) this.#transmit('down', () => this.#notifyClient(BROKEN));
    else this.#pingLater();
  }

  #pingLater(): void {
    if (this.#deps.hasPings) this.#deps.time.after(PING_MS, () => this.#notifyClient(BROKEN));
  }

  #open(method: string, metadata: Metadata): void {
    if (this.#isClosed) return;
    if (this.#deps.isCutOff()) {
      this.#isBroken = true;
      this.#deps.over(this);
      this.#pingLater();
      return;
    }
    const member = this.#deps.member();
    this.#deps.note(member === undefined ? 'is refused' : 'is open');
    if (member === undefined) {
      this.#isBroken = true;
      this.#transmit('down', () => this.#notifyClient(NOT_THERE));
      this.#deps.over(this);
      return;
    }
    this.#member = member;
    member.process.run(() => {
      if (isClientCall(method)) this.#track(member);
      this.#served = member.open(method, metadata, {
        write: (frame) => this.#write(frame),
        pause: () => {
          this.#isMemberPaused = true;
        },
        resume: () => this.#resumeMember(),
        end: (status) => this.#end(status),
      });
    });
  }

  /** A reachable client responds to pings at once. Real frames would draw latencies, and so change the run of a seed. */
  #track({ clients }: StreamMember): void {
    const { client, isCutOff } = this.#deps;
    let responses = 0;
    this.#untrack = clients?.add({
      received: () => (responses += Number(this.isIntact && client.isRunning && !isCutOff())),
    });
  }

  #read(): void {
    while (this.#isReading && !this.#isClosed) {
      const frame = this.#unread.shift();
      if (frame === undefined) break;
      this.#inFlight -= 1;
      this.#handler.onMessage(frame);
    }
    if (this.#ending !== undefined && this.#unread.length === 0) this.#notifyClient(this.#ending);
    if (!this.#isBlocked || this.#inFlight > 0) return;
    this.#isBlocked = false;
    this.#transmit('up', () => {
      if (!this.#isBroken) this.#member?.process.run(() => this.#served?.drained());
    });
  }

  #notifyMember(afterMs: number, isDisconnect = false): void {
    if (this.#isDisconnecting && !isDisconnect) return;
    this.#deps.time.after(afterMs, () => {
      this.#transmit('up', () => {
        this.#member?.process.run(() => {
          this.#untrack?.();
          this.#served?.gone(isDisconnect);
        });
        this.#deps.over(this);
      });
    });
  }

  #notifyClient(status: CallStatus): void {
    this.#deps.client.run(() => {
      if (this.#isClosed) return;
      if (status.name === 'OK' && this.#unread.length > 0) {
        this.#ending = status;
        return;
      }
      this.#isClosed = true;
      this.#deps.note(`ends: ${status.name} ${status.text}`);
      this.#handler.onEnd(status);
    });
  }

  #keepaliveMs(): number {
    return between(this.#deps.random, KEEPALIVE_MS.from, KEEPALIVE_MS.to);
  }

  #transmit(way: 'up' | 'down', arrive: () => void): void {
    const { time, random, delayMs } = this.#deps;
    const ms = longTail(random, LATENCY_MS.from, LATENCY_MS.to) + delayMs();
    const at = Math.max(time.now + Math.ceil(ms * UNITS_PER_MS), this.#arrivals[way]);
    this.#arrivals[way] = at;
    time.at(at, arrive);
  }
}
