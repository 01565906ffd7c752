import { expect, it } from 'vitest';
import type { ServerConfig } from '../../../server/config/config.ts';
import { openPeerPortAdvisories, securityWarnings } from '../../../server/wiring/diagnosis.ts';
import { parseEndpointUrl } from '../../../server/lib/endpoint-url.ts';

function warningsFor(url: string, hasUsers: boolean, requiresCallerCert = false): readonly string[] {
  const clientTls = { requiresCallerCert } as ServerConfig['clientTls'];
  return securityWarnings({ listenClientUrls: [parseEndpointUrl(url)], clientTls }, hasUsers);
}

it('securityWarnings warns about missing TLS and authentication, except on loopback', () => {
  expect(warningsFor('http://127.0.0.1:2379', false)).toEqual([]);
  expect(warningsFor('http://0.0.0.0:2379', false)).toEqual([
    'http://0.0.0.0:2379 has no TLS: others on the network can read passwords and data',
    'http://0.0.0.0:2379 accepts unauthenticated clients: see etcdctl auth enable',
  ]);
  expect(warningsFor('http://0.0.0.0:2379', true)).toHaveLength(1);
  expect(warningsFor('https://0.0.0.0:2379', true)).toEqual([]);
  expect(warningsFor('https://0.0.0.0:2379', false)).toHaveLength(1);
  expect(warningsFor('https://0.0.0.0:2379', false, true)).toEqual([]);
});

it.each([
  ['https://0.0.0.0:2379', false, 'http://0.0.0.0:2380', 1],
  ['http://0.0.0.0:2379', true, 'http://10.0.0.1:2380', 1],
  ['http://0.0.0.0:2379', false, 'http://0.0.0.0:2380', 0],
  ['https://0.0.0.0:2379', true, 'http://127.0.0.1:2380', 0],
  ['https://0.0.0.0:2379', true, 'https://0.0.0.0:2380', 0],
])('the client URL %s (users: %s) with the peer URL %s causes %i advisories', (client, hasUsers, peer, count) => {
  const config = { listenClientUrls: [parseEndpointUrl(client)], listenPeerUrls: [parseEndpointUrl(peer)] };
  expect(openPeerPortAdvisories(config, hasUsers)).toHaveLength(count);
});
