/** Writes a response in the server-sent events (SSE) format. */
import type { Exchange } from '../reply.js';

export class EventStream {
  readonly #exchange: Exchange;

  constructor(exchange: Exchange) {
    this.#exchange = exchange;
  }

  get hasStarted(): boolean {
    return this.#exchange.response.headersSent;
  }

  begin(): void {
    this.#exchange.response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
    this.#exchange.response.flushHeaders();
  }

  /** Sends an event. Returns false on backpressure. `id` is the revision after which a reconnecting client resumes. */
  send(event: string, data: object, id?: bigint): boolean {
    return this.#write([`event: ${event}`, ...idLine(id), `data: ${JSON.stringify(data)}`]);
  }

  /** Sends only an event ID, which advances the client's resume position. */
  mark(id: bigint): boolean {
    return this.#write(idLine(id));
  }

  /** Sends an SSE comment as a heartbeat. Clients ignore it, but it keeps the connection active. */
  heartbeat(): boolean {
    return this.#write([':']);
  }

  end(): void {
    this.#exchange.response.end();
  }

  #write(lines: readonly string[]): boolean {
    return this.#exchange.response.write(`${lines.join('\n')}\n\n`);
  }
}

function idLine(id: bigint | undefined): readonly string[] {
  return id === undefined ? [] : [`id: ${id}`];
}
