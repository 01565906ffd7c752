import { expect, it } from 'vitest';
import type { ServerConfig } from '../../../server/config/config.js';
import { securityWarnings } from '../../../server/wiring/diagnosis.js';
import { parseEndpointUrl } from '../../../server/lib/endpoint-url.js';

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
