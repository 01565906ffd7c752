/** Peer connections over TLS. For each certificate problem, both members log the reason. */
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createConfig } from '../../../../server/config/config.ts';
import type { OptionName } from '../../../../server/config/config-options.ts';
import { type Clock, systemClock } from '../../../../server/lib/clock.ts';
import { endpointUrl, type Scheme } from '../../../../server/lib/endpoint-url.ts';
import type { Logger } from '../../../../server/lib/logger.ts';
import { GrpcPeerTransport } from '../../../../server/rpc/peer/peer-transport.ts';
import { Certificates } from '../../../../server/tls/certificates.ts';
import { Authority, type IssueOptions, type Issued } from '../../../harness/certificates.ts';
import { grpcServer as serverUnderTest } from '../server-under-test.ts';

let authority: Authority;
let other: Authority;
let good: Issued;
let revoked: Issued;
const cleanups: (() => unknown)[] = [];

beforeAll(() => {
  [authority, other] = [new Authority('ours'), new Authority('theirs')];
  [good, revoked] = [authority.issue('good'), authority.issue('revoked')];
  authority.revoke(revoked);
});
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
});

type Options = Partial<Record<OptionName, unknown>>;

const withCertificate = ({ certFile, keyFile }: Issued): Options => ({
  'peer-cert-file': certFile,
  'peer-key-file': keyFile,
});
const issued = (options: IssueOptions): Options => withCertificate(authority.issue('bad', options));
const TRUSTED = (): Options => ({ 'peer-trusted-ca-file': authority.certFile });

/** Polls the certificate files every 20 ms. */
const quickPolls: Clock = { ...systemClock, setTimer: (callback) => systemClock.setTimer(callback, 20) };

interface Side {
  readonly transport: GrpcPeerTransport;
  readonly logged: string[];
}

async function member(memberId: bigint, options: Options, scheme: Scheme, callee?: string): Promise<Side> {
  const logged: string[] = [];
  const log = (text: string, facts?: object): void =>
    void logged.push(`${text}: ${Object.values(facts ?? {}).join(' ')}`);
  const logger: Logger = { debug: () => undefined, info: log, warn: log, error: log };
  const { peerTls, grpcServer } = createConfig({ 'grpc-server': serverUnderTest, ...options });
  const certificates = new Certificates({ settings: peerTls, clock: quickPolls, logger });
  const transport = new GrpcPeerTransport({
    grpcServer,
    identity: { memberId, clusterId: 7n },
    listen: [endpointUrl('127.0.0.1', 0, scheme)],
    peers: new Map(callee === undefined ? [] : [[2n, [callee]]]),
    certificates,
    clock: systemClock,
    logger,
  });
  cleanups.push(
    () => certificates.close(),
    () => transport.stop(),
  );
  await transport.listen();
  const ignoringReceiver = {
    receive: () => undefined,
    receiveSnapshot: async () => 9,
    exited: () => undefined,
    unreachable: () => undefined,
  };
  await transport.start(ignoringReceiver);
  return { transport, logged };
}

/** A member that only sees the other one disconnect logs nothing, because healthy members drop connections too. */
const NOT_LOGGED = undefined;

