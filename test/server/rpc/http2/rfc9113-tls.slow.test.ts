/** The requirements of RFC 9113 that concern TLS and the request target, on a member's client port. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect as connectTcp } from 'node:net';
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import { afterAll, expect, it } from 'vitest';
import { createConfig } from '../../../../server/config/config.ts';
import { systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl } from '../../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { flag } from '../../../../server/rpc/http2/frames.ts';
import { Certificates } from '../../../../server/tls/certificates.ts';
import { Authority } from '../../../harness/certificates.ts';
import { serveMember } from '../served-member.ts';
import { requestFrame } from '../grpc/raw-calls.ts';
import { frame, PREFACE } from './loopback.ts';

const authority = new Authority();
const client = authority.issue('client');
// The cipher suite that section 9.2.2 requires needs an RSA key.
const { certFile, keyFile } = authority.issue('server', { isRsa: true });
const config = createConfig({
  'listen-client-urls': 'https://127.0.0.1:0',
  'cert-file': certFile,
  'key-file': keyFile,
  'trusted-ca-file': authority.certFile,
  'client-cert-auth': true,
});
const certificates = new Certificates({ settings: config.clientTls, clock: systemClock, logger: silentLogger });
const member = await serveMember(
  {
    certificates,
    listen: [endpointUrl('127.0.0.1', 0, 'https'), endpointUrl('127.0.0.1', 0)],
  },
  afterAll,
);
afterAll(() => certificates.close());

async function handshake(options: ConnectionOptions = {}): Promise<TLSSocket> {
  const socket = connect({
    host: '127.0.0.1',
    port: member.port,
    ca: authority.cert,
    cert: client.cert,
    key: client.key,
    ALPNProtocols: ['h2'],
    ...options,
  });
  await once(socket, 'secureConnect');
  return socket.on('error', () => undefined);
}

it('RFC 9113, 3.2, 9.2 and 9.2.2: the server negotiates h2 and never h2c, with SNI, TLS 1.2 and P-256', async () => {
  const socket = await handshake({
    ALPNProtocols: ['h2c', 'h2'],
    servername: 'localhost',
    maxVersion: 'TLSv1.2',
    ecdhCurve: 'P-256',
  });
  expect(socket.alpnProtocol).toBe('h2');
  socket.destroy();
});

it('RFC 9113, 3.4: an HTTP/1.1 request is an invalid preface once h2 is negotiated', async () => {
  const socket = await handshake();
  socket.write('GET /livez HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n');
  expect(Buffer.concat(await socket.toArray()).toString()).toContain('invalid HTTP/2 connection preface');
});

it('RFC 9113, 9.2: the server rejects TLS 1.1', async () => {
  const options = { minVersion: 'TLSv1.1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' } as const;
  await expect(handshake(options)).rejects.toThrow(/alert protocol version|disconnected/);
});

it('RFC 9113, 9.2.1: TLS renegotiation closes the connection', async () => {
  const socket = await handshake({ maxVersion: 'TLSv1.2' });
  socket.write(Buffer.concat([PREFACE, frame('settings', 0)]));
  await once(socket, 'data');
  const outcome = await new Promise((resolve) => {
    socket.once('close', () => resolve('closed'));
    socket.renegotiate({}, () => resolve('renegotiated'));
  });
  expect(outcome).toBe('closed');
});

it('RFC 9113, 9.2.1: the server does not select TLS compression when the client offers it', async () => {
  // Node's TLS client cannot offer compression, so the ClientHello is written by hand (RFC 5246, section 7.4.1.2).
  const withLength = (bytes: number, hex: string): string =>
    (hex.length / 2).toString(16).padStart(2 * bytes, '0') + hex;
  const extensions = [
    '000a000400020017', // supported_groups: P-256
    '000d000400020401', // signature_algorithms: rsa_pkcs1_sha256
    '001000050003026832', // ALPN: h2
  ];
  const hello = [
    '0303', // TLS 1.2
    '00'.repeat(33), // random, and an empty session ID
    withLength(2, 'c02f'), // TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
    withLength(1, '0100'), // compression methods: DEFLATE, null
    withLength(2, extensions.join('')),
  ];
  const socket = connectTcp(member.port, '127.0.0.1');
  socket.write(`160301${withLength(2, `01${withLength(3, hello.join(''))}`)}`, 'hex');
  const [response] = (await once(socket, 'data')) as [Buffer];
  socket.destroy();
  expect([response[0], response[5]], 'a handshake record with a ServerHello').toEqual([22, 2]);
  const suiteAt = 44 + response.readUInt8(43);
  expect({ suite: response.readUInt16BE(suiteAt), compression: response[suiteAt + 2] }).toEqual({
    suite: 0xc02f,
    compression: 0,
  });
});

it('RFC 9113, 9.2.2: the server supports TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 with P-256', async () => {
  const socket = await handshake({ maxVersion: 'TLSv1.2', ciphers: 'ECDHE-RSA-AES128-GCM-SHA256', ecdhCurve: 'P-256' });
  expect(socket.alpnProtocol).toBe('h2');
  expect(socket.getCipher().standardName).toBe('TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256');
  expect(socket.getEphemeralKeyInfo()).toMatchObject({ name: 'prime256v1' });
  socket.destroy();
});

it('RFC 9113, 9.2.3: the server requests the client certificate during the TLS 1.3 handshake only', async () => {
  // Node's TLS client can neither offer post-handshake authentication nor list handshake messages.
  const options = ['-tls1_3', '-enable_pha', '-alpn', 'h2', '-msg', '-nocommands'];
  const files = ['-cert', client.certFile, '-key', client.keyFile];
  const openssl = spawn('openssl', ['s_client', '-connect', `127.0.0.1:${member.port}`, ...options, ...files]);
  openssl.stdin.write(
    Buffer.concat([PREFACE, frame('settings', 0), requestFrame(1, 'GET /livez', {}, flag.endStream)]),
  );
  let output = '';
  openssl.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString('latin1');
    if (output.includes('livez check passed')) openssl.stdin.end();
  });
  await once(openssl, 'close');
  expect(output).toContain('livez check passed');
  const received = [...output.matchAll(/<<< .*, (CertificateRequest|Finished)\b/g)].map(([, name]) => name);
  expect(received).toEqual(['CertificateRequest', 'Finished']);
});

it('RFC 9113, 8.3.1: :authority takes precedence over Host', async () => {
  const session = connectHttp2(`http://127.0.0.1:${member.server.addresses[1]?.port}`);
  const statusOf = async (authorityField: string, host: string): Promise<unknown> => {
    const request = session.request({ ':path': '/', ':authority': authorityField, host }).resume();
    return (await once(request, 'response'))[0][':status'];
  };
  expect(await statusOf('localhost', 'example.com')).toBe(200);
  expect(await statusOf('example.com', 'localhost')).toBeGreaterThanOrEqual(400);
  session.destroy();
});
