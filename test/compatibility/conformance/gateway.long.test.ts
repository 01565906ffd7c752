/**
 * Sends the same requests to the JSON gateways of Quorate and etcd. Status, content type and JSON must be equal, except
 * for IDs, terms and the JSON parsers' own error texts. Quorate differs where it keeps the released behavior, which is
 * that of etcd 3.4: in the form of errors, for unknown routes, and for unknown enum names.
 */
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { requirePeer, useMembers } from '../../harness/etcd.ts';

interface HttpResponse {
  readonly status: number | undefined;
  readonly type: string | undefined;
  readonly body: unknown;
}

interface HttpRequest {
  readonly path: string;
  readonly body: string;
  /** Closes an endless stream after this many messages. */
  readonly lines?: number;
  readonly method?: string;
}

function send(endpoint: string, { path, body, lines = Infinity, method = 'POST' }: HttpRequest): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const outgoing = request(`http://${endpoint}${path}`, { method, agent: false }, (answer) => {
      const finish = (content: string): void =>
        resolve({ status: answer.statusCode, type: answer.headers['content-type'], body: comparable(content) });
      if (lines === Infinity) {
        text(answer).then(finish, reject);
        return;
      }
      let content = '';
      answer.on('data', (chunk: Buffer) => {
        content += chunk.toString();
        if (content.split('\n').length <= lines) return;
        finish(content);
        outgoing.destroy();
      });
    });
    outgoing.on('error', reject);
    outgoing.end(method === 'POST' ? body : undefined);
  });
}

/** Parses each line, and drops the fields that always differ between members. */
function comparable(content: string): unknown {
  const own = new Set(['cluster_id', 'member_id', 'raft_term', 'delete_cause']);
  return content
    .trim()
    .split('\n')
    .map((line) => {
      try {
        return JSON.parse(line, (key, value: unknown) => (own.has(key) ? undefined : value)) as unknown;
      } catch {
        return line;
      }
    });
}

const base64 = (plain: string): string => Buffer.from(plain).toString('base64');
const [a, b, c] = ['a', 'b', 'c'].map(base64);

function post(path: string, body: unknown = {}, lines?: number): HttpRequest {
  const content = typeof body === 'string' ? body : JSON.stringify(body);
  return { path, body: content, ...(lines !== undefined && { lines }) };
}

const requests: readonly HttpRequest[] = [
  post('/v3/kv/put', { key: a, value: b }),
  post('/v3beta/kv/put', { key: a, value: c, prevKv: true }),
  post('/v3/kv/put', { key: b, value: '', lease: 9 }),
  post('/v3/kv/put', { key: b, ignore_value: true }),
  post('/v3/kv/range', { key: a }),
  post('/v3/kv/range', { key: a, range_end: c, keys_only: true, sort_order: 'DESCEND', sort_target: 'KEY', no: [1] }),
  post('/v3/kv/range', { key: a, range_end: c, count_only: true }),
  post('/v3/kv/range', { key: c }),
  post('/v3/kv/range', { key: a, revision: '2' }),
  post('/v3/kv/range', { key: a, revision: 99 }),
  post('/v3/kv/range', ''),
  post('/v3/kv/txn', {
    compare: [{ key: a, target: 'VERSION', result: 'GREATER', version: '1' }],
    success: [{ requestPut: { key: a, value: a } }, { request_range: { key: a } }, { request_txn: {} }],
    failure: [],
  }),
  post('/v3/kv/txn', {
    compare: [{ key: a, target: 'CREATE', result: 'EQUAL', create_revision: 0 }],
    failure: [{ request_delete_range: { key: a, prev_kv: true } }],
  }),
  post('/v3/kv/deleterange', { key: a, range_end: 'AA==' }),
  post('/v3/kv/compaction', { revision: 2 }),
  post('/v3/kv/compaction', { revision: 2 }),
  post('/v3/kv/range', { key: a, revision: 1 }),
  post('/v3/lease/grant', '{"TTL":600,"ID":7587862094584023171}'),
  post('/v3/lease/grant', { TTL: 600, ID: '7587862094584023171' }),
  post('/v3/kv/put', { key: b, lease: '7587862094584023171' }),
  post('/v3/lease/keepalive', '{"ID":7587862094584023171}{"ID":"6"}'),
  post('/v3/lease/leases'),
  post('/v3/kv/lease/leases'),
  post('/v3/watch', { create_request: { key: b } }, 1),
  post('/v3/watch', '{"create_request":{"key":"Yg=="}}{"cancel_request":{"watch_id":0}}', 2),
  post('/v3/lease/revoke', { ID: '7587862094584023171' }),
  post('/v3/kv/lease/revoke', { ID: '7587862094584023171' }),
  post('/v3/lease/grant', { TTL: 99_999_999_999 }),
  post('/v3/election/leader', { name: a }),
  post('/v3/election/resign', {}),
  post('/v3/lock/unlock', { key: a }),
  post('/v3/maintenance/transfer-leadership', { targetID: 5 }),
  post('/v3/cluster/member/remove', { ID: 5 }),
  post('/v3/auth/authenticate', { name: 'a', password: 'b' }),
  post('/v3/auth/user/add', { name: 'u', password: 'p' }),
  post('/v3/auth/user/add', { name: 'u', password: 'p' }),
  post('/v3/auth/role/add', { name: 'r' }),
  post('/v3/auth/role/grant', { name: 'r', perm: { permType: 'READWRITE', key: a, range_end: b } }),
  post('/v3/auth/role/grant', { name: 'r', perm: { key: c } }),
  post('/v3/auth/role/get', { role: 'r' }),
  post('/v3/auth/role/list'),
  post('/v3/auth/user/grant', { user: 'u', role: 'r' }),
  post('/v3/auth/user/get', { name: 'u' }),
  post('/v3/auth/user/list'),
  post('/v3/auth/enable'),
];

