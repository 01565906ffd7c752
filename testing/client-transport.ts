/** The SDK transport of one simulated process: it carries gRPC calls to the members over virtual streams. */
import type {
  CallStatus,
  Connection,
  Metadata,
  Stream,
  StreamHandler,
  Transport,
  UnaryDone,
  UnaryOptions,
} from '../client/transport/transport.ts';
import { KEEP_ALIVE, readKeepAliveResponse } from '../client/wire/lease-wire.ts';
import { serverFrame } from '../client/wire/server-frames.ts';
import type { Random } from '../server/lib/random.ts';
import type { InProcessServer } from '../server/rpc/call/in-process.ts';
import { type EventListener, SessionEvents } from './session-events.ts';
import { ClientStream, type ServedStream, type StreamMember, type StreamOutlet } from './virtual/client-stream.ts';
import { clockOf, type SimProcess } from './virtual/process.ts';
import type { VirtualTime } from './virtual/time.ts';

export interface ClientTransportDeps {
  readonly time: VirtualTime;
  readonly process: SimProcess;
  readonly random: Random;
  /** True in a run of `explore`. */
  readonly isExplored: boolean;
  /** Returns the member at `address`, or undefined if it is down. */
  readonly memberAt: (
    address: string,
  ) =>
    | { readonly process: SimProcess; readonly server: InProcessServer; readonly node: Pick<StreamMember, 'clients'> }
    | undefined;
  readonly isCutOff: (address: string) => boolean;
  /** Returns the listener for the events of a session stream to `address`, if `explore` needs them. */
  readonly listenerFor: (address: string) => EventListener | undefined;
}

const SESSION = '/quorate.v1.Session/Exchange';
/** The number of unread frames at which a member stops writing to a stream. */
const WINDOW_FRAMES = 64;
const TIMED_OUT: CallStatus = { name: 'DEADLINE_EXCEEDED', text: 'the deadline passed', wasSent: true };

export class ClientTransport implements Transport {
  readonly isSingleCluster = true;
  readonly isSimulated = true;
  readonly isDirect: boolean;
  /** If set, the next reply to a request is lost, and this function is called. */
  onReplyLost: (() => void) | undefined;
  readonly #deps: ClientTransportDeps;
  readonly #streams = new Map<ClientStream, { readonly address: string }>();
  /** The keepalive streams of leases with `releaseOnDisconnect`, for which a close and a silence differ in effect. */
  readonly #bound = new WeakSet<ClientStream>();

  constructor(deps: ClientTransportDeps) {
    this.#deps = deps;
    // Dials before a deadline would change the runs of the seeds and replays that applications have recorded.
    this.isDirect = deps.isExplored;
  }

