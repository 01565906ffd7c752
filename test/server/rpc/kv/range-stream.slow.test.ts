import { Metadata } from '@grpc/grpc-js';
import { AuthDefinition } from '../../../../proto/gen/etcd/auth.ts';
import { KVService, RangeRequest, type RangeResponse, RangeStreamResponse } from '../../../../proto/gen/etcd/kv.ts';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { CHUNK_BYTES, CHUNK_KEYS_MAX } from '../../../../server/state/mvcc/range-chunk.ts';
import { compact, del, put, txn } from '../../node/requests.ts';
import { type ServedMember, serveMember } from '../served-member.ts';
import { refusalOf } from '../test-server.ts';

type Fields = Partial<RangeRequest>;

const SMALL_KEYS = 2_500;
/** Together larger than the flow control windows and buffers of both ends, so that a paused client blocks the member. */
const LARGE_KEYS = 48;
const LARGE_VALUE = 'v'.repeat(CHUNK_BYTES);
const keyOf = (prefix: string, number: number): string => `${prefix}/${String(number).padStart(4, '0')}`;
const under = (prefix: string): Fields => ({ key: Buffer.from(`${prefix}/`), rangeEnd: Buffer.from(`${prefix}0`) });
const encoded = (fields: Fields): Buffer => KVService.range.requestSerialize(RangeRequest.fromPartial(fields));
const pass = (bytes: Buffer): Buffer => bytes;

function open(
  member: ServedMember,
  request: Buffer,
  metadata = new Metadata(),
): AsyncIterableIterator<RangeStreamResponse> {
  const decode = (bytes: Buffer) => RangeStreamResponse.decode(bytes);
  const call = member.connect().makeServerStreamRequest(KVService.rangeStream.path, pass, decode, request, metadata);
  return call[Symbol.asyncIterator]();
}

async function rest(stream: AsyncIterable<RangeStreamResponse>): Promise<RangeResponse[]> {
  const chunks: RangeResponse[] = [];
  for await (const { rangeResponse } of stream) if (rangeResponse !== undefined) chunks.push(rangeResponse);
  return chunks;
}

