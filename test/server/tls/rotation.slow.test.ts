/** Rotates the certificates of both ports fifty times while clients and peers keep making calls. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from '@grpc/grpc-js';
import { afterEach, beforeAll, expect, it } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { type Clock, systemClock } from '../../../server/lib/clock.ts';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { GrpcPeerTransport } from '../../../server/rpc/peer/peer-transport.ts';
import { DialCredentials } from '../../../server/rpc/grpc-js/dial-credentials.ts';
import { Certificates } from '../../../server/tls/certificates.ts';
import type { TlsSettings } from '../../../server/tls/tls-settings.ts';
import { Authority, type Issued } from '../../harness/certificates.ts';
import { TestServer } from '../rpc/test-server.ts';

const ROTATIONS = 50;
const RANGE = '/etcdserverpb.KV/Range';
const pass = (bytes: Buffer): Buffer => bytes;

let authority: Authority;
let issued: readonly Issued[];
const cleanups: (() => unknown)[] = [];

beforeAll(() => {
  authority = new Authority();
  issued = ['one', 'two', 'three'].map((name) => authority.issue(name));
});
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
});

/** Polls the certificate files every 10 ms. */
const clock: Clock = { ...systemClock, setTimer: (callback) => systemClock.setTimer(callback, 10) };

const [certFile, keyFile] = ['own.pem', 'own.key'];

function use(place: number): void {
  const { certFile: cert, keyFile: key } = issued[place % issued.length] as Issued;
  copyFileSync(cert, join(authority.folder, certFile));
  copyFileSync(key, join(authority.folder, keyFile));
}

function certificates(): Certificates {
  const inFolder = (file: string): string => join(authority.folder, file);
  const own = { 'peer-cert-file': inFolder(certFile), 'peer-key-file': inFolder(keyFile) };
  const settings: TlsSettings = createConfig({ ...own, 'peer-trusted-ca-file': authority.certFile }).peerTls;
  const watched = new Certificates({ settings, clock, logger: silentLogger });
  cleanups.push(() => watched.close());
  return watched;
}

/** Rotates the certificates while it calls `work` in a loop. Returns the number of calls. */
async function rotate(watched: readonly Certificates[], work: () => Promise<unknown>): Promise<number> {
  let isOver = false;
  let count = 0;
  const working = (async () => {
    for (; !isOver; count += 1) await work();
  })();
  for (let rotation = 1; rotation <= ROTATIONS; rotation += 1) {
    use(rotation);
    const name = `CN=${['one', 'two', 'three'][rotation % issued.length]}`;
    const isRead = (): boolean => watched.every(({ current }) => current.certificate?.subject === name);
    await expect.poll(isRead, { interval: 5 }).toBe(true);
    const before = count;
    await expect.poll(() => count - before, { interval: 5 }).toBeGreaterThan(0);
  }
  isOver = true;
  await working;
  return count;
}

it('certificate rotation fails no client call, on existing or new connections', async () => {
  use(0);
  const own = certificates();
  const fixture = await TestServer.open({ listen: [endpointUrl('127.0.0.1', 0, 'https')], certificates: own });
  cleanups.push(() => fixture.close());
  const connected = (): Client => {
    const options = { 'grpc.use_local_subchannel_pool': 1 };
    const client = new Client(
      `localhost:${fixture.server.addresses[0]?.port}`,
      new DialCredentials('localhost', own.dialOptions),
      options,
    );
    cleanups.push(() => client.close());
    return client;
  };
  const call = (client: Client): Promise<void> =>
    new Promise((resolve, reject) => {
      client.makeUnaryRequest(RANGE, pass, pass, Buffer.from([0x0a, 1, 0x6b]), (error) =>
        error === null ? resolve() : reject(error),
      );
    });
  const existing = connected();
  await call(existing);
  const calls = await rotate([own], async () => {
    const fresh = connected();
    await Promise.all([call(existing), call(fresh)]);
    fresh.close();
  });
  expect(calls).toBeGreaterThanOrEqual(ROTATIONS);
});

it('certificate rotation loses no Raft message or snapshot between peers', { tags: 'expensive' }, async () => {
  use(0);
  const received: number[] = [];
  const sides: { readonly transport: GrpcPeerTransport; readonly own: Certificates }[] = [];
  for (const memberId of [1n, 2n]) {
    const own = certificates();
    const transport = new GrpcPeerTransport({
      identity: { memberId, clusterId: 7n },
      listen: [endpointUrl('127.0.0.1', 0, 'https')],
      peers: new Map(sides.map((side) => [1n, side.transport.listening.map(({ url }) => url)])),
      certificates: own,
      clock: systemClock,
      logger: silentLogger,
    });
    cleanups.push(() => transport.stop());
    await transport.listen();
    await transport.start({
      receive: (_, message) => {
        if (message.kind === 'raft') received.push(message.message.term);
      },
      receiveSnapshot: async ({ term }) => term,
      exited: () => undefined,
      unreachable: () => expect.unreachable('a stream broke'),
    });
    sides.push({ transport, own });
  }
  const [one, two] = sides as [(typeof sides)[0], (typeof sides)[0]];
  await expect.poll(() => two.transport.levelOf(1n)).toBeDefined();
  let term = 0;
  const sent = await rotate([one.own, two.own], async () => {
    term += 1;
    const message = { type: 'heartbeat', from: 2n, to: 1n, term, commit: 0, readToken: 0 } as const;
    two.transport.send(1n, { kind: 'raft', message });
    expect(await two.transport.sendSnapshot(1n, { term, nextChunk: async () => undefined })).toBe(term);
  });
  expect(sent).toBeGreaterThanOrEqual(ROTATIONS);
  await expect.poll(() => received).toEqual(Array.from({ length: sent }, (_, place) => place + 1));
});
