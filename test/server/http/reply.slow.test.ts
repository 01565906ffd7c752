/** The response to a rejected HTTP/1.1 request, and how long the rest of its body is read. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { createExchange, replyAndDiscardRequest } from '../../../server/http/reply.ts';

let server: Server;
let client: Socket;

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  server = createServer((request, response) =>
    replyAndDiscardRequest(createExchange(request, response), { status: 413, type: 'text/plain', body: 'no\n' }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  client = connect((server.address() as AddressInfo).port, '127.0.0.1');
});
afterEach(async () => {
  vi.useRealTimers();
  client.destroy();
  await new Promise((done) => server.close(done));
});

async function nextResponse(): Promise<string> {
  const [reply] = await once(client, 'data');
  return String(reply);
}

it('the server closes the connection at once after it rejects an HTTP request without a body', async () => {
  client.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n');
  expect(await nextResponse()).toMatch(/^HTTP\/1.1 413 [^]*\r\nconnection: close\r\n/i);
  await once(client, 'end');
});

it.each(['content-length: 1000', 'transfer-encoding: chunked'])(
  'the server disconnects after 5 s if the body of a rejected request with %s does not end',
  async (header) => {
    client.write(`PUT / HTTP/1.1\r\nhost: a\r\n${header}\r\n\r\n`);
    expect(await nextResponse()).toMatch(/^HTTP\/1.1 413 /);
    client.write('1\r\na\r\n');
    const closed = new Promise((done) => client.on('error', () => {}).on('close', done));
    vi.advanceTimersByTime(5_000);
    await closed;
  },
);

it('the server keeps the connection if the client finishes the body of a rejected request in time', async () => {
  const put = 'PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 4\r\n\r\n';
  client.write(put);
  expect(await nextResponse()).toMatch(/^HTTP\/1.1 413 /);
  // Each request has its own 5 s timeout. The next response proves that the server has read the body.
  for (let times = 0; times < 3; times += 1) {
    vi.advanceTimersByTime(3_000);
    client.write(`rest${put}`);
    expect(await nextResponse()).toMatch(/^HTTP\/1.1 413 /);
  }
});
