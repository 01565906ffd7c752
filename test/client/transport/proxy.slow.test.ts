/** Tests that the client ignores proxy environment variables, and only uses a proxy that is configured explicitly. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo, connect as connectTcp } from 'node:net';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { connect } from '../../../client/index.ts';
import { createConfig, type RunningServer, startServer } from '../../../server/index.ts';
import { ANY_PORTS } from '../../harness/ports.ts';

/** An HTTP CONNECT proxy that tunnels every request and records it. */
class Proxy {
  readonly requested: { readonly target: string | undefined; readonly user: string | undefined }[] = [];
  readonly #server: Server = createServer();

  async start(): Promise<string> {
    this.#server.on('connect', ({ url = '', headers }, socket, head) => {
      this.requested.push({ target: url, user: headers['proxy-authorization'] });
      const { hostname, port } = new URL(`http://${url}`);
      const member = connectTcp(Number(port), hostname, () => {
        socket.write('HTTP/1.1 200 OK\r\n\r\n');
        member.write(head);
        member.pipe(socket).pipe(member);
      });
      for (const end of [member, socket]) end.on('error', () => undefined);
    });
    this.#server.listen(0, '127.0.0.1');
    await once(this.#server, 'listening');
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  stop(): void {
    this.#server.close();
  }
}

let member: RunningServer;
let memberAddress: string;
let proxy: Proxy;
let proxyAddress: string;

beforeAll(async () => {
  member = await startServer(createConfig({ 'data-dir': ':memory:', ...ANY_PORTS }));
  memberAddress = new URL(member.clientUrls[0] ?? '').host;
  proxy = new Proxy();
  proxyAddress = await proxy.start();
});
afterEach(() => {
  vi.unstubAllEnvs();
  proxy.requested.length = 0;
});
afterAll(async () => {
  proxy.stop();
  await member.stop();
});

it('connect ignores proxy environment variables', async () => {
  for (const name of ['grpc_proxy', 'https_proxy', 'http_proxy', 'all_proxy']) {
    vi.stubEnv(name, `http://${proxyAddress}`);
    vi.stubEnv(name.toUpperCase(), `http://${proxyAddress}`);
  }
  const client = await connect(memberAddress);
  await client.kv.put('k', 'v');
  await client.close();
  expect(proxy.requested).toEqual([]);
});

it('connect tunnels through the `proxy` option with its credentials', async () => {
  const client = await connect(memberAddress, { proxy: `http://me:p%40ss@${proxyAddress}` });
  await client.kv.put('k', 'v');
  await client.close();
  const user = `Basic ${Buffer.from('me:p@ss').toString('base64')}`;
  expect(new Set(proxy.requested.map((each) => JSON.stringify(each)))).toEqual(
    new Set([JSON.stringify({ target: memberAddress, user })]),
  );
});

it.each(['proxy:3128', 'https://proxy', 'socks5://proxy:1080'])(
  'connect rejects the invalid proxy URL %s',
  async (text) => {
    const error = await connect(memberAddress, { proxy: text }).catch((reason: unknown) => reason);
    expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', detail: expect.stringContaining('proxy must be a URL') });
  },
);
