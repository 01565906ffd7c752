/** A connection whose streams wait for a handshake, and fail together. After a failure, the next stream dials again. */
import type {
  CallStatus,
  Connection,
  Metadata,
  Stream,
  StreamHandler,
} from '../../../../client/transport/transport.ts';
import type { SdkProcess } from '../world/workload-deps.ts';
import type { Listeners, Socket } from './listeners.ts';

const DIAL_MS = 1;
const REFUSED: CallStatus = { name: 'UNAVAILABLE', text: 'connection refused', wasSent: false };
const RESET: CallStatus = { name: 'UNAVAILABLE', text: 'the connection broke', wasSent: true };
const CANCELLED: CallStatus = { name: 'CANCELLED', text: 'from here', wasSent: true };

interface Call {
  open(backend: Connection): void;
  end(status: CallStatus): void;
}

export class FleetConnection implements Connection {
  phase: Connection['phase'] = 'connecting';
  readonly #address: string;
  readonly #process: SdkProcess;
  readonly #listeners: Listeners;
  readonly #calls = new Set<Call>();
  #socket: Socket | undefined;
  /** The connection to the member, once the handshake is complete. */
  #backend: Connection | undefined;
  #isClosed = false;

  constructor(address: string, process: SdkProcess, listeners: Listeners) {
    this.#address = address;
    this.#process = process;
    this.#listeners = listeners;
  }

  unary(): never {
    throw new Error('simulated SDK clients do not support unary calls');
  }

  stream(method: string, metadata: Metadata, handler: StreamHandler): Stream {
    let opened: Stream | undefined;
    const held: ((stream: Stream) => void)[] = [];
    const whenOpen = (action: (stream: Stream) => void): void => (opened ? action(opened) : void held.push(action));
    const call: Call = {
      open: (backend) => {
        opened = backend.stream(method, metadata, {
          onMessage: (bytes) => handler.onMessage(bytes),
          onEnd: (status) => call.end(status),
        });
        for (const action of held) action(opened);
      },
      end: (status) => {
        if (!this.#calls.delete(call)) return;
        opened?.cancel();
        this.#process.clock.setTimer(() => handler.onEnd(status), 0);
      },
    };
    this.#calls.add(call);
    if (this.#isClosed) call.end(REFUSED);
    else if (this.#backend !== undefined) call.open(this.#backend);
    else this.#socket ??= this.#dial();
    return {
      send: (bytes, done) => whenOpen((stream) => stream.send(bytes, done)),
      pause: () => whenOpen((stream) => stream.pause()),
      resume: () => whenOpen((stream) => stream.resume()),
      cancel: () => call.end(CANCELLED),
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#fail(CANCELLED);
  }

  #dial(): Socket {
    this.phase = 'connecting';
    const socket: Socket = {
      established: (member) => {
        if (this.#socket !== socket) return;
        this.phase = 'established';
        this.#backend = this.#process.transport.connect(member);
        for (const call of this.#calls) call.open(this.#backend);
      },
      reset: () => {
        if (this.#socket === socket) this.#fail(RESET);
      },
    };
    this.#process.clock.setTimer(() => {
      if (this.#socket !== socket) return;
      if (this.#listeners.accept(this.#address, socket)) this.phase = 'handshaking';
      else this.#fail(REFUSED);
    }, DIAL_MS);
    return socket;
  }

  #fail(status: CallStatus): void {
    this.phase = 'closed';
    this.#socket = undefined;
    this.#backend = undefined;
    for (const call of this.#calls) call.end(status);
  }
}
