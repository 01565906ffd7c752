/**
 * An HTTP server with two counters outside the cluster. `/plain` accepts every write, and `/fenced` rejects tokens
 * below the highest it has seen. A write stores the value that its sender read, plus one. Both count their writes.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { fenceRequests } from '../../../../../client/integrations/fence/index.ts';
import { QuorateError } from '../../../../../client/index.ts';

export const FENCED_NAME = 'register';

export class Counter {
  value = 0;
  writes = 0;
  /** The number of writes whose sender had read a value other than the one that it overwrote. */
  stale = 0;

  /** Stores `read` plus one. */
  write(read: number): void {
    if (read !== this.value) this.stale += 1;
    this.value = read + 1;
    this.writes += 1;
  }

  /** The number of lost updates: writes that did not increase the final value. */
  get lost(): number {
    return this.writes - this.value;
  }
}

export class Registers {
  readonly plain = new Counter();
  readonly fenced = new Counter();
  /** The number of requests rejected for a stale token. */
  refused = 0;
  readonly #server: Server;
  #mark = 0;

  private constructor() {
    const middleware = fenceRequests({
      name: FENCED_NAME,
      claim: async ({ grant: { token } }) => {
        if (token < this.#mark) {
          this.refused += 1;
          throw new QuorateError('FENCED', { detail: `token ${token} came after ${this.#mark}` });
        }
        this.#mark = token;
      },
    });
    this.#server = createServer((request, response) => {
      if (request.url === '/plain') void serve(this.plain, request, response);
      else middleware(request, response, () => void this.#serveFenced(request, response));
    });
    // Longer than any worker's pause, so that a resumed worker's request still arrives.
    this.#server.keepAliveTimeout = 60_000;
  }

  static async start(): Promise<Registers> {
    const registers = new Registers();
    await new Promise<void>((resolve) => registers.#server.listen(0, '127.0.0.1', resolve));
    return registers;
  }

  get url(): string {
    const { port } = this.#server.address() as AddressInfo;
    return `http://127.0.0.1:${port}`;
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  /** Checks the token again after reading the body, because a newer holder may overtake a request meanwhile. */
  async #serveFenced(request: IncomingMessage, response: ServerResponse): Promise<void> {
    await serve(this.fenced, request, response, () => tokenOf(request) >= this.#mark);
  }
}

function tokenOf({ headers }: IncomingMessage): number {
  return Number(String(headers['fencing-token']).split(';')[1]);
}

async function serve(
  counter: Counter,
  request: IncomingMessage,
  response: ServerResponse,
  mayWrite: () => boolean = () => true,
): Promise<void> {
  try {
    if (request.method === 'PUT') {
      const read = Number(await text(request));
      if (!mayWrite()) {
        response.writeHead(409).end();
        return;
      }
      counter.write(read);
    }
    response.end(String(counter.value));
  } catch {
    // The client died during the request.
    response.destroy();
  }
}
