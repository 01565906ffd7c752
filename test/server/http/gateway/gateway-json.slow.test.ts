/** Compares the gateway's JSON conversion with that of the protobuf library. */
import { create, type DescField, type DescMessage, fromBinary, ScalarType, toBinary, toJson } from '@bufbuild/protobuf';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { BadJson, messageFromJson } from '../../../../server/http/gateway/json-request.ts';
import { JsonSplitter } from '../../../../server/http/gateway/json-splitter.ts';
import { JsonText } from '../../../../server/http/gateway/json-text.ts';
import { servedServices } from '../../../../server/rpc/client-services.ts';
import { gatewayMethods } from '../../../../server/http/gateway/methods.ts';

const methods = gatewayMethods();

function typeOf(path: string, side: 'request' | 'response' = 'request'): DescMessage {
  const type = methods.get(path)?.[side];
  if (type === undefined) throw new Error(`no ${path}`);
  return type;
}

function read(path: string, json: unknown): unknown {
  const type = typeOf(path);
  const bytes = messageFromJson(type, typeof json === 'string' ? json : JSON.stringify(json));
  return toJson(type, fromBinary(type, bytes), { useProtoFieldName: true });
}

it('the JSON gateway has a path for every etcd RPC except RangeStream', () => {
  const called = new Set([...methods.values()].map(({ path }) => path));
  const missing = servedServices
    .filter(({ fullName }) => !fullName.startsWith('quorate.'))
    .flatMap(({ fullName, methods: ours }) => Object.values(ours).map(({ name }) => `/${fullName}/${name}`))
    .filter((path) => !called.has(path));
  expect(missing).toEqual(['/etcdserverpb.KV/RangeStream']);
});

