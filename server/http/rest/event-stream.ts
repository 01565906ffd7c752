/** Server-sent events, as browsers read them and as curl shows them. */
import type { Exchange } from '../reply.js';

export class EventStream {
  readonly #exchange: Exchange;

  constructor(exchange: Exchange) {
    this.#exchange = exchange;
  }

  get hasBegun(): boolean {
    return this.#exchange.response.headersSent;
  }

  begin(): void {
    this.#exchange.response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' });
    this.#exchange.response.flushHeaders();
  }

  /** False: the client takes no more for now. `id`: where a client that comes back goes on; it holds until the next one. */
  tell(event: string, data: object, id?: bigint): boolean {
    return this.#write([`event: ${event}`, ...idLine(id), `data: ${JSON.stringify(data)}`]);
  }

  /** Only where to go on. */
  mark(id: bigint): boolean {
    return this.#write(idLine(id));
  }

  /** Nobody reads it; it shows that the connection stands. */
  beat(): boolean {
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
