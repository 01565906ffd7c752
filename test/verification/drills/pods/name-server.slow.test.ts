import { Resolver } from 'node:dns/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { NameServer } from './name-server.ts';

const CACHE_MS = 300;
const names = new Map<string, readonly string[]>();
let server: NameServer;
let resolver: Resolver;

beforeEach(async () => {
  names.clear();
  server = await NameServer.start({ address: '127.0.0.1', port: 0 }, (name) => names.get(name), CACHE_MS);
  resolver = new Resolver();
  resolver.setServers([`127.0.0.1:${server.port}`]);
});
afterEach(() => server.stop());

it('the test DNS server returns A records, and NODATA for other record types', async () => {
  names.set('pod-0.service', ['10.0.0.1', '10.0.0.2']);
  expect(await resolver.resolve4('Pod-0.service')).toEqual(['10.0.0.1', '10.0.0.2']);
  await expect(resolver.resolve6('pod-0.service')).rejects.toMatchObject({ code: 'ENODATA' });
});

it('the test DNS server caches NXDOMAIN for a while after the name appears', async () => {
  await expect(resolver.resolve4('late')).rejects.toMatchObject({ code: 'ENOTFOUND' });
  names.set('late', ['10.0.0.3']);
  await expect(resolver.resolve4('late')).rejects.toMatchObject({ code: 'ENOTFOUND' });
  await expect.poll(() => resolver.resolve4('late').catch(() => [])).toEqual(['10.0.0.3']);
});
