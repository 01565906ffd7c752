/** Connections and idle streams count against the heap, and cannot lock a probe or an operator out. */
import { once } from 'node:events';
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { type ServedMember, serveMember } from '../served-member.ts';

const WAIT_MS = 10_000;
const GRPC = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' };

let heap: HeapAccount;
let member: ServedMember;
let clients: (Socket | ClientHttp2Session)[];

beforeEach(async () => {
  heap = new HeapAccount(2 * 1024 * 1024);
  // The heap holds no code, so that only clients fill it.
  heap.expectCode = () => () => undefined;
  member = await serveMember({ heap });
  clients = [];
});

afterEach(async () => {
  for (const client of clients) client.destroy();
  await vi.waitFor(() => expect([heap.retainedBytes, heap.reservedBytes]).toEqual([heap.budget.baseBytes, 0]), WAIT_MS);
});

function tracked<Client extends Socket | ClientHttp2Session>(client: Client): Client {
  clients.push(client);
  (client as Socket).on('error', () => undefined);
  return client;
}

async function get(path: string, times = 1): Promise<Socket> {
  const socket = tracked(connect(member.port, '127.0.0.1'));
  socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`.repeat(times));
  await new Promise((resolve) => socket.on('data', resolve).on('close', resolve));
  return socket;
}

it('a server that drops connections to stay within its heap limit spares the oldest and the newest ones', async () => {
  for (let count = 0; count < 250; count += 1) await get('/');
  await vi.waitFor(() => expect(clients[150]?.destroyed).toBe(true), WAIT_MS);
  expect([...clients.slice(0, 100), ...clients.slice(-64)].some(({ destroyed }) => destroyed)).toBe(false);
  expect(await member.http('/kv/a', { method: 'PUT', body: 'v' })).toMatchObject({ status: 204 });
  const renewal = await member.http('/v3/lease/keepalive', { method: 'POST', body: '{"ID":1}' });
  expect(JSON.parse(renewal.body)).toHaveProperty('result');
});

it('the memory used to relay a non-gRPC HTTP/2 request to node:http2 counts against the heap limit', async () => {
  const session = tracked(connectHttp2(member.url));
  await once(session, 'remoteSettings');
  const { retainedBytes } = heap;
  await once(session.request({ ':path': '/' }).resume(), 'close');
  expect(heap.retainedBytes).toBeGreaterThan(retainedBytes);
});

it.each(['/etcdserverpb.KV/Range', '/grpc.health.v1.Health/Watch'])(
  "a flood of %s calls that send only headers gets TOO_MANY_REQUESTS at the server's heap limit",
  async (path) => {
    const session = tracked(connectHttp2(member.url));
    const codes = new Set<unknown>();
    const keep = (headers: Record<string, unknown>): void => void codes.add(headers['quorate-code']);
    for (let count = 0; count < 1_000; count += 1)
      session
        .request({ ...GRPC, ':path': path })
        .on('response', keep)
        .on('trailers', keep)
        .on('error', () => undefined)
        .resume();
    await vi.waitFor(() => expect(codes).toContain('TOO_MANY_REQUESTS'), WAIT_MS);
  },
);

it("an HTTP connection is closed if its pipelined requests would use too much of the server's heap", async () => {
  const [few, many] = [await get('/watch/a', 10), await get('/watch/a', 1_000)];
  await vi.waitFor(() => expect([few.destroyed, many.destroyed]).toEqual([false, true]), WAIT_MS);
});