describe.each(['builtin', 'grpc-js'] as const)('RangeStream on the %s gRPC server', async (grpcServer) => {
  const member = await serveMember({ grpcServer }, afterAll);
  let filledAt: bigint;

  beforeAll(async () => {
    for (let from = 0; from < SMALL_KEYS; from += 100) {
      const success = Array.from({ length: 100 }, (_, n) => put(keyOf('small', from + n), `v${from + n}`));
      await member.kv.txn(txn({ success }));
    }
    filledAt = BigInt(member.node.machine.revision);
    await member.kv.deleteRange(del(keyOf('small', 900), keyOf('small', 2_100)));
    for (let n = 0; n < LARGE_KEYS; n += 1) await member.kv.put(put(keyOf('large', n), LARGE_VALUE));
  });

  function range(request: Buffer): Promise<RangeResponse | undefined> {
    const { path, responseDeserialize } = KVService.range;
    return new Promise((resolve, reject) => {
      member
        .connect()
        .makeUnaryRequest(path, pass, responseDeserialize, request, (error, response) =>
          error === null ? resolve(response) : reject(error),
        );
    });
  }

  const lines = ({ kvs }: Pick<RangeResponse, 'kvs'>): string =>
    kvs.map(({ key, value, modRevision }) => `${key.toString()}=${value.toString()}@${modRevision}`).join('\n');

  it.each<[string, () => Fields]>([
    ['a range with a chunk of deleted keys', () => ({})],
    ['an old revision', () => ({ revision: filledAt })],
    ['a limit at the end of a chunk', () => ({ revision: filledAt, limit: BigInt(CHUNK_KEYS_MAX) })],
    ['a limit in a later chunk, sorted by key', () => ({ limit: 1_001n, sortOrder: 1 })],
    ['a limit that equals the count', () => ({ limit: 1_300n })],
    ['keys_only up to the last key', () => ({ keysOnly: true, rangeEnd: Buffer.of(0) })],
    ['count_only', () => ({ countOnly: true })],
    ['one key', () => ({ key: Buffer.from(keyOf('small', 1)), rangeEnd: Buffer.alloc(0) })],
    ['an empty range', () => under('none')],
  ])('returns chunks that add up to the response of a unary Range, for %s', async (_, fields) => {
    const request = encoded({ ...under('small'), ...fields() });
    const chunks = await rest(open(member, request));
    const whole = await range(request);
    expect(lines({ kvs: chunks.flatMap(({ kvs }) => kvs) })).toBe(whole && lines(whole));
    expect({ ...chunks.at(-1), kvs: [] }).toEqual({ ...whole, kvs: [] });
    for (const { kvs, header, more, count } of chunks.slice(0, -1)) {
      expect([header, more, count]).toEqual([undefined, false, 0n]);
      expect(kvs.length).toBeGreaterThan(0);
    }
    for (const { kvs } of chunks) expect(kvs.length).toBeLessThanOrEqual(CHUNK_KEYS_MAX);
  });

  it('returns a range with a sort target and no sort order as a unary Range does, in one chunk', async () => {
    for (const key of ['sorted/b', 'sorted/c', 'sorted/a']) await member.kv.put(put(key, ''));
    const request = encoded({ ...under('sorted'), sortTarget: 2 });
    const chunks = await rest(open(member, request));
    expect(chunks).toEqual([await range(request)]);
    expect(chunks[0]?.kvs.map(({ key }) => String(key))).toEqual(['sorted/b', 'sorted/c', 'sorted/a']);
  });

  it.each<[Fields, number, string]>([
    [{ sortOrder: 2 }, 12, 'RangeStream does not support custom sort orders'],
    [{ sortTarget: 3, sortOrder: 1 }, 12, 'RangeStream does not support custom sort orders'],
    [{ maxCreateRevision: 1n }, 12, 'RangeStream does not support revision filters'],
    [{ key: Buffer.alloc(0) }, 3, 'etcdserver: key is not provided'],
    [{ revision: 1_000_000n }, 11, 'etcdserver: mvcc: required revision is a future revision'],
  ])('rejects an unsupported or invalid request: %o', async (fields, code, text) => {
    expect(await refusalOf(rest(open(member, encoded({ ...under('small'), ...fields }))))).toMatchObject({
      code,
      text,
    });
  });

  it('does not return writes that were made after the stream started', async () => {
    const revision = BigInt(member.node.machine.revision);
    const stream = open(member, encoded(under('large')));
    await stream.next();
    await member.kv.put(put(keyOf('large', LARGE_KEYS - 2), 'new'));
    await member.kv.put(put(keyOf('large', LARGE_KEYS), 'new'));
    const chunks = await rest(stream);
    const sizes = chunks.flatMap(({ kvs }) => (kvs.length === 0 ? [] : [kvs.map(({ value }) => value.length)]));
    expect(sizes).toEqual(Array.from({ length: LARGE_KEYS - 1 }, () => [CHUNK_BYTES]));
    expect(chunks.at(-1)).toMatchObject({ header: { revision }, count: BigInt(LARGE_KEYS) });
  });

  it('fails with COMPACTED if its revision is compacted while the client is not reading', async () => {
    const stream = open(member, encoded(under('large')));
    await stream.next();
    const { header } = await member.kv.put(put('other', 'v'));
    await member.kv.compact(compact(header.revision), true);
    expect(await refusalOf(rest(stream))).toMatchObject({ code: 11, quorateCode: 'COMPACTED' });
  });
});

it('RangeStream ends when the user loses the permission for the range', async () => {
  const member = await serveMember({ hasUsers: true });
  for (let n = 0; n < LARGE_KEYS; n += 1) await member.kv.put(put(keyOf('large', n), LARGE_VALUE));
  const endpoint = `127.0.0.1:${member.port}`;
  const setup = await connect(endpoint);
  const { rpc } = setup.admin;
  for (const name of ['root', 'reader']) {
    await rpc.write(AuthDefinition, 'userAdd', { name, password: name });
    await rpc.write(AuthDefinition, 'roleAdd', { name });
    await rpc.write(AuthDefinition, 'userGrantRole', { user: name, role: name });
  }
  const perm = { key: Buffer.from('large/'), rangeEnd: Buffer.from('large0') };
  await rpc.write(AuthDefinition, 'roleGrantPermission', { name: 'reader', perm });
  await rpc.write(AuthDefinition, 'authEnable', {});
  const { response } = await rpc.read(AuthDefinition, 'authenticate', { name: 'reader', password: 'reader' });
  await setup.close();
  const root = await connect(endpoint, { auth: { user: 'root', password: 'root' } });

  const metadata = new Metadata();
  metadata.set('token', response.token);
  const stream = open(member, encoded(under('large')), metadata);
  await stream.next();
  await root.admin.rpc.write(AuthDefinition, 'userRevokeRole', { name: 'reader', role: 'reader' });
  expect(await refusalOf(rest(stream))).toMatchObject({ code: 7, text: 'etcdserver: permission denied' });
  await root.close();
});