/** Requests that match no route. etcd responds in JSON, and Quorate in plain text. */
const unrouted: readonly (readonly [input: HttpRequest, etcdStatus: number, quorateStatus: number, message: string])[] =
  [
    [post('/v3/kv/nothing'), 404, 404, 'Not Found'],
    [{ path: '/v3/kv/put', body: '', method: 'PUT' }, 501, 405, 'Method Not Allowed'],
    [{ path: '/v3/kv/put', body: '', method: 'GET' }, 501, 405, 'Method Not Allowed'],
  ];

/** Converts an error of etcd to Quorate's form, which repeats the text in `error` and has status 412 for code 9. */
function withQuorateError(results: HttpResponse): HttpResponse {
  if (results.status === 200) return results;
  const [failure] = results.body as { readonly code: number; readonly message: string }[];
  const status = failure?.code === 9 ? 412 : results.status;
  return { ...results, status, body: [{ ...failure, error: failure?.message }] };
}

const malformed: readonly HttpRequest[] = [
  post('/v3/kv/range', '{"key":"!"}'),
  post('/v3/kv/range', '{"key":12}'),
  post('/v3/kv/range', '{"key":"YQ==","limit":"x"}'),
  post('/v3/kv/range', '{"key":"YQ==","limit":1.5}'),
  post('/v3/kv/range', '{"key":"YQ==","limit":99999999999999999999}'),
  post('/v3/kv/range', '{"key":"YQ=="'),
  post('/v3/kv/range', 'hello'),
  post('/v3/kv/range', '[]'),
];

describe.skipIf(!requirePeer('etcd', 'quorate'))('the JSON gateway', () => {
  const etcd = useMembers('etcd', 1);
  const quorate = useMembers('quorate', 1);
  const both = (input: HttpRequest): Promise<readonly HttpResponse[]> =>
    Promise.all([etcd(), quorate()].map(({ endpoints }) => send(endpoints[0] ?? '', input)));

  it("returns the same status, content type and body as etcd's gateway", async () => {
    const results: (readonly [theirs: object, ours: object])[] = [];
    for (const input of requests) {
      const [theirs, ours] = await both(input);
      results.push([
        { input, ...(theirs && withQuorateError(theirs)) },
        { input, ...ours },
      ]);
    }
    expect(results.map(([, ours]) => ours)).toEqual(results.map(([theirs]) => theirs));
  });

  it('rejects malformed requests with the same HTTP status and gRPC code as etcd', async () => {
    const numbers = ({ status, body }: HttpResponse): unknown => [status, (body as { code: number }[])[0]?.code];
    for (const input of malformed) {
      const [theirs, ours] = (await both(input)).map(numbers);
      expect.soft([input.body, ours]).toEqual([input.body, theirs]);
    }
  });

  it('rejects an unknown enum name, which etcd ignores', async () => {
    const responses = await both(post('/v3/kv/range', { key: a, sort_order: 'UP' }));
    expect(responses.map(({ status }) => status)).toEqual([200, 400]);
  });

  it.each(unrouted)(
    'returns a plain-text error for the unrouted request %j',
    async (input, etcdStatus, quorateStatus, message) => {
      expect(await both(input)).toMatchObject([
        { status: etcdStatus, type: 'application/json', body: [{ message }] },
        { status: quorateStatus, type: 'text/plain; charset=utf-8', body: [message] },
      ]);
    },
  );
});
