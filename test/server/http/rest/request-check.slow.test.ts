/** REST requests with a part that their route would ignore, or with a name that may select the wrong lock. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { type HttpResponse, serveMember } from '../../rpc/served-member.ts';

const logged: string[] = [];
const logger = { ...silentLogger, warn: (message: string) => void logged.push(message) };
const member = await serveMember({ logger }, afterAll);
const json = '{"namespace":"orders/"}';

function send(line: string, body = '', headers: Record<string, string> = {}): Promise<HttpResponse> {
  const [method = '', path = ''] = line.split(' ');
  return member.http(path, { method, body, headers: { 'content-length': `${body.length}`, ...headers } });
}

function refusal(reason: string): object {
  return { status: 400, body: expect.stringContaining(reason) };
}

const WITHOUT_BODY = [
  'GET /kv/a?',
  'GET /kv/a?list',
  'POST /kv/a?add=1',
  'DELETE /kv/a?',
  'GET /watch/a?',
  'GET /elections/a?',
  'GET /locks/a?',
  'POST /locks/a?',
  'POST /locks/a?owner=me',
];

it.each(WITHOUT_BODY)('%s refuses a body', async (line) => {
  expect(await send(line, json)).toMatchObject(refusal('takes no body'));
});

it.each([...WITHOUT_BODY, 'PUT /kv/a?', 'POST /kv/a?append'])(
  '%s refuses conflicting values and a Content-Encoding, and changes nothing',
  async (line) => {
    expect(await send(`${line}&ttl=5&ttl=6`)).toMatchObject(refusal('several values'));
    expect(await send(line, '', { 'content-encoding': 'gzip' })).toMatchObject(refusal('Content-Encoding'));
    expect(JSON.parse((await send('GET /kv/a?list')).body)).toMatchObject({ entries: [] });
    expect(JSON.parse((await send('GET /locks/a')).body)).toMatchObject({ holders: [] });
  },
);

it.each([
  ['POST /locks/mutex/a?namespace=orders/', {}, 'full name'],
  ['GET /elections/orders/election/a', {}, 'full name'],
  ['POST /locks/a/', {}, 'trailing slash'],
  ['POST /locks/a/renew', {}, 'only PUT'],
  ['POST /locks/a', { 'if-none-match': '*' }, 'takes no If-Match'],
  ['DELETE /kv/a', { 'if-unmodified-since': 'Mon, 01 Jan 2024 00:00:00 GMT' }, 'use If-Match'],
  ['GET /watch/a?prefix=maybe', {}, 'true or false'],
  ['GET /watch/?prefix=false', {}, 'name a key'],
  ['POST /kv/a?append=false', {}, 'needs the parameter add or append'],
  ['GET /kv/a?rev=%1b%0a', {}, 'rev: "\\x1b\\n" is not an integer'],
])('%s with the headers %j is refused: %s', async (line, headers, reason) => {
  expect(await send(line, '', headers)).toMatchObject(refusal(reason));
});

it.each([
  ['POST /locks/b?ttl=5&ttl=5', '{}', {}],
  ['POST /locks/c', 'null', { 'content-encoding': 'identity' }],
  ['POST /kv/n?add=1&append=false', '{ }\n', {}],
  ['POST /locks/selection/a', '', {}],
  ['POST /locks/cron/backup', '', {}],
  ['POST /locks/mutex%2Fa%2F', '', {}],
  ['POST /locks/a%2Frenew', '', {}],
])('%s with the body %j is valid', async (line, body, headers) => {
  const response = await send(line, body, headers);
  expect([response.status, response.headers['quorate-warning']]).toEqual([200, undefined]);
});

it.each(['lease', 'owner'])('a renewal and a release by %s succeed with a warning', async (kind) => {
  const { body } = await send(`POST /locks/${kind}%2F?${kind === 'owner' ? 'owner=me' : ''}`);
  const query = `${kind}=0&${kind}=${(JSON.parse(body) as Record<string, string>)[kind]}`;
  const headers = { 'quorate-warning': expect.stringMatching(/no body.*several values.*Encoding.*trailing slash/) };
  const gzip = { 'content-encoding': 'gzip' };
  expect(await send(`PUT /locks/${kind}//renew?${query}`, json, gzip)).toMatchObject({ status: 200, headers });
  expect(await send(`DELETE /locks/${kind}/?${query}`, json, gzip)).toMatchObject({ status: 204, headers });
  expect(logged.filter((message) => message.includes('wrong lock'))).toHaveLength(1);
});

it.each([
  ['text/html, *; q=.2, Application/JSON; q=.5', 'application/json'],
  ['application/json;q=0', 'application/octet-stream'],
  ['application/json-seq', 'application/octet-stream'],
])('GET /kv/KEY?list=false with Accept: %s returns the value as %s', async (accept, type) => {
  await send('PUT /kv/value', 'v');
  const { headers } = await send('GET /kv/value?list=false', '', { accept });
  expect(headers).toMatchObject({ 'content-type': type, etag: expect.any(String) });
});

it.each([
  ['HEAD', undefined, 404],
  ['GET', json, 400],
])('%s over HTTP/2 with the body %s and no Content-Length has status %i', async (method, body, status) => {
  const session = connect(member.url);
  onTestFinished(() => session.destroy());
  const stream = session.request({ ':method': method, ':path': '/kv/a' }, { endStream: body === undefined });
  if (body !== undefined) stream.end(body);
  expect(await once(stream, 'response')).toMatchObject({ 0: { ':status': status } });
});
