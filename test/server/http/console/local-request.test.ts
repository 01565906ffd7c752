import { expect, it } from 'vitest';
import { isLocal } from '../../../../server/http/console/local-request.ts';

it.each([
  ['a browser on the machine', '::ffff:127.0.0.1', { host: '127.0.0.1:2379', origin: 'http://127.0.0.1:2379' }, true],
  ['a port-forward', '127.0.0.1', { host: 'localhost:8080', origin: 'https://localhost:8080' }, true],
  ['IPv6', '::1', { host: '[::1]:2379' }, true],
  ['a proxy that passes Host', '127.0.0.1', { host: 'ops.example', origin: 'https://ops.example' }, false],
  ['a proxy that is called by its address', '127.0.0.1', { host: '10.0.0.5' }, false],
  ['a proxy that replaces Host', '127.0.0.1', { host: '127.0.0.1:2379', origin: 'https://ops.example' }, false],
  ['a proxy that names its client', '127.0.0.1', { host: 'localhost', 'x-forwarded-for': '192.0.2.1' }, false],
  ['a name that only starts like localhost', '127.0.0.1', { host: 'localhost.example' }, false],
  ['no Host', '127.0.0.1', {}, false],
  ['a sidecar', '127.0.0.6', { host: 'localhost' }, false],
  ['another machine', '192.0.2.1', { host: 'localhost' }, false],
])('the console tells a local request from a remote one: %s', (_, remoteAddress, headers, expected) => {
  expect(isLocal({ socket: { remoteAddress }, headers })).toBe(expected);
});