describe('JSON gateway request parsing', () => {
  it('accepts snake_case and camelCase field names, and ignores unknown fields', () => {
    const request = {
      key: 'Zm9v',
      range_end: 'Zm9w',
      keysOnly: true,
      nonsense: { a: [1] },
      sort_order: 1,
      limit: null,
    };
    expect(read('/v3/kv/range', request)).toEqual({
      key: 'Zm9v',
      range_end: 'Zm9w',
      keys_only: true,
      sort_order: 'ASCEND',
    });
    expect(read('/v3/kv/range', '')).toEqual({});
  });

  it.each([
    ['watch', '{"create_request":{"start_revision":N}}'],
    ['kv/range', '{"revision":N}'],
    ['kv/range', '{"minModRevision":N}'],
    ['kv/range', '{"max_create_revision":N}'],
    ['kv/txn', '{"compare":[{"mod_revision":N}]}'],
    ['kv/txn', '{"success":[{"request_range":{"revision":N}}]}'],
    ['kv/compaction', '{"revision":N}'],
    ['election/resign', '{"leader":{"rev":N}}'],
  ])('rejects a request to %s if the revision in %s is a rounded floating-point number', (path, body) => {
    const send = (number: string): string => JSON.stringify(read(`/v3/${path}`, body.replace('N', number)));
    for (const rounded of ['1.2345678901234e+14', '"1.2345678901234e+14"', '1.25e+014', '1.23456789012345E15'])
      expect(() => send(rounded)).toThrow('is a rounded revision');
    for (const exact of ['123456789012340', '1.23456789012341E14', '1e3', '1e18'])
      expect(send(exact)).toContain(`"${Number(exact)}"`);
  });

  it.each([
    ['kv/txn', '{"compares":[]}', 'TxnRequest has no field "compares": write "compare"'],
    ['kv/txn', '{"compare":null,"Compare":[]}', 'write "compare"'],
    ['kv/txn', '{"compare":[{"mod-revision":1}]}', 'write "mod_revision"'],
    ['kv/txn', '{"failure":[{"request_txn":{"success":[{"request_put":{"leas":1}}]}}]}', 'write "lease"'],
    ['kv/deleterange', '{"RANGE_AND":"YQ=="}', 'write "range_end"'],
    ['lease/grant', '{"ttl":5}', 'write "TTL"'],
    ['lease/keepalive', '{"id":5}', 'write "ID"'],
    ['watch', '{"create_request":{"startrevision":5}}', 'write "start_revision"'],
  ])('rejects a request to %s with the misspelled field in %s', (path, body, advice) => {
    expect(() => read(`/v3/${path}`, body)).toThrow(advice);
  });

  it('ignores a name that resembles a present field, or that differs in two characters', () => {
    const request = { rangeEnd: 'YQ==', range_ends: 1, limited: 1 };
    expect(read('/v3/kv/range', request)).toEqual({ range_end: 'YQ==' });
  });

  it('accepts the mixed spellings of a conditional write by APISIX', () => {
    const compare = [{ key: 'YQ==', target: 'CREATE', createRevision: 0 }];
    expect(read('/v3/kv/txn', { compare, success: [{ requestPut: { key: 'YQ==', prev_kv: true } }] })).toEqual({
      compare: [{ key: 'YQ==', target: 'CREATE', create_revision: '0' }],
      success: [{ request_put: { key: 'YQ==', prev_kv: true } }],
    });
  });

  it('accepts exponent notation in a field that is not a revision', () => {
    expect(read('/v3/kv/range', '{"limit":1e+14,"key":"1e14"}')).toEqual({ limit: '100000000000000', key: '1e14' });
  });

  it('parses 64-bit integers without losing precision', () => {
    const id = '7587862094584023171';
    expect(read('/v3/lease/revoke', `{"ID": ${id}}`)).toEqual({ ID: id });
    expect(read('/v3/lease/revoke', { ID: id })).toEqual({ ID: id });
    expect(read('/v3/lease/grant', '{"TTL":-5,"ID":-9223372036854775808}')).toEqual({
      TTL: '-5',
      ID: '-9223372036854775808',
    });
    // Digits inside strings stay unchanged.
    const name = `a \\": ${id}, b \\\\`;
    expect(read('/v3/auth/user/add', `{"name": "${name}", "password": "${id}"}`)).toEqual({
      name: `a ": ${id}, b \\`,
      password: id,
    });
  });

  it('converts nested messages', () => {
    const txn = {
      compare: [{ key: 'YQ==', target: 'MOD', result: 'EQUAL', mod_revision: 0 }],
      success: [{ requestPut: { key: 'YQ==', value: 'Yg==', what: 1 } }, { request_txn: { failure: [] } }],
    };
    expect(read('/v3/kv/txn', txn)).toEqual({
      compare: [{ key: 'YQ==', target: 'MOD', mod_revision: '0' }],
      success: [{ request_put: { key: 'YQ==', value: 'Yg==' } }, { request_txn: {} }],
    });
  });

  it.each([
    ['{"key":"Zm9v"', 'JSON'],
    ['hello', 'JSON'],
    ['[]', 'RangeRequest'],
    ['7', 'RangeRequest'],
    ['{"key":12}', 'key'],
    ['{"key":1700000000000000000}', 'key: 1700000000000000000 must be a string'],
    ['{"key":"!"}', 'base64'],
    ['{"limit":"x"}', 'limit'],
    ['{"limit":1.5}', 'limit'],
    ['{"limit":99999999999999999999}', 'limit'],
    ['{"sort_order":"UP"}', 'sort_order: "UP" is not one of NONE, ASCEND, DESCEND'],
    ['{"serializable":"true"}', 'serializable'],
    ['{"key":["YQ=="]}', 'key'],
    [`{"key":${'{"a":'.repeat(100_000)}1${'}'.repeat(100_000)}}`, 'key'],
  ])('rejects invalid input with an error that names the problem (%#)', (text, why) => {
    const convert = (): unknown => messageFromJson(typeOf('/v3/kv/range'), text);
    expect(convert).toThrow(BadJson);
    expect(convert).toThrow(why);
  });

  it('stops converting a transaction nested 50,000 levels deep at level 25, to bound the recursion', () => {
    const depth = 50_000;
    const deep = `${'{"success":[{"request_txn":'.repeat(depth)}{}${'}]}'.repeat(depth)}`;
    expect(JSON.stringify(read('/v3/kv/txn', deep)).match(/request_txn/g)?.length).toBe(25);
  });
});

