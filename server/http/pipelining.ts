/**
 * Serves pipelined HTTP/1.1 requests one at a time per connection, because each may depend on the effects of the
 * requests before it.
 */
import type { Socket } from 'node:net';
import type { Exchange } from './reply.js';
import { type Answer, text } from './routes.js';

/**
 * Maximum pipelined requests queued per connection. More are rejected with 503: Node.js stops reading a socket only
 * when responses pile up, so the queue would otherwise grow without bound.
 */
const WAITING_MAX = 1_024;

export class Pipeline {
  readonly #serve: (exchange: Exchange) => void;
  readonly #refuse: (exchange: Exchange, refusal: Answer) => void;
  /** The queued requests of each connection that has a request in progress. */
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
    else
      this.#refuse(
        exchange,
        text(503, `too many pipelined requests on this connection: the limit is ${WAITING_MAX}\n`),
      );
  }

  #start(exchange: Exchange): void {
    const { socket } = exchange.request;
    void exchange.over.then(() => this.#startNext(socket));
    this.#serve(exchange);
  }

  #startNext(socket: Socket): void {
    const next = this.#waiting.get(socket)?.shift();
    // Drop the queued requests if their responses can no longer be sent.
    if (next === undefined || !socket.writable) this.#waiting.delete(socket);
    else this.#start(next);
  }
}
