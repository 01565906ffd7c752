/** Tests reconnecting when a host name resolves to a new address, as after a pod restart. */
import { promises as dns } from 'node:dns';
import { createServer, type Http2Server, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { GrpcTransport } from '../../../client/transport/grpc-transport.ts';

/** The time allowed to reconnect. By default, grpc-js would wait 30 s before it resolves the name again. */
const SOON_MS = 15_000;
const { lookup } = dns;

/** A server that rejects every call, which is enough to show that it was reached. */
class RefusingServer {
  readonly #http2: Http2Server = createServer();
  readonly #sessions: ServerHttp2Session[] = [];

  /** Starts listening and returns the port. */
  async start(host: string, port = 0): Promise<number> {
    this.#http2.on('session', (session) => this.#sessions.push(session));
    this.#http2.on('stream', (stream: ServerHttp2Stream) => {
      const refusal = { ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '12' };
      stream.respond(refusal, { endStream: true });
    });
    await new Promise<void>((resolve) => this.#http2.listen(port, host, resolve));
    return (this.#http2.address() as AddressInfo).port;
  }

  stop(): void {
    for (const session of this.#sessions) session.destroy();
    this.#http2.close();
  }
}

afterEach(() => {
  dns.lookup = lookup;
});

it('GrpcTransport resolves a host name again soon after its old address stops responding', async () => {
  let address = '127.0.0.1';
  dns.lookup = (async () => [{ address, family: 4 }]) as unknown as typeof lookup;
  const [before, after] = [new RefusingServer(), new RefusingServer()];
  const port = await before.start(address);
  const connection = new GrpcTransport().connect(`moved.test:${port}`);
  const answer = (timeoutMs = 1_000): Promise<string> =>
    new Promise((resolve) => {
      connection.unary('/any/Call', Buffer.alloc(0), { timeoutMs }, ({ name }) => resolve(name));
    });
  expect(await answer(60_000)).toBe('UNIMPLEMENTED');
  address = '127.0.0.2';
  await after.start(address, port);
  before.stop();
  await expect.poll(() => answer(), { timeout: SOON_MS }).toBe('UNIMPLEMENTED');
  connection.close();
  after.stop();
});
