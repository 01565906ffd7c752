import { describe, expect, it } from 'vitest';
import { environmentSettings } from '../../../client/core/environment.ts';

describe('client settings from environment variables', () => {
  it.each([
    [{ QUORATE_ENDPOINTS: 'a,b:1' }, { endpoints: 'a,b:1' }],
    [
      { ETCDCTL_ENDPOINTS: 'a', ETCDCTL_USER: 'u:p:q' },
      { endpoints: 'a', auth: { user: 'u', password: 'p:q' } },
    ],
    [
      { QUORATE_ENDPOINTS: 'a', QUORATE_USER: 'u', QUORATE_PASSWORD_FILE: 'f' },
      { endpoints: 'a', auth: { user: 'u', passwordFile: 'f' } },
    ],
    [
      { QUORATE_ENDPOINTS: 'a', QUORATE_USER: 'u:p', QUORATE_PASSWORD_FILE: 'f' },
      { endpoints: 'a', auth: { user: 'u', password: 'p', fallback: { user: 'u:p', passwordFile: 'f' } } },
    ],
    [
      { ETCDCTL_ENDPOINTS: 'https://a', ETCDCTL_CACERT: 'ca', ETCDCTL_CERT: 'c', ETCDCTL_KEY: 'k' },
      { endpoints: 'https://a', tls: { caFile: 'ca', certFile: 'c', keyFile: 'k' } },
    ],
    [{ QUORATE_ENDPOINTS: 'http://a', QUORATE_CACERT: 'ca' }, { endpoints: 'http://a' }],
    [{ QUORATE_ENDPOINTS: 'a', ETCDCTL_ENDPOINTS: 'b', ETCDCTL_USER: 'u:p' }, { endpoints: 'a' }],
    [{ ETCDCTL_CACERT: 'ca' }, { endpoints: '127.0.0.1:2379', tls: { caFile: 'ca' } }],
    [{ QUORATE_ENDPOINTS: 'a', QUORATE_USER: ':' }, { endpoints: 'a' }],
    [{ QUORATE_ENDPOINTS: '', ETCDCTL_ENDPOINTS: 'b' }, { endpoints: 'b' }],
  ])('take the endpoints, credentials and TLS files from %o', (environment, settings) => {
    expect(environmentSettings(environment)).toEqual(settings);
  });

  it.each([
    [{ ETCDCTL_DISCOVERY_SRV: 'example.test' }, 'is not supported'],
    [{}, 'no endpoint given'],
    [{ QUORATE_ENDPOINTS: 'a', QUORATE_USER: 'u' }, 'QUORATE_USER is set without a password'],
  ])('are rejected if they are incomplete or unsupported: %o', (environment, message) => {
    expect(() => environmentSettings(environment)).toThrow(message);
  });
});
