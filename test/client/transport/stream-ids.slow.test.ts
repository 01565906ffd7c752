/** An HTTP/2 connection has stream IDs for 2^30 calls. After the last, grpc-js fails every call and stays connected. */
import http2, { type ClientHttp2Session } from 'node:http2';
import { Client, credentials } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type CallStatus, connect, GrpcTransport, put } from '../../../client/index.ts';
import { createConfig } from '../../../server/config/config.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { GOAWAY_STREAM_ID } from '../../../server/rpc/http2/frames.ts';
import { startServer } from '../../../server/server.ts';
import { freePort } from '../../harness/ports.ts';

const LAST_ID = 2 ** 31 - 1;
const STATUS = '/etcdserverpb.Maintenance/Status';
const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive';
const EMPTY = Buffer.alloc(0);
const identity = (bytes: Buffer): Buffer => bytes;

async function startMember(grpcServer: string): Promise<{ address: string; sessions: ClientHttp2Session[] }> {
  const address = `127.0.0.1:${await freePort()}`;
  const flags = { 'data-dir': ':memory:', 'grpc-server': grpcServer, 'listen-client-urls': `http://${address}` };
  const config = createConfig({ ...flags, 'listen-peer-urls': `http://127.0.0.1:${await freePort()}` });
  const server = await startServer(config, { logger: silentLogger });
  onTestFinished(() => server.stop());
  return { address, sessions: collectSessions() };
}

/** Collects the HTTP/2 sessions that grpc-js opens during the test. */
function collectSessions(): ClientHttp2Session[] {
  const sessions: ClientHttp2Session[] = [];
  const original = http2.connect;
  Reflect.set(http2, 'connect', (...args: Parameters<typeof original>) => {
    const session = original(...args);
    sessions.push(session);
    return session;
  });
  onTestFinished(() => {
    http2.connect = original;
  });
  return sessions;
}

function skipTo(sessions: readonly ClientHttp2Session[], id: number): void {
  for (const session of sessions.filter(({ destroyed }) => !destroyed))
    (session as unknown as { setNextStreamID(id: number): void }).setNextStreamID(id);
}

describe.each(['builtin', 'grpc-js'])('the %s server near the last stream ID', (grpcServer) => {
  it.each([GOAWAY_STREAM_ID - 20, LAST_ID - 20])(
    'moves a grpc-js client from ID %i to a new connection',
    async (id) => {
      const { address, sessions } = await startMember(grpcServer);
      const client = new Client(address, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
      onTestFinished(() => client.close());
      const stream = client.makeBidiStreamRequest(KEEP_ALIVE, identity, identity).on('error', () => undefined);
      const renew = (): Promise<unknown> =>
        new Promise((resolve) => stream.once('data', resolve).write(Buffer.of(8, 1)));
      const call = (): Promise<unknown> =>
        new Promise((resolve) => client.makeUnaryRequest(STATUS, identity, identity, EMPTY, resolve));
      await renew();
      skipTo(sessions, id);
      const caller = async (): Promise<void> => {
        for (let count = 0; count < 10; count += 1) expect(await call()).toBeNull();
      };
      await Promise.all([caller(), caller(), caller(), caller()]);
      expect(sessions).toHaveLength(2);
      // The old connection serves its open stream, and closes after it.
      await renew();
      stream.cancel();
      await expect.poll(() => sessions[0]?.destroyed, { timeout: 20_000 }).toBe(true);
    },
  );

  it("keeps an SDK client's lock, and fails none of its calls", async () => {
    const { address, sessions } = await startMember(grpcServer);
    const client = await connect(address);
    onTestFinished(() => client.close());
    await client.locks.request('lock', { releaseOnDisconnect: { grace: 5_000 } }, async (lock) => {
      skipTo(sessions, LAST_ID - 4);
      for (let count = 0; count < 10; count += 1) await client.admin.members.list();
      await client.txn().require(lock).then(put('key', 'value')).commit();
      expect(lock.state).toBe('held');
    });
  });
});

it('GrpcTransport replaces a connection without stream IDs, and reports the failed calls as not sent', async () => {
  // Like etcd and older members, this server sends no GOAWAY.
  const plain = http2.createServer().on('stream', (stream: http2.ServerHttp2Stream) => {
    stream.on('error', () => undefined).resume();
    stream.respond({ 'content-type': 'application/grpc', 'grpc-status': 5 }, { endStream: true });
  });
  const port = await freePort();
  await new Promise<void>((resolve) => plain.listen(port, '127.0.0.1', resolve));
  const sessions = collectSessions();
  const connection = new GrpcTransport().connect(`127.0.0.1:${port}`);
  onTestFinished(() => {
    connection.close();
    plain.close();
  });
  const call = (): Promise<CallStatus> =>
    new Promise((resolve) => connection.unary(STATUS, EMPTY, { timeoutMs: 20_000 }, resolve));
  const open = (): Promise<CallStatus> =>
    new Promise((onEnd) => connection.stream(KEEP_ALIVE, {}, { onMessage: () => undefined, onEnd }));
  for (const start of [call, open]) {
    await call();
    skipTo(sessions.splice(0), LAST_ID);
    expect(await call()).toMatchObject({ name: 'NOT_FOUND' });
    const notSent = { name: 'UNAVAILABLE', wasSent: false };
    expect(await Promise.all([start(), start()])).toMatchObject([notSent, notSent]);
    expect(await call()).toMatchObject({ name: 'NOT_FOUND' });
  }
});
