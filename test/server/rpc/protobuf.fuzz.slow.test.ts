/** Fuzzes the hand-written protobuf readers of the server and the client, and compares their results with the generated code's. */
import { DeleteRangeResponse, PutResponse, RangeResponse, TxnResponse } from '../../../proto/gen/etcd/kv.ts';
import { LeaseKeepAliveRequest } from '../../../proto/gen/etcd/lease.ts';
import { WatchResponse } from '../../../proto/gen/etcd/watch.ts';
import { LogCommand } from '../../../proto/gen/quorate/internal/command.ts';
import { PeerFrame } from '../../../proto/gen/quorate/internal/peer.ts';
import { Entry, EntryKind } from '../../../proto/gen/quorate/internal/raft.ts';
import { StoredKeyValue } from '../../../proto/gen/quorate/internal/storage.ts';
import { ClientFrame, ServerFrame } from '../../../proto/gen/quorate/v1/session.ts';
import { describe, expect, test } from 'vitest';
import { leaseIdFrom } from '../../../client/core/ids.ts';
import { ResponseReader } from '../../../client/wire/response-reader.ts';
import { MalformedMessage as MalformedResponse } from '../../../client/wire/byte-reader.ts';
import { readDelete, readPutWithPrev, readRange } from '../../../client/wire/kv-responses.ts';
import { eachReply, FAILURE_FIELD, readFailure, serverFrame } from '../../../client/wire/server-frames.ts';
import { readTxn } from '../../../client/wire/txn-wire.ts';
import { readWatchResponse } from '../../../client/wire/watch-wire.ts';
import { readPut as readLoggedPut } from '../../../server/node/codec/put-codec.ts';
import { decodeRenewal } from '../../../server/rpc/lease/renewal-codec.ts';
import { readAppendFrame } from '../../../server/rpc/peer/append-frame.ts';
import { decodeRequestNumbers } from '../../../server/rpc/session/frame-admission.ts';
import { readClientFrame } from '../../../server/rpc/session/session-frames.ts';
import { decodeMessage, encodeMessage, MalformedMessage, type MessageType } from '../../../server/rpc/framing/codec.ts';
import { FLAT, type MessageShape } from '../../../server/rpc/framing/wire-check.ts';
import { decodeRevision } from '../../../server/storage/codec/revision-codec.ts';
import { fuzz } from '../../harness/fuzz.ts';

const key = Buffer.from('key');
const value = Buffer.from('value');
const kv = { key, value, createRevision: 2n, modRevision: 300n, version: 4n, lease: -5n };
const header = { clusterId: 1n, revision: 300n };
const put = { key, value, prevKv: true, ignoreValue: true, ignoreLease: true };

function encoded<T>(type: MessageType<T> & { fromPartial(fields: never): T }, fields: object): Buffer {
  return encodeMessage(type, type.fromPartial(fields as never));
}

/** Makes results comparable: bytes become Latin-1 strings and integers become bigints, at any depth. */
function normalized(result: unknown): unknown {
  if (result instanceof Uint8Array) return Buffer.from(result).toString('latin1');
  if (typeof result === 'number') return BigInt(result);
  if (Array.isArray(result)) return result.map(normalized);
  if (typeof result !== 'object' || result === null) return result;
  return Object.fromEntries(Object.entries(result).map(([name, field]) => [name, normalized(field)]));
}

