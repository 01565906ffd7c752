/** A proxy between one SDK process and the members. It recognizes the steps of a lock in session frames, and injects faults. */
import { ClientFrame, type Reply, type Request, ServerFrame } from '../../../../proto/gen/quorate/v1/session.ts';
import type { Connection, Stream, StreamHandler, Transport } from '../../../../client/transport/transport.ts';
import type { ClientStream } from '../../../../testing/virtual/client-stream.ts';
import type { Scenario, Step } from '../plan/draw-lock-drill.ts';
import type { SdkProcess } from '../world/workload-deps.ts';

/** No simulated member has this address. */
export const NOWHERE = 'nowhere:1';

export class Tap implements Transport {
  readonly isSingleCluster = true;
  /** The acquire requests that a delivered frame has reported as gone, although the client had not released them. */
  readonly reportedLost = new Set<string>();
  /** If set, all new streams go to this address. */
  route: string | undefined;
  dropsRenewalReplies = false;
  notices: Scenario['notices'] = 'delivered';
  onStep: (step: Step) => void = () => undefined;
  readonly #process: SdkProcess;
  /** The open streams, by the function that breaks each. */
  readonly #breaks = new Map<() => void, ClientStream>();
  readonly #disturbedEvents = new Set<number>();
  /** How often the client has sent the release of each acquire request. */
  readonly #releases = new Map<string, number>();
  #held: (() => void)[] | undefined;

  constructor(process: SdkProcess) {
    this.#process = process;
  }

  /** Delays the session frames in both directions, including the frame that is being reported to `onStep`. */
  hold(ms: number): void {
    const held: (() => void)[] = [];
    this.#held = held;
    this.#process.clock.setTimer(() => {
      for (const forward of held) forward();
      this.#held = undefined;
    }, ms);
  }

  /** Breaks all streams, and discards their frames in transit. */
  breakStreams(): void {
    for (const breakStream of [...this.#breaks.keys()]) breakStream();
  }

  /** Closes all streams on the members' side only. Returns a function that reports the close to the client. */
  disconnect(): () => void {
    const streams = [...this.#breaks.values()];
    for (const stream of streams) stream.disconnect();
    return () => {
      for (const stream of streams) stream.notifyIfBroken();
    };
  }

  connect(address: string): Connection {
    const backends: Connection[] = [];
    return {
      unary: () => {
        throw new Error('the tap does not support unary calls');
      },
      stream: (method, metadata, handler) => {
        const backend = this.#process.transport.connect(this.route ?? address);
        backends.push(backend);
        return this.#stream(method.endsWith('/Exchange'), handler, (own) => backend.stream(method, metadata, own));
      },
      close: () => {
        for (const backend of backends) backend.close();
      },
    };
  }

  #stream(isSession: boolean, handler: StreamHandler, open: (handler: StreamHandler) => Stream): Stream {
    const requests = new Map<bigint, Request>();
    let isBroken = false;
    const breakStream = (): void => {
      isBroken = true;
      stream.cancel();
    };
    const forward = (action: () => void): void => {
      const ifIntact = (): void => {
        if (!isBroken && this.#breaks.has(breakStream)) action();
      };
      if (this.#held === undefined) ifIntact();
      else this.#held.push(ifIntact);
    };
    const stream = open({
      onMessage: (bytes) => {
        if (!isSession) return this.dropsRenewalReplies ? undefined : handler.onMessage(bytes);
        const decoded = ServerFrame.decode(bytes);
        const replies = decoded.frame?.$case === 'replies' ? decoded.frame.value.replies : [];
        for (const reply of replies) this.#arriving(reply, breakStream);
        forward(() => {
          handler.onMessage(replies.length === 0 ? bytes : Buffer.from(ServerFrame.encode(decoded).finish()));
          for (const reply of replies) this.#delivered(reply, requests.get(reply.number)?.request);
        });
      },
      onEnd: (status) => {
        this.#breaks.delete(breakStream);
        handler.onEnd(isBroken ? { name: 'UNAVAILABLE', text: 'connection reset', wasSent: true } : status);
      },
    });
    this.#breaks.set(breakStream, stream as ClientStream);
    if (!isSession) return stream;
    return {
      send: (bytes, done) => {
        const decoded = ClientFrame.decode(bytes);
        for (const request of decoded.frame?.$case === 'requests' ? decoded.frame.value.requests : []) {
          requests.set(request.number, request);
          this.#sending(request);
        }
        forward(() => stream.send(Buffer.from(ClientFrame.encode(decoded).finish()), done));
      },
      pause: () => stream.pause(),
      resume: () => stream.resume(),
      cancel: () => stream.cancel(),
    };
  }

  #sending({ request }: Request): void {
    if (request?.$case === 'leaseGrant') this.onStep('lease request');
    if (request?.$case === 'grantRelease') {
      this.#releases.set(request.value.attempt, (this.#releases.get(request.value.attempt) ?? 0) + 1);
      this.onStep('release request');
    }
    if (request?.$case !== 'grantAcquire' && request?.$case !== 'grantAwait') return;
    if (this.notices === 'unsupported') Object.assign(request.value, { subscribe: undefined });
    if (request.$case === 'grantAcquire') this.onStep('acquire request');
    else if (request.value.untilLost) this.onStep('loss subscription');
  }

  #arriving({ reply }: Reply, breakStream: () => void): void {
    if (reply?.$case === 'leaseGrant') this.onStep('lease reply');
    if (reply?.$case === 'grantAcquire') this.onStep('acquire reply');
    if (reply?.$case === 'grantRelease') this.onStep('release reply');
    if (isGrant(reply)) this.onStep('grant notice');
    if (reply?.$case !== 'grantNotice' || this.#disturbedEvents.has(reply.value.event)) return;
    this.#disturbedEvents.add(reply.value.event);
    if (this.notices === 'lost') breakStream();
    if (this.notices === 'dropped') Object.assign(reply.value, { state: undefined, lost: false });
  }

  #delivered({ reply }: Reply, request: Request['request']): void {
    if (isGrant(reply)) this.onStep('grant received');
    if (reply?.$case === 'grantNotice' && reply.value.lost && !this.#releases.has(reply.value.attempt))
      this.reportedLost.add(reply.value.attempt);
    if (reply?.$case !== 'grantRelease' || request?.$case !== 'grantRelease' || reply.value.released) return;
    if (this.#releases.get(request.value.attempt) === 1) this.reportedLost.add(request.value.attempt);
  }
}

function isGrant(reply: Reply['reply']): boolean {
  if (reply?.$case === 'grantNotice') return reply.value.state !== undefined;
  return (reply?.$case === 'grantAcquire' || reply?.$case === 'grantAwait') && reply.value.token > 0n;
}
