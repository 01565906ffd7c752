/** The connection limits and timeouts of the client port. */
import { once } from 'node:events';
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { KVDefinition, RangeRequest } from '../../../../proto/gen/etcd/kv.ts';
import { afterEach, expect, it } from 'vitest';
import { type Clock, systemClock } from '../../../../server/lib/clock.ts';
import { arrivalMs } from '../../../../server/rpc/listener/accept.ts';
import { unusedGraceMs, unusedMs } from '../../../../server/rpc/grpc/connections.ts';
import { TestServer } from '../test-server.ts';

const HEADERS = { ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc' };
const rangeOfK = RangeRequest.fromPartial({ key: Buffer.from('k') });

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of cleanups.splice(0).reverse()) await end();
});

/** The callbacks of the pending timers that only `fireTimers` runs. */
const timers = new Set<() => void>();

function fireTimers(): void {
  const due = [...timers];
  timers.clear();
  for (const callback of due) callback();
}

/** Starts a server whose timers with one of the durations `manualMs` wait for `fireTimers`. */
async function open(...manualMs: readonly number[]): Promise<TestServer> {
  timers.clear();
  const clock: Clock = {
    ...systemClock,
    setTimer(callback, ms) {
      if (!manualMs.includes(ms)) return systemClock.setTimer(callback, ms);
      timers.add(callback);
      return { cancel: () => void timers.delete(callback) };
    },
  };
  const fixture = await TestServer.open({ clock });
  cleanups.push(() => fixture.close());
  return fixture;
}

const portOf = ({ server }: TestServer): number => server.addresses[0]?.port ?? 0;

function sessionTo(fixture: TestServer): ClientHttp2Session {
  const session = connectHttp2(`http://127.0.0.1:${portOf(fixture)}`);
  session.on('error', () => undefined);
  cleanups.push(() => session.destroy());
  return session;
}

it('the client port closes a connection after thousands of rapid stream resets, and serves others', async () => {
  const fixture = await open();
  const session = sessionTo(fixture);
  await once(session, 'connect');
  let count = 0;
  for (; count < 50_000 && !session.closed && !session.destroyed; count += 1) {
    const stream = session.request(HEADERS);
    stream.on('error', () => undefined);
    // Not close(): it ends the request first, so the member would answer before the reset arrives.
    stream.destroy();
    if (count % 100 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  await expect.poll(() => session.destroyed).toBe(true);
  expect(count).toBeGreaterThan(4_000);
  await fixture.call(KVDefinition, KVDefinition.methods.range, rangeOfK);
});

it('a gRPC call with too many or oversized headers is rejected', async () => {
  const fixture = await open();
  const many = Object.fromEntries(Array.from({ length: 200 }, (_, place) => [`x-${place}`, 'v']));
  const large = { 'x-large': 'v'.repeat(60_000), 'x-larger': 'v'.repeat(60_000) };
  for (const headers of [many, large]) {
    const stream = sessionTo(fixture).request({ ...HEADERS, ...headers });
    await expect(once(stream, 'response')).rejects.toThrow('NGHTTP2');
  }
  expect(fixture.member.calls).toEqual([]);
});

it('the client port closes a connection that sends nothing within the handshake timeout', async () => {
  const socket: Socket = connect(portOf(await open(arrivalMs)), '127.0.0.1');
  socket.resume();
  await expect.poll(() => timers.size).toBe(1);
  fireTimers();
  await once(socket, 'close');
});

it('the client port closes an idle HTTP/2 connection only if the connection never sent a request', async () => {
  const fixture = await open(unusedMs, unusedGraceMs);
  await fixture.call(KVDefinition, KVDefinition.methods.range, rangeOfK);
  const used = sessionTo(fixture);
  const stream = used.request(HEADERS);
  stream.end();
  stream.resume();
  await once(stream, 'close');
  const unused = sessionTo(fixture);
  await once(unused, 'remoteSettings');
  // The first call ends the timeout, and the second one the grace period.
  fireTimers();
  fireTimers();
  await once(unused, 'close');
  await once(used.request(HEADERS).end().resume(), 'close');
  expect(used.closed).toBe(false);
});
