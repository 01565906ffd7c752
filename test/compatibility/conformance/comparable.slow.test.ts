import type { KeyValue } from '../../../proto/gen/etcd/mvcc.ts';
import { describe, expect, it } from 'vitest';
import type { Answer, Call } from './call.ts';
import { areEqual } from './comparable.ts';
import { noBytes } from './key-space.ts';
import { plainRange } from './range-generator.ts';
import { plainPut } from './txn-generator.ts';

const header = { clusterId: 11n, memberId: 22n, revision: 33n, raftTerm: 44n };
const innerHeader = { clusterId: 0n, memberId: 0n, revision: 33n, raftTerm: 0n };

function keyValue(key: string, overrides: Partial<KeyValue> = {}): KeyValue {
  const revisions = { createRevision: 5n, modRevision: 7n, version: 3n };
  return { key: Buffer.from(key), value: Buffer.from('v'), lease: 9n, ...revisions, ...overrides };
}

const rangeCall = { kind: 'range', request: plainRange(Buffer.from('a')) } as const;
const putCall = { kind: 'put', request: plainPut(Buffer.from('a'), noBytes) } as const;
const deleteCall = {
  kind: 'deleteRange',
  request: { key: Buffer.from('a'), rangeEnd: noBytes, prevKv: true },
} as const;
const compactCall = { kind: 'compact', request: { revision: 3n, physical: false } } as const;
const txnCall: Call = {
  kind: 'txn',
  request: {
    compare: [],
    success: [
      { request: { $case: 'requestRange', value: rangeCall.request } },
      { request: { $case: 'requestPut', value: putCall.request } },
      { request: { $case: 'requestDeleteRange', value: deleteCall.request } },
      {
        request: {
          $case: 'requestTxn',
          value: {
            compare: [],
            success: [{ request: { $case: 'requestRange', value: rangeCall.request } }],
            failure: [],
          },
        },
      },
    ],
    failure: [],
  },
};

const rangeMessage = { header, kvs: [keyValue('a'), keyValue('b')], more: true, count: 4n };
const innerRange = { ...rangeMessage, header: innerHeader };

const answers: readonly (readonly [string, Call, Answer])[] = [
  ['range', rangeCall, { ok: true, response: { kind: 'range', message: rangeMessage } }],
  ['put', putCall, { ok: true, response: { kind: 'put', message: { header, prevKv: keyValue('a') } } }],
  [
    'deleteRange',
    deleteCall,
    { ok: true, response: { kind: 'deleteRange', message: { header, deleted: 1n, prevKvs: [keyValue('a')] } } },
  ],
  ['compact', compactCall, { ok: true, response: { kind: 'compact', message: { header } } }],
  [
    'txn',
    txnCall,
    {
      ok: true,
      response: {
        kind: 'txn',
        message: {
          header,
          succeeded: true,
          responses: [
            { response: { $case: 'responseRange', value: innerRange } },
            { response: { $case: 'responsePut', value: { header: innerHeader, prevKv: keyValue('a') } } },
            {
              response: {
                $case: 'responseDeleteRange',
                value: { header: innerHeader, deleted: 1n, prevKvs: [keyValue('a')] },
              },
            },
            {
              response: {
                $case: 'responseTxn',
                value: {
                  header: { ...innerHeader, revision: 0n },
                  succeeded: true,
                  responses: [{ response: { $case: 'responseRange', value: innerRange } }],
                },
              },
            },
          ],
        },
      },
    },
  ],
  ['error', putCall, { ok: false, code: 3, text: 'etcdserver: key is not provided' }],
];

/** Every copy of `value` in which one leaf has another value, or one list is shorter or longer: of the same shape. */
function alterations<T>(value: T, path = ''): readonly { readonly path: string; readonly altered: T }[] {
  const given = (altered: unknown): { path: string; altered: T } => ({ path, altered: altered as T });
  if (Buffer.isBuffer(value)) return [given(Buffer.concat([value, Buffer.from([0])]))];
  if (typeof value === 'bigint') return [given(value + 1n)];
  if (typeof value === 'number') return [given(value + 1)];
  if (typeof value === 'boolean') return [given(!value)];
  if (typeof value === 'string') return [given(`${value}.`)];
  if (typeof value !== 'object' || value === null) return [];
  const copy = (key: string, replaced: unknown): T =>
    (Array.isArray(value) ? value.with(Number(key), replaced) : { ...value, [key]: replaced }) as T;
  const nested = Object.entries(value).flatMap(([key, field]) =>
    alterations(field, `${path}.${key}`).map((one) => ({ path: one.path, altered: copy(key, one.altered) })),
  );
  return Array.isArray(value) ? [given(value.slice(0, -1)), given([...value, value[0]]), ...nested] : nested;
}

const freePaths = ['clusterId', 'memberId', 'raftTerm'].map((field) => `.response.message.header.${field}`);
const discriminants = /\.(kind|ok|\$case)$/;

