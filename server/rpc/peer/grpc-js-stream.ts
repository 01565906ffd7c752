/** An outgoing peer stream on grpc-js, for `--grpc-server=grpc-js`. It replaces grpc/client-stream.ts. */
import { type Client, type ClientDuplexStream, type StatusObject, status } from '@grpc/grpc-js';
import type { Clock } from '../../lib/clock.ts';
import { passBytes } from '../framing/codec.ts';
import type { DialHandler } from '../grpc/client-stream.ts';
import { Keepalive } from '../http2/keepalive.ts';
import { DESCRIBE_PATH, EXCHANGE_PATH, peerClient, type PeerTarget } from './peer-client.ts';

export interface GrpcJsPeerStreamOptions extends PeerTarget {
  readonly clock: Clock;
  /** The interval between liveness checks (Describe calls), and the time that the peer has to respond to each. */
  readonly keepaliveMs: number;
}

export class GrpcJsPeerStream {
  readonly #client: Client;
  readonly #call: ClientDuplexStream<Buffer, Buffer>;
  readonly #handler: DialHandler;
  readonly #keepalive: Keepalive | undefined;
  #tlsProblem: string | undefined;
  #isClosed = false;

  constructor({ clock, keepaliveMs, ...target }: GrpcJsPeerStreamOptions, handler: DialHandler) {
    this.#handler = handler;
    this.#client = peerClient(target, (problem) => {
      this.#tlsProblem = problem;
    });
    this.#call = this.#client.makeBidiStreamRequest(EXCHANGE_PATH, passBytes, passBytes);
    this.#call.on('data', (bytes: Buffer) => this.#receive(bytes));
    this.#call.on('drain', () => this.#isClosed || handler.drained());
    // Errors are handled in the 'status' event. This listener only keeps an 'error' event from crashing the process.
    this.#call.on('error', () => undefined);
    this.#call.on('status', ({ code, details }: StatusObject) => {
      const reason = this.#tlsProblem ?? (code === status.OK ? 'closed by the peer' : details);
      this.#end(reason, this.#tlsProblem !== undefined || code === status.UNAUTHENTICATED);
    });
    // Check liveness only on the control channel (heartbeats, votes). On the bulk channel a check would wait behind log
    // entries, so that channel relies on the longer keepalive timeout of grpc-js.
    if (handler.roundTrip === undefined) return;
    const actions = { ping: () => this.#probe(clock), expire: () => this.#end('keepalive timed out', false) };
    this.#keepalive = new Keepalive(clock, { interval: keepaliveMs, timeout: keepaliveMs }, actions);
  }

  /** Sends the pieces as one message. Returns false if the caller should wait for `drained`. */
  write(...pieces: readonly Buffer[]): boolean {
    return this.#isClosed || this.#call.write(Buffer.concat(pieces));
  }

  /** Closes the connection without calling the handler. Idempotent. */
  close(): void {
    this.#isClosed = true;
    this.#keepalive?.stop();
    this.#call.cancel();
    this.#client.close();
  }

  #receive(bytes: Buffer): void {
    try {
      if (!this.#isClosed) this.#handler.message(bytes);
    } catch (error) {
      this.#end(String(error), false);
    }
  }

  /** grpc-js does not report the round-trip time of its pings, so this times a Describe call on the same connection. */
  #probe(clock: Clock): void {
    const sentAt = clock.now();
    this.#client.makeUnaryRequest(DESCRIBE_PATH, passBytes, passBytes, Buffer.alloc(0), (error) => {
      if (this.#isClosed || (error !== null && error.code !== status.UNIMPLEMENTED)) return;
      this.#keepalive?.noteActivity();
      this.#handler.roundTrip?.(clock.now() - sentAt);
    });
  }

  #end(reason: string, isRefusal: boolean): void {
    if (this.#isClosed) return;
    this.close();
    this.#handler.ended(reason, isRefusal);
  }
}
