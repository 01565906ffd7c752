/** Tests that session records round-trip, so that a retried write gets the same reply after a restart. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { ErrorCode } from '../../../../server/lib/quorate-error.ts';
import type { SessionResult, KeyValue, SessionReply, TxnOpResult } from '../../../../server/state/model/result.ts';
import { WINDOW_REPLIES } from '../../../../server/state/session/session-limits.ts';
import { REPLY_SLOTS } from '../../../../server/storage/codec/keys.ts';
import * as codec from '../../../../server/storage/codec/session-codec.ts';
import { range } from '../../node/arbitraries.ts';

const number = fc.oneof(fc.nat(9), fc.maxSafeNat());
const byteString = fc.uint8Array({ maxLength: 9 }).map((bytes) => Buffer.from(bytes).toString('latin1'));
const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
const keyValue: fc.Arbitrary<KeyValue> = fc.record({
  key: byteString,
  value: byteString,
  createRevision: number,
  modRevision: number,
  version: number,
  lease: int64,
});
const prevKv = fc.option(keyValue, { nil: undefined });
const prevKvs = fc.array(keyValue, { maxLength: 3 });
const kind = <K extends string>(name: K): fc.Arbitrary<K> => fc.constant(name);

const { op } = fc.letrec<{ op: TxnOpResult }>((tie) => ({
  op: fc.oneof(
    { depthSize: 'small' },
    fc.record({ kind: kind('put'), revision: number, prevKv }),
    fc.record({ kind: kind('deleteRange'), revision: number, deleted: number, prevKvs }),
    fc.record({ kind: kind('range'), revision: number, query: range, at: fc.record({ main: number, sub: number }) }),
    fc.record({ kind: kind('txn'), succeeded: fc.boolean(), results: fc.array(tie('op'), { maxLength: 3 }) }),
  ),
}));
/** One generator per kind of session result. A reply that cannot be stored would stop the member. */
const results: { readonly [Kind in SessionResult['kind']]: fc.Arbitrary<Extract<SessionResult, { kind: Kind }>> } = {
  put: fc.record({ kind: kind('put'), prevKv }),
  deleteRange: fc.record({ kind: kind('deleteRange'), deleted: number, prevKvs }),
  txn: fc.record({ kind: kind('txn'), succeeded: fc.boolean(), results: fc.array(op, { maxLength: 4 }) }),
  compact: fc.record({ kind: kind('compact') }),
  leaseGrant: fc.record({ kind: kind('leaseGrant'), id: int64, ttlMs: number }),
  leaseRevoke: fc.record({ kind: kind('leaseRevoke') }),
  grantAcquire: fc.record({
    kind: kind('grantAcquire'),
    place: number,
    token: number,
    slots: fc.array(fc.nat(), { maxLength: 3 }),
    change: number,
  }),
  grantRelease: fc.record({ kind: kind('grantRelease'), released: fc.boolean() }),
  grantProclaim: fc.record({ kind: kind('grantProclaim') }),
  void: fc.record({ kind: kind('void') }),
};
const result: fc.Arbitrary<SessionResult> = fc.oneof(...Object.values(results));
const code = fc.constantFrom<ErrorCode[]>('KEY_NOT_FOUND', 'COMPACTED', 'REPLY_TOO_LARGE');
const reply: fc.Arbitrary<SessionReply> = fc.record({
  session: number,
  sequence: number,
  settled: number,
  contactMs: number,
  revision: number,
  outcome: fc.oneof(
    fc.record({ ok: fc.constant(true as const), result }),
    fc.record({ ok: fc.constant(false as const), code, detail: fc.string({ unit: 'grapheme' }) }),
  ),
});

async function readsBack<T>(
  arbitrary: fc.Arbitrary<T>,
  encode: (value: T) => Uint8Array,
  decode: (bytes: Buffer) => T,
): Promise<void> {
  await fc.assert(
    fc.property(arbitrary, (value) => {
      expect(decode(Buffer.from(encode(value)))).toEqual(value);
    }),
    { numRuns: 1000 },
  );
}

describe('the session codec', () => {
  test('round-trips cached replies', () => readsBack(reply, codec.encodeReply, codec.decodeReply));
  test('round-trips sessions', async () => {
    const numbers = { id: number, ttlMs: number, settled: number, applied: number, contactMs: number, user: number };
    const session = fc.record({ ...numbers, clientName: fc.string({ unit: 'grapheme' }) });
    await readsBack(session, codec.encodeSession, codec.decodeSession);
  });
  test('round-trips the replicated clock that expires sessions', async () => {
    const clock = fc.record({ timeMs: number, lastId: number });
    await readsBack(clock, codec.encodeSessionClock, codec.decodeSessionClock);
  });
});

test('decodeReply throws for a reply without a result', () => {
  expect(() => codec.decodeReply(Buffer.alloc(0))).toThrow(RangeError);
});

test('a session can store as many cached replies on disk as in memory', () => {
  expect(REPLY_SLOTS).toBe(WINDOW_REPLIES);
});

test('the record of consecutive put replies keeps its released encoding', () => {
  const outcome = { ok: true, result: { kind: 'put', prevKv: undefined } } as const;
  const stored = { session: 1, sequence: 300, settled: 2, contactMs: 3, revision: 400, outcome, before: 5 };
  const bytes = Buffer.from('080110ac02180220032890033a0212007805', 'hex');
  expect(Buffer.from(codec.encodeReply(stored))).toEqual(bytes);
  expect(codec.decodeReply(bytes)).toEqual(stored);
});

test('isPlain accepts only a successful put without a previous value', async () => {
  await fc.assert(
    fc.property(reply, (stored) => {
      expect(codec.isPlain(stored)).toBe(
        stored.outcome.ok && stored.outcome.result.kind === 'put' && !stored.outcome.result.prevKv,
      );
    }),
  );
});
