import dns from 'node:dns/promises';
import { syncBuiltinESMExports } from 'node:module';
import { isIP } from 'node:net';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { ProbeServer } from '../../../server/http/probe-server.ts';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';

beforeEach(() => {
  const { lookup } = dns;
  const fake = async (host: string) =>
    (isIP(host) ? [host] : ['127.0.0.1', '127.0.0.2']).map((address) => ({ address }));
  Object.assign(dns, { lookup: fake });
  syncBuiltinESMExports();
  return () => {
    Object.assign(dns, { lookup });
    syncBuiltinESMExports();
  };
});

async function listen(hosts: readonly string[], port = 0): Promise<{ server: ProbeServer; port: number }> {
  const server = new ProbeServer(() => 0);
  onTestFinished(() => server.close());
  await server.listen(hosts.map((host) => endpointUrl(host, port)));
  return { server, port: Number(new URL(server.urls[0] ?? '').port) };
}

// macOS has only one IPv4 loopback address.
describe.skipIf(process.platform === 'darwin')('the health probe server on a host name with two IP addresses', () => {
  it('listens on both addresses with the same port', async () => {
    const { port } = await listen(['localhost']);
    expect((await fetch(`http://127.0.0.1:${port}/livez`)).status).toBe(200);
    expect((await fetch(`http://127.0.0.2:${port}/livez`)).status).toBe(200);
  });

  it('fails to listen if the port is in use on the first address', async () => {
    const { port } = await listen(['127.0.0.1']);
    await expect(listen(['localhost'], port)).rejects.toThrow('EADDRINUSE');
  });

  it('does not bind an address twice if another listen URL also specifies that address', async () => {
    const { server: first, port } = await listen(['localhost']);
    await first.close();
    const { server } = await listen(['localhost', '127.0.0.2'], port);
    expect(server.urls).toEqual([`http://localhost:${port}`, `http://127.0.0.2:${port}`]);
  });
});