  connect(address: string): Connection {
    const connection = { address };
    return {
      unary: (method, request, options, done) => this.#unary(connection, method, request, options, done),
      stream: (method, metadata, handler) => this.#open(connection, method, metadata, handler, undefined),
      close: () => {
        for (const [stream, of] of [...this.#streams]) if (of === connection) stream.cancel();
      },
    };
  }

  /** Breaks the streams to the members from which this process is cut off. */
  breakCutStreams(): void {
    for (const [stream, { address }] of [...this.#streams]) {
      if (!this.#deps.isCutOff(address)) continue;
      if (this.#bound.has(stream)) stream.breakSilently();
      else stream.break();
    }
  }

  /** Cancels a pending loss of a reply, and lets the client notice the streams that broke without notice. */
  endFaults(): void {
    this.onReplyLost = undefined;
    for (const stream of [...this.#streams.keys()]) stream.notifyIfBroken();
  }

  memberEnded(process: SimProcess): void {
    for (const stream of [...this.#streams.keys()]) if (stream.member?.process === process) stream.break(true);
  }

  processEnded(): void {
    for (const stream of [...this.#streams.keys()]) {
      if (this.#bound.has(stream)) stream.disconnect();
      stream.clientEnded();
    }
  }

  /** Sends a unary call as a stream with one message in each direction, as gRPC does. */
  #unary(
    connection: { readonly address: string },
    method: string,
    request: Uint8Array,
    options: UnaryOptions,
    done: UnaryDone,
  ): () => void {
    let response: Uint8Array | undefined;
    let isLate = false;
    const handler: StreamHandler = {
      onMessage: (bytes) => {
        response = bytes;
      },
      onEnd: (status) => {
        timer.cancel();
        done(isLate ? TIMED_OUT : status, status.name === 'OK' ? response : undefined);
      },
    };
    const stream = this.#open(connection, method, options.metadata ?? {}, handler, options);
    const timer = clockOf(this.#deps.process).setTimer(() => {
      isLate = true;
      stream.cancel();
    }, options.timeoutMs);
    stream.send(request);
    return () => stream.cancel();
  }

  #open(
    connection: { readonly address: string },
    method: string,
    metadata: Metadata,
    handler: StreamHandler,
    unary: UnaryOptions | undefined,
  ): Stream {
    const { time, process, random, memberAt, isCutOff, listenerFor } = this.#deps;
    const listener = method === SESSION ? listenerFor(connection.address) : undefined;
    const events = listener && new SessionEvents(listener);
    const member = (): StreamMember | undefined => {
      const found = memberAt(connection.address);
      if (found === undefined) return undefined;
      const open: StreamMember['open'] = (...call) =>
        unary === undefined ? serveStream(found.server, ...call) : serveUnary(found.server, method, unary, call[2]);
      return { process: found.process, clients: found.node.clients, open, beforeSend: () => !found.process.isEnded };
    };
    const isLost = (frame?: Buffer): boolean => {
      if (frame !== undefined) events?.replying(frame);
      const { onReplyLost } = this;
      if (onReplyLost === undefined || frame === undefined) return false;
      if (unary === undefined && (method !== SESSION || serverFrame(frame).kind !== 'replies')) return false;
      this.onReplyLost = undefined;
      time.soon(onReplyLost);
      return true;
    };
    const onMessage = (bytes: Uint8Array): void => {
      if (method === KEEP_ALIVE && readKeepAliveResponse(bytes).epoch !== undefined) this.#bound.add(stream);
      handler.onMessage(bytes);
      events?.received(bytes);
    };
    const onEnd = (status: CallStatus): void => {
      this.#streams.delete(stream);
      handler.onEnd(status);
    };
    const stream: ClientStream = new ClientStream(
      method,
      metadata,
      { onMessage, onEnd },
      {
        time,
        random,
        member,
        isLost,
        client: process,
        window: WINDOW_FRAMES,
        hasPings: true,
        isLossNoticed: true,
        isCutOff: () => isCutOff(connection.address),
        delayMs: () => 0,
        over: () => undefined,
        note: () => undefined,
      },
    );
    this.#streams.set(stream, connection);
    return events === undefined ? stream : observed(stream, events, process);
  }
}

/** Reports each frame before it is sent. If that pauses or kills the process, the frame is sent later or never. */
function observed(stream: ClientStream, events: SessionEvents, process: SimProcess): Stream {
  return {
    send(bytes, done) {
      events.sending(bytes);
      process.run(() => stream.send(bytes, done));
    },
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    cancel: () => stream.cancel(),
  };
}

function serveStream(server: InProcessServer, method: string, metadata: Metadata, outlet: StreamOutlet): ServedStream {
  let isDisconnected = false;
  const stream = server.stream(method, metadata, {
    isDisconnected: () => isDisconnected,
    onMessage: (bytes) => {
      if (!outlet.write(Buffer.from(bytes))) stream.pause();
    },
    onEnd: (status) => outlet.end(status),
  });
  const gone = (isDisconnect = false): void => {
    isDisconnected ||= isDisconnect;
    stream.cancel();
  };
  return { receive: (frame) => stream.send(frame), drained: () => stream.resume(), gone };
}

function serveUnary(
  server: InProcessServer,
  method: string,
  options: UnaryOptions,
  outlet: StreamOutlet,
): ServedStream {
  let cancel: (() => void) | undefined;
  return {
    receive: (request) => {
      cancel = server.unary(method, request, options, (status, response) => {
        if (response !== undefined) outlet.write(Buffer.from(response));
        outlet.end(status);
      });
    },
    drained: () => undefined,
    gone: () => cancel?.(),
  };
}
