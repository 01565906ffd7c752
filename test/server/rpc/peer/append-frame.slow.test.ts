/** The hand-written codec for append frames agrees with the generated code, for any input. */
import { PeerFrame } from '../../../../proto/gen/quorate/internal/peer.ts';
import { Entry as WireEntry, EntryKind } from '../../../../proto/gen/quorate/internal/raft.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { messageFromWire } from '../../../../server/node/codec/message-codec.ts';
import type { AppendRequest, Entry, Message } from '../../../../server/raft/types.ts';
import { encodeAppendFrame as encodePieces, readAppendFrame } from '../../../../server/rpc/peer/append-frame.ts';
import { messagesFrom } from '../../../../server/rpc/peer/peer-frames.ts';
import { message } from '../../node/arbitraries.ts';
import { damaged, safeNumber } from '../../storage/wire-arbitraries.ts';
import { runs } from '../../../harness/seed.ts';

const isAppend = (any: Message): any is AppendRequest => any.type === 'appendRequest';
const append = fc
  .tuple(message.filter(isAppend), safeNumber, safeNumber)
  .map(([any, term, commit]): AppendRequest => ({ ...any, term, commit }));
const data = fc.uint8Array({ minLength: 1, maxLength: 300 }).map((array) => Buffer.from(array));
const id = { term: safeNumber.map((term) => term || 1), index: safeNumber.map((index) => index || 1) };
const commonEntry: fc.Arbitrary<Entry> = fc.record({ ...id, kind: fc.constant('normal' as const), data });
const commonAppend = fc
  .tuple(append, fc.array(commonEntry, { maxLength: 20 }))
  .map(([any, entries]): AppendRequest => ({ ...any, entries }));

const encodeAppendFrame = (sent: AppendRequest): Buffer => Buffer.concat(encodePieces(sent));

const kinds = { normal: EntryKind.NORMAL, noop: EntryKind.NOOP, conf: EntryKind.CONF } as const;

function generatedEntry(entry: Entry): Buffer {
  const { term, index, kind } = entry;
  const conf =
    entry.kind === 'conf' ? { voters: [...entry.conf.voters], learners: [...entry.conf.learners] } : undefined;
  const numbers = { term: BigInt(term), index: BigInt(index), kind: kinds[kind] };
  return Buffer.from(WireEntry.encode({ ...numbers, data: Buffer.from(entry.data), conf }).finish());
}

function generated({ from, to, term, prevIndex, prevTerm, entries, commit }: AppendRequest): Buffer {
  const numbers = { prevIndex: BigInt(prevIndex), prevTerm: BigInt(prevTerm), commit: BigInt(commit) };
  const value = { ...numbers, entries: entries.map(generatedEntry) };
  const messages = [{ from, to, term: BigInt(term), message: { $case: 'appendRequest', value } as const }];
  return Buffer.from(PeerFrame.encode({ frame: { $case: 'messages', value: { messages } } }).finish());
}

function readByGenerated(bytes: Buffer): readonly (Message | undefined)[] {
  const { frame } = PeerFrame.decode(bytes);
  return frame?.$case === 'messages' ? frame.value.messages.map(messageFromWire) : [];
}

describe('the fast codec for Raft append messages', () => {
  it('produces the same bytes as the generated encoder', async () => {
    await fc.assert(
      fc.property(fc.oneof(append, commonAppend), (sent) => {
        expect(encodeAppendFrame(sent).equals(generated(sent))).toBe(true);
      }),
      { numRuns: runs({ always: 300, nightly: 1_000 }) },
    );
  });

  it('does not copy large entries', () => {
    const [small, large] = [Buffer.alloc(1_000, 's'), Buffer.alloc(100_000, 'l')];
    const entries = [small, large, large, small].map(
      (data, place): Entry => ({ term: 1, index: place + 1, kind: 'normal', data }),
    );
    const sent: AppendRequest = {
      type: 'appendRequest',
      from: 1n,
      to: 2n,
      term: 1,
      prevIndex: 0,
      prevTerm: 0,
      entries,
      commit: 3,
    };
    expect(encodePieces(sent).filter(({ buffer }) => buffer === large.buffer)).toHaveLength(2);
    expect(
      encodePieces(sent).reduce((sum, { buffer }) => sum + (buffer === large.buffer ? 0 : buffer.byteLength), 0),
    ).toBeLessThan(200_000);
    expect(encodeAppendFrame(sent).equals(generated(sent))).toBe(true);
  });

  it('round-trips every message, and decodes normal entries without the generated code', async () => {
    await fc.assert(
      fc.property(append, (sent) => {
        expect(messagesFrom(encodeAppendFrame(sent))).toEqual([{ kind: 'raft', message: sent }]);
      }),
    );
    await fc.assert(
      fc.property(commonAppend, (sent) => {
        expect(readAppendFrame(encodeAppendFrame(sent))).toEqual(sent);
      }),
    );
  });

  it('matches the generated decoder on corrupt input, or falls back to it', async () => {
    await fc.assert(
      fc.property(damaged(fc.oneof(append, commonAppend).map(encodeAppendFrame)), (bytes) => {
        const read = readAppendFrame(bytes);
        if (read !== undefined) expect(readByGenerated(bytes)).toEqual([read]);
      }),
      { numRuns: runs({ always: 1_000, nightly: 3_000 }) },
    );
  });
});