it.each<[name: string, caller: () => Options, callee: () => Options, atCaller: string, atCallee: string | undefined]>([
  [
    'the client presents no certificate',
    () => ({}),
    () => ({}),
    'the client certificate is missing',
    'the client certificate is missing',
  ],
  [
    'the client certificate is from another CA',
    () => withCertificate(other.issue('x')),
    () => ({}),
    'the client certificate is signed by an untrusted CA',
    'the client certificate is signed by an untrusted CA',
  ],
  [
    'the client certificate has expired',
    () => issued({ fromDays: -9, toDays: -1 }),
    () => ({}),
    'the client certificate has expired',
    'the client certificate has expired',
  ],
  [
    'the client certificate was revoked',
    () => withCertificate(revoked),
    () => ({ 'peer-crl-file': authority.crlFile }),
    'the client certificate was revoked',
    'the client certificate was revoked',
  ],
  [
    'the common name of the client is not allowed',
    () => issued({ cn: 'a "stranger"' }),
    () => ({ 'peer-cert-allowed-cn': 'good' }),
    'has the common name "a \\"stranger\\"", which is not allowed here',
    'has the common name "a \\"stranger\\"", which is not allowed here',
  ],
  [
    'the server certificate is from another CA',
    () => withCertificate(good),
    () => withCertificate(other.issue('x')),
    'the remote certificate is signed by an untrusted CA',
    NOT_LOGGED,
  ],
  [
    'the server certificate has expired',
    () => withCertificate(good),
    () => issued({ fromDays: -9, toDays: -1 }),
    'the remote certificate has expired',
    NOT_LOGGED,
  ],
  [
    'the server certificate is not yet valid',
    () => withCertificate(good),
    () => issued({ fromDays: 1 }),
    'the remote certificate is not valid yet',
    NOT_LOGGED,
  ],
  [
    'the server certificate was revoked',
    () => ({ ...withCertificate(good), 'peer-crl-file': authority.crlFile }),
    () => withCertificate(revoked),
    'the remote certificate was revoked',
    NOT_LOGGED,
  ],
  [
    'the server certificate is for another host',
    () => withCertificate(good),
    () => issued({ san: 'DNS:elsewhere.test' }),
    'the remote certificate does not match the host name',
    NOT_LOGGED,
  ],
  [
    'the common name of the server is not allowed',
    () => ({ ...withCertificate(good), 'peer-cert-allowed-cn': 'good' }),
    () => issued({ cn: 'stranger' }),
    'has the common name "stranger", which is not allowed here',
    NOT_LOGGED,
  ],
])('a peer TLS connection fails and logs the reason if %s', async (_, caller, callee, atCaller, atCallee) => {
  const called = await member(2n, { ...TRUSTED(), ...withCertificate(good), ...callee() }, 'https');
  const url = called.transport.listening[0]?.url;
  const calling = await member(1n, { ...TRUSTED(), ...caller() }, 'http', url);
  await expect.poll(() => calling.logged.join('\n')).toContain(atCaller);
  const snapshot = calling.transport.sendSnapshot(2n, { term: 1, nextChunk: async () => undefined });
  await expect(snapshot).rejects.toThrow(atCaller);
  expect(calling.transport.levelOf(2n)).toBeUndefined();
  expect(calling.logged.filter((line) => line.includes(atCaller))).toHaveLength(1);
  const refusals = (): string[] => called.logged.filter((line) => line.includes('caller refused'));
  await expect.poll(refusals).toEqual(atCallee === NOT_LOGGED ? [] : [expect.stringContaining(atCallee)]);
});

it.each<[name: string, served: Scheme, dialled: Scheme, atCaller: string, atCallee: string]>([
  ['a plaintext port with TLS', 'http', 'https', 'the other side speaks plain text, not TLS', 'use http://'],
  ['a TLS port in plaintext', 'https', 'http', 'use https://', 'use https://'],
])(
  'both peers log the protocol mismatch when only one of them uses TLS: dialing %s',
  async (_, served, dialled, atCaller, atCallee) => {
    const options = { ...TRUSTED(), ...withCertificate(good) };
    const called = await member(2n, options, served);
    const url = called.transport.listening[0]?.url.replace(/^https?/, dialled);
    const calling = await member(1n, options, 'http', url);
    await expect.poll(() => calling.logged.join('\n')).toContain(atCaller);
    await expect.poll(() => called.logged.join('\n')).toContain(atCallee);
  },
);

describe.each(['builtin', 'grpc-js'])('a revocation with the %s transport', (transport) => {
  it.each(['incoming', 'outgoing'])('closes an open %s peer connection', async (direction) => {
    const shared = { ...TRUSTED(), 'grpc-server': transport };
    const stolen = authority.issue('stolen');
    const checking = { ...shared, ...withCertificate(good), 'peer-crl-file': authority.crlFile };
    const thief = { ...shared, ...withCertificate(stolen) };
    const [caller, callee] = direction === 'incoming' ? [thief, checking] : [checking, thief];
    const called = await member(2n, callee, 'https');
    const calling = await member(1n, caller, 'http', called.transport.listening[0]?.url);
    await expect.poll(() => calling.transport.levelOf(2n)).toBeDefined();
    authority.revoke(stolen);
    await expect.poll(() => calling.logged.join('\n')).toContain('peer stream broke');
    await expect.poll(() => calling.logged.join('\n')).toMatch(/peer not reached.*certificate was revoked/);
  });
});

it('peers with valid certificates connect and transfer a snapshot over TLS', async () => {
  const options = { ...TRUSTED(), ...withCertificate(good), 'peer-cert-allowed-hostname': 'localhost' };
  const called = await member(2n, options, 'https');
  const calling = await member(1n, options, 'http', called.transport.listening[0]?.url);
  await expect.poll(() => calling.transport.levelOf(2n)).toBeDefined();
  const sent = calling.transport.sendSnapshot(2n, { term: 1, nextChunk: async () => undefined });
  expect(await sent).toBe(9);
});
