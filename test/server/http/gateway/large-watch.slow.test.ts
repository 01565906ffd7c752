/** Watches over HTTP whose response is too large to convert to JSON at once. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { WatchResponse } from '../../../../proto/gen/etcd/watch.ts';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import type { Caller } from '../../../../server/http/caller.ts';
import { openJsonStream } from '../../../../server/http/gateway/json-stream.ts';
import { type GatewayMethod, gatewayMethods } from '../../../../server/http/gateway/methods.ts';
import type { LocalStreamHandler } from '../../../../server/rpc/call/in-process.ts';
import { del, put, txn } from '../../node/requests.ts';
import { serveMember } from '../../rpc/served-member.ts';

const VALUE_BYTES = 1_000_000;
const KEYS = Array.from({ length: 17 }, (_, at) => `k${at}`);
const CREATE = JSON.stringify({
  create_request: { key: btoa('k'), range_end: btoa('l'), start_revision: 3, prev_kv: true },
});

const member = await serveMember({}, afterAll);
beforeAll(async () => {
  await member.kv.txn(txn({ success: KEYS.map((key) => put(key, 'x'.repeat(VALUE_BYTES))) }));
  await member.kv.deleteRange(del('k', 'l'));
});

async function linesOf(path: string, body?: string): Promise<AsyncIterable<string>> {
  const sent = request(member.url + path, { method: body === undefined ? 'GET' : 'POST', agent: false }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  onTestFinished(() => void sent.destroy());
  return createInterface(response).on('error', () => undefined);
}

function eventsIn(json: string): number {
  return (JSON.parse(json) as { result: { events?: unknown[] } }).result.events?.length ?? 0;
}

it('the JSON gateway encodes a large response only as fast as the client reads, and sends it all before ending', () => {
  let handler: LocalStreamHandler | undefined;
  const stream = (_path: string, _metadata: unknown, given: LocalStreamHandler) => {
    handler = given;
    return { pause: () => undefined, resume: () => undefined };
  };
  const written: (number | string)[] = [];
  const json = openJsonStream(
    gatewayMethods().get('/v3/watch') as GatewayMethod,
    { inProcess: { stream } } as unknown as Caller,
    {
      suffix: '',
      // Every write reports backpressure.
      write: ({ json: { length } }) => {
        written.push(length);
        return false;
      },
      end: ({ name }) => void written.push(name),
    },
  );
  const events = KEYS.map(() => ({ kv: { value: Buffer.alloc(VALUE_BYTES) } }));
  handler?.onMessage(WatchResponse.encode(WatchResponse.fromPartial({ events })).finish());
  handler?.onEnd({ name: 'OK', text: '', wasSent: true });
  expect(written).toHaveLength(1);
  for (const _ of KEYS) json.resume();
  expect(written.pop()).toBe('OK');
  expect(written.map(Number).reduce((sum, length) => sum + length)).toBeGreaterThan(KEYS.length * VALUE_BYTES);
  expect(Math.max(...written.map(Number))).toBeLessThan(2 * VALUE_BYTES);
});

it('the JSON gateway sends a large watch response as a single line of JSON', { tags: 'expensive' }, async () => {
  const counts: number[] = [];
  for await (const line of await linesOf('/v3/watch', CREATE)) if (counts.push(eventsIn(line)) === 2) break;
  expect(counts).toEqual([0, KEYS.length]);
});

it('the JSON gateway sends each watch response as one HTTP chunk', async () => {
  const socket = connect(member.port, '127.0.0.1').setEncoding('latin1');
  onTestFinished(() => void socket.destroy());
  socket.write(`POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${CREATE.length}\r\n\r\n${CREATE}`);
  let [received, tail] = ['', ''];
  for await (const text of socket as AsyncIterable<string>) {
    received += text;
    tail = (tail + text).slice(-6);
    if (tail === ']}}\n\r\n') break;
  }
  const lines = received.slice(received.indexOf('\r\n\r\n') + 4, -2).split('\r\n');
  expect(lines.length).toBe(4);
  const [, , size = '', json = ''] = lines;
  expect([Number.parseInt(size, 16), eventsIn(json)]).toEqual([json.length, KEYS.length]);
});

it('the JSON gateway closes the connection if an invalid request arrives while it is sending a large response', async () => {
  const sent = request(`${member.url}/v3/watch`, { method: 'POST' }).on('error', () => undefined);
  sent.write(CREATE);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  response.on('data', (piece: Buffer) => piece.includes('"events"') && sent.write('not JSON'));
  expect(String(await once(response, 'error'))).toContain('aborted');
});

it('a WebSocket sends a large response as one text message', async () => {
  const socket = new WebSocket(`ws://127.0.0.1:${member.port}/v3/watch`);
  onTestFinished(() => socket.terminate());
  await once(socket, 'open');
  socket.send(CREATE);
  await once(socket, 'message');
  const [data, isBinary] = (await once(socket, 'message')) as [Buffer, boolean];
  expect([eventsIn(data.toString()), isBinary]).toEqual([KEYS.length, false]);
});

it('GET /watch sends the SSE id only with the last event of a revision, even if the revision has a lot of data', async () => {
  const lines: string[] = [];
  for await (const line of await linesOf('/watch/k?prefix&rev=2')) {
    if (line === 'event: put' || line === 'id: 2') lines.push(line);
    if (line === 'id: 2') break;
  }
  expect(lines).toEqual([...KEYS.map(() => 'event: put'), 'id: 2']);
});