describe("the server's fast protobuf decoders match the generated code or fall back to it", () => {
  /** `generated` throws for a malformed message, which the fast path must therefore decline. */
  function compare(
    valid: Buffer,
    fast: (input: Buffer) => unknown,
    generated: (input: Buffer) => unknown,
  ): Promise<void> {
    expect(fast(valid)).toBeDefined();
    return fuzz(valid, (input) => {
      const result = fast(input);
      if (result !== undefined) expect(normalized(result)).toEqual(normalized(generated(input)));
    });
  }

  test('for fuzzed lease renewals', () => {
    const read = (input: Buffer): bigint | undefined => {
      const id = attempt(() => decodeRenewal(input).ID, MalformedMessage);
      return id instanceof Error ? undefined : id;
    };
    return compare(
      encoded(LeaseKeepAliveRequest, { ID: -5n }),
      read,
      (input) => decodeMessage(LeaseKeepAliveRequest, input).ID,
    );
  });

  test('for fuzzed session frames', () => {
    const request = { number: 1n, sequence: 300n, timeoutMs: 5_000, request: { $case: 'put', value: put } };
    const requests = [request, { ...request, traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01` }];
    const read = (input: Buffer): unknown => {
      const frame = attempt(() => readClientFrame(input), MalformedMessage);
      if (frame instanceof Error || frame.kind !== 'requests') return undefined;
      return { settled: frame.settled, requests: frame.requests.map((sized) => sized.request) };
    };
    return compare(
      encoded(ClientFrame, { frame: { $case: 'requests', value: { requests, settled: 7n } } }),
      read,
      (input) => decodeMessage(ClientFrame, input).frame?.value,
    );
  });

  test('for fuzzed puts in the Raft log', () => {
    const origin = {
      id: { member: 9n, boot: 1n, seq: 300n },
      stamp: { session: 1n, sequence: 2n, settled: 1n },
      caller: 3n,
    };
    return compare(
      encoded(LogCommand, { version: 1, ...origin, command: { $case: 'put', value: put } }),
      readLoggedPut,
      (input) => {
        const { id, stamp, caller, command } = decodeMessage(LogCommand, input);
        return { id, stamp, caller, command: command?.$case === 'put' && { kind: 'put', ...command.value } };
      },
    );
  });

  test('for fuzzed append requests', () => {
    const entry = encoded(Entry, { term: 2n, index: 300n, kind: EntryKind.NORMAL, data: value });
    const message = {
      $case: 'appendRequest',
      value: { prevIndex: 299n, prevTerm: 1n, entries: [entry, entry], commit: 7n },
    };
    const messages = [{ from: 1n, to: 2n, term: 2n, message }];
    return compare(
      encoded(PeerFrame, { frame: { $case: 'messages', value: { messages } } }),
      readAppendFrame,
      (input) => {
        const { frame } = decodeMessage(PeerFrame, input);
        const [sent] = frame?.$case === 'messages' ? frame.value.messages : [];
        if (sent?.message?.$case !== 'appendRequest') return frame;
        const entries = sent.message.value.entries
          .map((bytes) => decodeMessage(Entry, bytes))
          .map((fields) => ({ ...fields, kind: fields.kind === EntryKind.NORMAL && 'normal' }));
        return { ...sent, ...sent.message.value, type: 'appendRequest', message: undefined, entries };
      },
    );
  });

  test('for fuzzed stored revisions', () => {
    const read = (input: Buffer): unknown => {
      const decoded = attempt(() => decodeRevision(input), Error);
      return decoded instanceof Error || decoded.tombstone ? undefined : decoded.kv;
    };
    return compare(encoded(StoredKeyValue, kv), read, (input) => ({
      ...StoredKeyValue.decode(input),
      tombstone: undefined,
      deleteCause: undefined,
    }));
  });
});

describe("the client's protobuf decoders match the generated code or throw MalformedMessage", () => {
  /**
   * The readers skip fields that they do not need, so they may accept a malformed message. They merge repeated headers, which the
   * generated code replaces, so revisions are compared only after the generated code has encoded the message again. Reading that
   * encoding may fail only with `rejections`.
   */
  function compare<T>(
    type: MessageType<T> & { fromPartial(fields: never): T },
    fields: object,
    shape: MessageShape,
    read: (input: Buffer) => object,
    expected: (message: T) => object,
    rejections = /above 2\^53/,
  ): Promise<void> {
    return fuzz(encoded(type, fields), (input) => {
      const result = attempt(() => read(input), MalformedResponse);
      const message = attempt(() => decodeMessage(type, input, shape), MalformedMessage);
      if (message instanceof Error) return;
      const wanted = normalized(expected(message)) as object;
      if (!(result instanceof Error))
        expect(normalized(result)).toMatchObject({ ...wanted, revision: expect.anything() });
      const again = attempt(() => read(encodeMessage(type, message)), MalformedResponse);
      if (again instanceof Error) expect(again.message).toMatch(rejections);
      else expect(normalized(again)).toMatchObject(wanted);
    });
  }

  const entryOf = ({ key: keyBytes, lease, ...rest }: RangeResponse['kvs'][number]): object => ({
    ...rest,
    keyBytes,
    lease: lease === 0n ? undefined : leaseIdFrom(lease),
  });
  const revisionOf = (message: Pick<PutResponse, 'header'>): object => ({ revision: message.header?.revision ?? 0n });

  test('for fuzzed range responses', () =>
    compare(
      RangeResponse,
      { header, kvs: [kv, kv], more: true, count: 9n },
      { 1: FLAT, 2: FLAT },
      (input) => readRange(new ResponseReader(input)),
      (message) => ({
        ...revisionOf(message),
        entries: message.kvs.map(entryOf),
        more: message.more,
        count: message.count,
      }),
    ));

  test('for fuzzed put responses', () =>
    compare(
      PutResponse,
      { header, prevKv: kv },
      { 1: FLAT, 2: FLAT },
      (input) => readPutWithPrev(new ResponseReader(input)),
      (message) => ({ ...revisionOf(message), prev: message.prevKv === undefined ? null : entryOf(message.prevKv) }),
    ));

  test('for fuzzed delete responses', () =>
    compare(
      DeleteRangeResponse,
      { header, deleted: 2n, prevKvs: [kv, kv] },
      { 1: FLAT, 3: FLAT },
      (input) => readDelete(new ResponseReader(input), true),
      (message) => ({ ...revisionOf(message), deleted: message.deleted, prev: message.prevKvs.map(entryOf) }),
    ));

  test('for fuzzed transaction responses', () => {
    const responses = [{ response: { $case: 'responseRange', value: { header, kvs: [kv] } } }];
    const ops = [{ kind: 'getOne', key }] as const;
    return compare(
      TxnResponse,
      { header, succeeded: true, responses },
      { 1: FLAT, 3: { 1: { 1: FLAT, 2: FLAT } } },
      (input) => readTxn(new ResponseReader(input), ops, ops),
      (message) => ({
        ...revisionOf(message),
        succeeded: message.succeeded,
        results: message.responses.map(({ response }) => {
          const found = response?.$case === 'responseRange' ? response.value.kvs.at(-1) : undefined;
          return found === undefined ? null : entryOf(found);
        }),
      }),
      // The responses may not match the operations, or one may be empty.
      /above 2\^53|operation|ends too early/,
    );
  });

  test('for fuzzed watch responses', () => {
    const events = [
      { kv, prevKv: kv },
      { type: 1, kv },
    ];
    const fields = {
      header,
      watchId: 3n,
      created: true,
      canceled: true,
      compactRevision: 2n,
      cancelReason: 'why',
      events,
    };
    return compare(
      WatchResponse,
      fields,
      { 1: FLAT, 11: { 2: FLAT, 3: FLAT } },
      (input) => readWatchResponse(input, 0),
      (message) => ({
        ...revisionOf(message),
        watchId: message.watchId,
        created: message.created,
        canceled: message.canceled,
        compactRevision: message.compactRevision,
        events: message.events.map((event) => ({
          ...(event.kv &&
            (event.type === 1
              ? { keyBytes: event.kv.key, revision: event.kv.modRevision }
              : { kv: entryOf(event.kv) })),
          ...(event.prevKv && { prev: entryOf(event.prevKv) }),
        })),
      }),
    );
  });

  test('for fuzzed session frames', () => {
    const replies = [
      { number: 300n, reply: { $case: 'range', value: { header, kvs: [kv] } } },
      { number: 301n, reply: { $case: 'failure', value: { code: 'TIMEOUT', retryable: true } } },
    ];
    const read = (input: Buffer): object => {
      const numbers: number[] = [];
      const frame = serverFrame(input);
      if (frame.kind === 'replies') {
        eachReply(frame.bytes, 0, (number, field, reader) => {
          numbers.push(number);
          // The generated code skips an unknown field, so its content may be anything.
          attempt(() => (field === FAILURE_FIELD ? readFailure(reader) : readRange(reader)), MalformedResponse);
        });
      }
      return { numbers, revision: 0 };
    };
    return compare(
      ServerFrame,
      { frame: { $case: 'replies', value: { replies } } },
      { 2: { 1: { 2: FLAT, 3: { 1: FLAT, 2: FLAT } } } },
      read,
      ({ frame }) => ({ numbers: frame?.$case === 'replies' ? frame.value.replies.map(({ number }) => number) : [] }),
    );
  });
});

describe('session frames that fuzzing has found', () => {
  test.each([
    ['requests', '1000', { kind: 'unknown' }],
    ['open', '0800', { kind: 'unknown' }],
    ['a request', '12020800', { kind: 'requests', requests: [], settled: 0n }],
    ['settled', '120412020a00', { kind: 'requests', requests: [], settled: 0n }],
  ])('the server skips %s with the wrong wire type', (_, hex, frame) => {
    expect(readClientFrame(Buffer.from(hex, 'hex'))).toEqual(frame);
  });

  test('the server skips a sequence with the wrong wire type in a request that it refuses', () => {
    const request = Buffer.concat([Buffer.from('08071228', 'hex'), Buffer.alloc(40, 8)]);
    expect(decodeRequestNumbers(request)).toMatchObject({ number: 7n, sequence: 0n });
  });

  const replies = [{ number: 7n, reply: { $case: 'put', value: { header } } }];
  const frame = encoded(ServerFrame, { frame: { $case: 'replies', value: { replies } } });

  test('the client reads replies that follow an unknown field', () => {
    const input = Buffer.concat([Buffer.from('7801', 'hex'), frame]);
    const numbers: number[] = [];
    const read = serverFrame(input);
    if (read.kind === 'replies') eachReply(read.bytes, 0, (number) => numbers.push(number));
    expect(numbers).toEqual([7]);
  });

  test('the client uses the last of two frame types', () => {
    const leadership = encoded(ServerFrame, { frame: { $case: 'leadership', value: {} } });
    expect(serverFrame(Buffer.concat([frame, leadership])).kind).toBe('leadership');
  });
});

/** Returns an error of the given class instead of throwing it. */
function attempt<T>(read: () => T, rejection: new (message: string) => Error): T | Error {
  try {
    return read();
  } catch (error: unknown) {
    if (error instanceof rejection) return error;
    throw error;
  }
}
