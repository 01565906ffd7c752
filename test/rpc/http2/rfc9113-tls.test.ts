/** The requirements of RFC 9113 that concern TLS and the request target, on a member's client port. */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.js';
import { systemClock } from '../../../server/lib/clock.js';
import { endpointUrl } from '../../../server/lib/endpoint-url.js';
import { silentLogger } from '../../../server/lib/logger.js';
import { Certificates } from '../../../server/tls/certificates.js';
import { Authority } from '../../harness/certificates.js';
import { type ClientPort, openPort } from '../../http/client-port.js';
import { frame, PREFACE } from './loopback.js';

let authority: Authority;
let certificates: Certificates;
let member: ClientPort;

beforeAll(async () => {
  authority = new Authority();
  const { certFile, keyFile } = authority.issue('server');
  const config = createConfig({
    'listen-client-urls': 'https://127.0.0.1:0',
    'cert-file': certFile,
    'key-file': keyFile,
  });
  certificates = new Certificates({ settings: config.clientTls, clock: systemClock, logger: silentLogger });
  member = await openPort({
    certificates,
    listen: [endpointUrl('127.0.0.1', 0, 'https'), endpointUrl('127.0.0.1', 0)],
  });
});
afterAll(async () => {
  await member.close();
  certificates.close();
});

async function handshake(options: ConnectionOptions = {}): Promise<TLSSocket> {
  const socket = connect({
    host: '127.0.0.1',
    port: member.port,
    ca: authority.cert,
    ALPNProtocols: ['h2'],
    ...options,
  });
  await once(socket, 'secureConnect');
  return socket.on('error', () => undefined);
}

it('3.2, 9.2 and 9.2.2: negotiates h2 and never h2c, with SNI, TLS 1.2 and P-256', async () => {
  const socket = await handshake({
    ALPNProtocols: ['h2c', 'h2'],
    servername: 'localhost',
    maxVersion: 'TLSv1.2',
    ecdhCurve: 'P-256',
  });
  expect(socket.alpnProtocol).toBe('h2');
  socket.destroy();
});

it('3.4: an HTTP/1.1 request is an invalid preface once h2 is negotiated', async () => {
  const socket = await handshake();
  socket.write('GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n');
  expect(Buffer.concat(await socket.toArray()).toString()).toContain('no preface of HTTP/2');
});

it('9.2: refuses TLS 1.1', async () => {
  const options = { minVersion: 'TLSv1.1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' } as const;
  await expect(handshake(options)).rejects.toThrow(/alert protocol version|disconnected/);
});

it('9.2.1: renegotiation closes the connection', async () => {
  const socket = await handshake({ maxVersion: 'TLSv1.2' });
  socket.write(Buffer.concat([PREFACE, frame('settings', 0)]));
  await once(socket, 'data');
  const outcome = await new Promise((resolve) => {
    socket.once('close', () => resolve('closed'));
    socket.renegotiate({}, () => resolve('renegotiated'));
  });
  expect(outcome).toBe('closed');
});

it('8.3.1: :authority takes precedence over Host', async () => {
  const session = connectHttp2(`http://127.0.0.1:${member.server.addresses[1]?.port}`);
  const statusOf = async (authorityField: string, host: string): Promise<unknown> => {
    const request = session.request({ ':path': '/', ':authority': authorityField, host }).resume();
    return (await once(request, 'response'))[0][':status'];
  };
  expect(await statusOf('localhost', 'example.com')).toBe(200);
  expect(await statusOf('example.com', 'localhost')).toBeGreaterThanOrEqual(400);
  session.destroy();
});
