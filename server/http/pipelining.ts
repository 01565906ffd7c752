/**
 * HTTP/1.1 lets a client send requests before it has the answers to earlier ones. Each may count on what those before it have done, so they
 * are served one after the other.
 */
import type { Socket } from 'node:net';
import type { Exchange } from './reply.js';
import { type Answer, text } from './routes.js';

/** Of one connection. Only what is answered keeps Node.js from reading on, so those beyond it are refused at once. */
const WAITING_MAX = 1_024;

export class Turns {
  readonly #serve: (exchange: Exchange) => void;
  readonly #refuse: (exchange: Exchange, refusal: Answer) => void;
  /** Requests that wait, by the connection on which another one is being served. */
  readonly #waiting = new WeakMap<Socket, Exchange[]>();

  constructor(serve: (exchange: Exchange) => void, refuse: (exchange: Exchange, refusal: Answer) => void) {
    this.#serve = serve;
    this.#refuse = refuse;
  }

  take(exchange: Exchange): void {
    const { socket } = exchange.request;
    const waiting = this.#waiting.get(socket);
    if (waiting === undefined) {
      this.#waiting.set(socket, []);
      this.#start(exchange);
    } else if (waiting.length < WAITING_MAX) waiting.push(exchange);
    else this.#refuse(exchange, text(503, `${WAITING_MAX} requests wait on this connection, which is the most\n`));
  }

  #start(exchange: Exchange): void {
    const { socket } = exchange.request;
    void exchange.over.then(() => this.#goOn(socket));
    this.#serve(exchange);
  }

  #goOn(socket: Socket): void {
    const next = this.#waiting.get(socket)?.shift();
    // Where no answer can be sent any more, nothing is done either.
    if (next === undefined || !socket.writable) this.#waiting.delete(socket);
    else this.#start(next);
  }
}