describe('JsonSplitter', () => {
  it('splits concatenated JSON objects at any chunk boundaries', async () => {
    const one = fc.dictionary(fc.string(), fc.oneof(fc.string({ unit: 'grapheme' }), fc.constant({ '}"': ['{\\'] })));
    await fc.assert(
      fc.property(fc.array(one), fc.integer({ min: 1, max: 9 }), (objects, size) => {
        const bytes = Buffer.from(objects.map((object) => JSON.stringify(object)).join(' \n'));
        const splitter = new JsonSplitter(1_000);
        const found: string[] = [];
        for (let at = 0; at < bytes.length; at += size) found.push(...splitter.add(bytes.subarray(at, at + size)));
        splitter.end();
        expect(found.map((text) => JSON.parse(text) as unknown)).toEqual(objects.map((object) => ({ ...object })));
      }),
    );
  });

  it('rejects non-objects, oversized objects and truncated input', () => {
    expect(() => new JsonSplitter(9).add(Buffer.from('{} 7'))).toThrow('cannot begin with "7"');
    expect(() => new JsonSplitter(9).add(Buffer.from('{"a":"bcde'))).toThrow('at most 9 bytes');
    const splitter = new JsonSplitter(9);
    expect(splitter.add(Buffer.from('{}{"a"'))).toEqual(['{}']);
    expect(() => splitter.end()).toThrow('unexpected end');
  });
});

describe('JSON gateway response encoding', () => {
  const scalars: Partial<Record<ScalarType, fc.Arbitrary<unknown>>> = {
    [ScalarType.INT64]: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
    [ScalarType.SINT64]: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
    [ScalarType.UINT64]: fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }),
    [ScalarType.UINT32]: fc.nat(),
    [ScalarType.BOOL]: fc.boolean(),
    [ScalarType.STRING]: fc.string({ unit: 'grapheme' }),
    [ScalarType.BYTES]: fc.uint8Array({ maxLength: 20 }),
  };

  function value(field: DescField, depth: number): fc.Arbitrary<unknown> {
    if (field.message !== undefined) return message(field.message, depth + 1);
    if (field.enum !== undefined) return fc.constantFrom(...field.enum.values.map(({ number }) => number), 77);
    const any = scalars[field.scalar ?? ScalarType.DOUBLE];
    if (any === undefined) throw new Error(`no values for ${field.name}`);
    return fc.oneof(
      any,
      fc.constant(field.scalar === ScalarType.INT64 || field.scalar === ScalarType.SINT64 ? 0n : undefined),
    );
  }

  function message(type: DescMessage, depth = 0): fc.Arbitrary<unknown> {
    const fields = type.members.flatMap((member): [string, fc.Arbitrary<unknown>][] => {
      if (member.kind === 'oneof') {
        const kinds = member.fields.filter((field) => depth < 3 || field.message === undefined);
        if (kinds.length === 0) return [];
        const one = kinds.map((field) =>
          value(field, depth).map((is) => (is === undefined ? undefined : { case: field.localName, value: is })),
        );
        return [[member.localName, fc.oneof(...one)]];
      }
      if (member.message !== undefined && depth >= 3) return [];
      const one = value(member, depth);
      const list = fc.array(
        one.filter((is) => is !== undefined),
        { maxLength: 3 },
      );
      return [[member.localName, member.fieldKind === 'list' ? list : one]];
    });
    return fc.record(Object.fromEntries(fields), { requiredKeys: [] }).map((init) => create(type, init as never));
  }

  it.each([...methods.keys()])('matches the protobuf library for %s, at any chunk size', async (path) => {
    const type = typeOf(path, 'response');
    await fc.assert(
      fc.property(message(type), fc.integer({ min: 1, max: 50 }), (any, length) => {
        const bytes = toBinary(type, any as never);
        const text = new JsonText(type, bytes);
        const pieces: string[] = [];
        for (let piece = text.next(length); piece !== undefined; piece = text.next(length)) pieces.push(piece);
        expect(JSON.parse(pieces.join(''))).toEqual(toJson(type, any as never, { useProtoFieldName: true }));
      }),
      { numRuns: 30 },
    );
  });

  it('encodes a response with 5,000 keys in chunks of bounded size', () => {
    const type = typeOf('/v3/kv/range', 'response');
    const kvs = Array.from({ length: 5_000 }, () => ({ key: Buffer.alloc(30), value: Buffer.alloc(99) }));
    const text = new JsonText(type, toBinary(type, create(type, { kvs } as never)));
    const lengths: number[] = [];
    for (let piece = text.next(1_000); piece !== undefined; piece = text.next(1_000)) lengths.push(piece.length);
    expect(Math.max(...lengths)).toBeLessThan(1_200);
    expect(lengths.length).toBeGreaterThan(800);
  });
});