describe('comparison of Quorate and etcd responses', () => {
  it.each(answers)('%s: a response equals itself', (_name, call, answer) => {
    expect(areEqual(call, answer, answer)).toBe(true);
  });

  it.each(answers)('%s: detects a change in any single field', (_name, call, answer) => {
    const altered = alterations(answer).filter(({ path }) => !freePaths.includes(path) && !discriminants.test(path));
    expect(altered.length).toBeGreaterThan(0);
    expect(altered.filter((one) => areEqual(call, answer, one.altered)).map((one) => one.path)).toEqual([]);
  });

  it.each(answers)('%s: ignores the cluster ID, member ID and term in the header', (_name, call, answer) => {
    const free = alterations(answer).filter(({ path }) => freePaths.includes(path));
    expect(free).toHaveLength(answer.ok ? 3 : 0);
    for (const { path, altered } of free) expect(areEqual(call, answer, altered), path).toBe(true);
  });

  it('distinguishes a missing header from an empty header', () => {
    const message = { prevKv: undefined };
    const empty = { clusterId: 0n, memberId: 0n, revision: 0n, raftTerm: 0n };
    const missing: Answer = { ok: true, response: { kind: 'put', message: { ...message, header: undefined } } };
    const present: Answer = { ok: true, response: { kind: 'put', message: { ...message, header: empty } } };
    expect(areEqual(putCall, missing, present)).toBe(false);
  });

  it('ignores the wording of the gRPC message size error, but not the sizes in it', () => {
    const refusal = (text: string): Answer => ({ ok: false, code: 8, text });
    const etcd = refusal('grpc: received message larger than max (9 vs. 8)');
    expect(areEqual(putCall, etcd, refusal('Received message larger than max (9 vs 8)'))).toBe(true);
    expect(areEqual(putCall, etcd, refusal('Received message larger than max (9 vs 7)'))).toBe(false);
    expect(areEqual(putCall, etcd, refusal('message larger than max: 9 of 8.'))).toBe(false);
  });

  it('distinguishes an error from a success', () => {
    for (const [, call, answer] of answers.filter(([, , one]) => one.ok)) {
      expect(areEqual(call, answer, { ok: false, code: 0, text: '' })).toBe(false);
    }
  });
});

describe('comparison of sorted Range responses from Quorate and etcd', () => {
  const byVersion: Call = { kind: 'range', request: { ...plainRange(Buffer.from('a')), sortTarget: 1, sortOrder: 1 } };

  function answerOf(keys: string, versions: string, more = false, count = BigInt(keys.length)): Answer {
    const kvs = Array.from(keys, (key, n) => keyValue(key, { version: BigInt(versions[n] ?? 0) }));
    return { ok: true, response: { kind: 'range', message: { header, kvs, more, count } } };
  }

  it('ignores the order of ties among more than 12 keys, where etcd sorts unstably', () => {
    expect(
      areEqual(byVersion, answerOf('abcdefghijklm', '1111112222222'), answerOf('fedcbagmlkjih', '1111112222222')),
    ).toBe(true);
  });

  it("detects reordered keys with equal sort values among up to 12 keys, where etcd's order is deterministic", () => {
    expect(
      areEqual(byVersion, answerOf('abcdefghijkl', '111111222222'), answerOf('bacdefghijkl', '111111222222')),
    ).toBe(false);
  });

  it('detects reordered keys whose sort values differ', () => {
    expect(
      areEqual(byVersion, answerOf('abcdefghijklm', '1111112222222'), answerOf('abcdeghijklmf', '1111122222221')),
    ).toBe(false);
  });

  it('detects reordered keys of equal version when the sort target is the key', () => {
    const byKey: Call = { kind: 'range', request: plainRange(Buffer.from('a')) };
    expect(
      areEqual(byKey, answerOf('abcdefghijklm', '1111112222222'), answerOf('bacdefghijklm', '1111112222222')),
    ).toBe(false);
  });

  it('allows different keys among equal sort values if the limit returns only some of those keys', () => {
    const cut = answerOf('abcdef', '111222', true, 20n);
    expect(areEqual(byVersion, cut, answerOf('bacxyz', '111222', true, 20n))).toBe(true);
    expect(areEqual(byVersion, cut, answerOf('bacxy', '11122', true, 20n))).toBe(false);
    expect(areEqual(byVersion, cut, answerOf('abxdef', '111222', true, 20n))).toBe(false);
  });

  it('also ignores the order of ties inside a Txn response', () => {
    const request = { ...plainRange(Buffer.from('a')), sortTarget: 1, sortOrder: 1 } as const;
    const txn: Call = {
      kind: 'txn',
      request: { compare: [], success: [], failure: [{ request: { $case: 'requestRange', value: request } }] },
    };
    const within = (answer: Answer): Answer => {
      if (!answer.ok || answer.response.kind !== 'range') throw new Error('a range is wanted');
      const responses = [{ response: { $case: 'responseRange', value: answer.response.message } } as const];
      return { ok: true, response: { kind: 'txn', message: { header, succeeded: false, responses } } };
    };
    const inOrder = within(answerOf('abcdefghijklm', '1111112222222'));
    expect(areEqual(txn, inOrder, within(answerOf('bacdefghijklm', '1111112222222')))).toBe(true);
    expect(areEqual(txn, inOrder, within(answerOf('abcdeghijklmf', '1111122222221')))).toBe(false);
  });
});
