/** Tests what the console's API shows and accepts: logouts, other users' leases and killed clients. */
import { once } from 'node:events';
import { connect as connectTcp, createServer, type AddressInfo, type Socket } from 'node:net';
import { Client as GrpcClient, credentials, Metadata, status } from '@grpc/grpc-js';
import { RangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { WatchCreateRequest, WatchRequest } from '../../../proto/gen/etcd/watch.ts';
import { ClientFrame, Open } from '../../../proto/gen/quorate/v1/session.ts';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import type { Table, ViewReply } from '../../../console/protocol.ts';
import { createConfig, type RunningServer, startServer } from '../../../server/index.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { ANY_PORTS } from '../../harness/ports.ts';
import { RawClient } from '../../harness/raw-client.ts';

const passBytes = (bytes: Buffer): Buffer => bytes;

describe.runIf(requirePeer('quorate'))('the web console with authentication', () => {
  let server: RunningServer;
  let url: string;
  let root: Client;
  // The member advertises only this relay, so a client cannot reconnect once it is cut.
  let relayUrl: string;
  let isCut = false;
  const sockets: Socket[] = [];
  const relay = createServer((socket) => {
    if (isCut) return void socket.destroy();
    const upstream = connectTcp(Number(new URL(url).port), '127.0.0.1');
    for (const one of [socket, upstream]) sockets.push(one.on('error', () => undefined));
    socket.pipe(upstream).pipe(socket);
  });
  const auth = (user: string) => ({ auth: { user, password: 'secret' } });
  const call = (path: string, body: object, cookie = '') =>
    fetch(`${url}/console/api/${path}`, {
      method: 'POST',
      headers: { 'quorate-console': '1', cookie },
      body: JSON.stringify(body),
    });
  const logIn = async (user: string, cookie?: string) =>
    (await call('login', auth(user).auth, cookie)).headers.get('set-cookie')?.split(';')[0] ?? '';
  const view = async (screen: string, cookie: string, params = {}) =>
    (await (await call(`view/${screen}`, params, cookie)).json()) as ViewReply;
  const rowsOf = ({ screen }: ViewReply) =>
    (screen?.blocks[0] as Table | undefined)?.rows.map(({ cells }) => cells.map((cell) => Object(cell).text ?? cell));

  beforeAll(async () => {
    await once(relay.listen(0, '127.0.0.1'), 'listening');
    relayUrl = `http://127.0.0.1:${(relay.address() as AddressInfo).port}`;
    server = await startServer(
      createConfig({ 'data-dir': ':memory:', ...ANY_PORTS, 'advertise-client-urls': relayUrl }),
    );
    url = server.clientUrls[0] ?? '';
    const setup = await connect(server);
    const { users, roles } = setup.admin;
    for (const name of ['root', 'app']) {
      await users.add(name, 'secret');
      await roles.add(name);
      await users.grantRole(name, name);
    }
    await roles.grantPermission('app', 'read', { prefix: 'orders/' });
    await setup.admin.auth.enable();
    await setup.close();
    root = await connect(server, auth('root'));
  });
  afterAll(async () => {
    await root.close();
    await server.stop();
    relay.close();
  });

  it('refuses a cookie after its logout or the next login, also as a token of the HTTP API', async () => {
    const statuses = async (cookie: string) => [
      (await call('view/keys', {}, cookie)).status,
      (await fetch(`${url}/kv/k`, { headers: { authorization: cookie.split('=')[1] ?? '' } })).status,
    ];
    await root.kv.put('k', 'v');
    const [one, other] = [await logIn('root'), await logIn('root')];
    expect((await view('keys', one)).session?.login).not.toBe((await view('keys', other)).session?.login);
    expect(await statuses(one)).toEqual([200, 200]);
    expect((await call('logout', {}, one)).status).toBe(200);
    expect([...(await statuses(one)), ...(await statuses(other))]).toEqual([401, 401, 200, 200]);
    const next = await logIn('root', other);
    expect([...(await statuses(other)), ...(await statuses(next))]).toEqual([401, 401, 200, 200]);
  });

  it("ends the gRPC streams of a token at its logout and refuses its calls, but keeps the user's other streams", async () => {
    const { host } = new URL(url);
    const [raw, grpc] = [new RawClient(host), new GrpcClient(host, credentials.createInsecure())];
    onTestFinished(() => {
      raw.close();
      grpc.close();
    });
    const tokenOf = (cookie: string) => cookie.split('=')[1] ?? '';
    const opened = async (cookie: string, path: string, request: Uint8Array) => {
      const metadata = new Metadata();
      metadata.set('token', tokenOf(cookie));
      const stream = grpc.makeBidiStreamRequest(path, passBytes, passBytes, metadata);
      onTestFinished(() => stream.cancel());
      const seen: { responses: number; code?: status } = { responses: 0 };
      stream.on('data', () => (seen.responses += 1)).on('error', () => undefined);
      stream.on('status', ({ code }) => (seen.code = code)).write(Buffer.from(request));
      await once(stream, 'data');
      return seen;
    };
    const key = Buffer.from('watched');
    const create = { $case: 'createRequest', value: WatchCreateRequest.create({ key }) } as const;
    const watch = (cookie: string) =>
      opened(cookie, '/etcdserverpb.Watch/Watch', WatchRequest.encode({ requestUnion: create }).finish());
    const open = ClientFrame.encode({ frame: { $case: 'open', value: Open.create({ protocolVersion: 1 }) } }).finish();
    const range = RangeRequest.encode(RangeRequest.create({ key })).finish();
    const [one, other] = [await logIn('root'), await logIn('root')];
    const read = () => raw.call('/etcdserverpb.KV/Range', range, 5_000, tokenOf(one));
    const [ended, kept] = [await watch(one), await watch(other)];
    const session = await opened(one, '/quorate.v1.Session/Exchange', open);
    expect(await read()).toMatchObject({ ok: true });
    await call('logout', {}, one);
    await root.kv.put('watched', 'v');
    expect(await read()).toMatchObject({ code: status.UNAUTHENTICATED, text: 'etcdserver: invalid auth token' });
    await expect.poll(() => kept).toEqual({ responses: 2 });
    await expect.poll(() => ended).toEqual({ responses: 1, code: status.UNAUTHENTICATED });
    await expect.poll(() => session.code).toBe(status.UNAUTHENTICATED);
  });

  it("lists only a restricted user's own leases, offers no revocation of root's, and admits to hidden locks", async () => {
    const app = await connect(server, auth('app'));
    const grant = (client: Client) => client.lease.grant({ ttl: 60_000 });
    const [own, empty, locking] = [await grant(app), await grant(root), await grant(root)];
    await root.mutex('secret').acquire({ lease: locking });
    const cookie = await logIn('app');
    expect(rowsOf(await view('leases', cookie))?.map(([id]) => id)).toEqual([own.id]);
    for (const { id: lease } of [empty, locking]) {
      expect((await view('lease', cookie, { lease })).screen?.actions).toEqual([]);
      expect((await call('action/revoke-lease', { lease }, cookie)).status).toBe(403);
    }
    const text = JSON.stringify(await view('lease', cookie, { lease: locking.id }));
    expect(text).toContain('locks that you have no permission to read');
    expect(text).not.toMatch(/has no locks|secret/);
    await app.close();
  });

  it('shows a client as disconnected as soon as its connection is gone', async () => {
    const client = await connect(relayUrl, { name: 'billing', ...auth('root') });
    await client.kv.put('k', 'v');
    const cookie = await logIn('root');
    const state = async () => rowsOf(await view('clients', cookie))?.find(([name]) => name === 'billing')?.[1];
    expect(await state()).toBe('connected');
    isCut = true;
    for (const socket of sockets) socket.destroy();
    await expect.poll(state).toBe('disconnected');
    await client.close({ timeout: 0 });
    expect(await state()).toBe('disconnected');
  });
});
