/** Starts an in-memory member whose client port also serves plain HTTP, with helpers for sending requests to it. */
import { type IncomingHttpHeaders, request } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { systemClock } from '../../../server/lib/clock.js';
import { type Logger, silentLogger } from '../../../server/lib/logger.js';
import { HeapAccount } from '../../../server/lib/heap-account.js';
import { ClientHttp } from '../../../server/http/client-http.js';
import { OriginCheck, type OriginCheckOptions } from '../../../server/http/origin-check.js';
import { ProbeServer } from '../../../server/http/probe-server.js';
import { type ServedMember, type ServedOptions, serveMember } from '../rpc/served-member.js';

export interface Answered {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

export interface Asked {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Buffer;
}

export interface ClientPort extends ServedMember {
  /** http://host:port */
  readonly url: string;
  ask(path: string, asked?: Asked): Promise<Answered>;
  /** Sends raw bytes on a new connection, and resolves with everything that the server sends back. */
  raw(...pieces: readonly string[]): Promise<string>;
}

export interface PortOptions extends ServedOptions {
  readonly originCheck?: Partial<OriginCheckOptions>;
  readonly logger?: Logger;
}

export async function openPort({
  originCheck,
  logger = silentLogger,
  ...options
}: PortOptions = {}): Promise<ClientPort> {
  const { routes } = new ProbeServer(() => 0);
  const rules = new OriginCheck({ origins: [], hosts: [], ...originCheck });
  const served = await serveMember({
    logger,
    plainHttp: (inProcess, leases) =>
      new ClientHttp({
        heap: options.heap ?? new HeapAccount(),
        routes,
        originCheck: rules,
        inProcess,
        leases,
        messageBytesMax: 2_097_152,
        clock: systemClock,
        logger,
      }),
    ...options,
  });
  const url = `http://127.0.0.1:${served.port}`;
  return {
    ...served,
    url,
    ask: (path, asked) => askOf(url + path, asked),
    raw: async (...pieces) => {
      const socket = connect(served.port, '127.0.0.1').setNoDelay(true);
      const answer = text(socket);
      for (const piece of pieces) {
        await new Promise((resolve) => socket.write(piece, resolve));
        // Yield, so that the pieces arrive separately.
        await new Promise((resolve) => setImmediate(resolve));
      }
      return answer;
    },
  };
}

/** Sends a request with node:http, because fetch() forbids some headers. */
function askOf(url: string, { method = 'GET', headers = {}, body }: Asked = {}): Promise<Answered> {
  return new Promise((resolve, reject) => {
    const asking = request(url, { method, headers, agent: false }, (answer) => {
      text(answer).then(
        (said) => resolve({ status: answer.statusCode ?? 0, headers: answer.headers, body: said }),
        reject,
      );
    });
    asking.on('error', reject);
    asking.end(body);
  });
}
