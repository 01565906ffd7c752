/** Tests that `connect`, `createClient` and `createAdmin` refuse contradictory settings. No socket is opened. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { withEnvironment } from '../../client/connect.ts';
import { connect, createAdmin, createClient } from '../../client/index.ts';
import { MemoryTransport } from '../../client/transport/memory-transport.ts';

const transport = new MemoryTransport(new Map());
const file = 'some.pem';

afterEach(() => void vi.unstubAllEnvs());

function stubVariables(variables: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
}

async function expectRefused(endpoints: string | undefined, given: object, text: string): Promise<void> {
  const options = { ...given, transport };
  for (const open of [
    () => connect(endpoints, options),
    () => createAdmin(endpoints, options),
    () => createClient({ endpoints, ...options }),
  ]) {
    const refusal = { code: 'INVALID_ARGUMENT', detail: expect.stringContaining(text) };
    await expect((async () => open())()).rejects.toMatchObject(refusal);
  }
}

describe('the options of a connection', () => {
  it.each([
    ['a:1', { timeOut: 5 }, 'has no option "timeOut"'],
    ['a:1', { strictOptions: true }, 'has no option "strictOptions"'],
    ['a:1', { tls: { rejectUnauthorized: false } }, 'tls has no option "rejectUnauthorized"'],
    ['a:1', { tls: { certFile: file } }, 'both the client certificate and its key'],
    ['a:1', { tls: { keyFile: file } }, 'both the client certificate and its key'],
    ['a:1', { tls: 'true' }, 'tls must be true, false or an object'],
    ['https://a:1', { tls: 1 }, 'tls must be true, false or an object'],
    ['https://a:1', { tls: false }, 'the endpoints use https, but tls is false'],
    ['http://a:1', { tls: true }, 'the endpoints use http, but tls is set'],
    ['http://a:1', { tls: { caFile: file } }, 'the endpoints use http, but tls is set'],
  ])('are refused for %s with %j', (endpoint, options, text) => expectRefused(endpoint, options, text));

  it.each([
    ['https://a:1', { tls: { caFile: file }, timeout: 50, misspelled: undefined }],
    ['http://a:1', { tls: false }],
    ['a:1', { tls: true }],
  ])('are accepted for %s with %j', (endpoint, options) => {
    expect(() => createAdmin(endpoint, { ...options, transport }).close()).not.toThrow();
  });
});

describe('the environment', () => {
  it('is refused if it has QUORATE_ variables without QUORATE_ENDPOINTS', async () => {
    stubVariables({ ETCDCTL_ENDPOINTS: 'a:1', QUORATE_CACERT: file });
    await expectRefused(undefined, {}, 'unset QUORATE_CACERT');
  });

  it('may have an http endpoint beside certificate files, as for etcdctl', () => {
    stubVariables({ ETCDCTL_ENDPOINTS: 'http://a:1', ETCDCTL_CACERT: file, ETCDCTL_CERT: file });
    expect(() => createAdmin({ transport }).close()).not.toThrow();
  });

  it('provides TLS and the login if these options are undefined', () => {
    stubVariables({ QUORATE_ENDPOINTS: 'a:1', QUORATE_CACERT: file, QUORATE_USER: 'u:p' });
    const [, options] = withEnvironment({ tls: undefined, auth: undefined } as object);
    expect(options).toEqual({ tls: { caFile: file }, auth: { user: 'u', password: 'p' } });
  });
});
