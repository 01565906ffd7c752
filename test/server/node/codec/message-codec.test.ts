import * as wire from '../../../../proto/gen/quorate/internal/raft.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { InvariantError } from '../../../../common/assert.ts';
import { WireWriter } from '../../../../server/lib/wire-writer.ts';
import { appendSize, writeAppend } from '../../../../server/node/codec/append-codec.ts';
import { messageFromWire, messageToWire } from '../../../../server/node/codec/message-codec.ts';
import type { AppendRequest, Message } from '../../../../server/raft/types.ts';
import { entry, message } from '../arbitraries.ts';

/** Encodes a message, by hand where the server does, and decodes it with the generated codec. */
function overTheWire(sent: Message): Message | undefined {
  const bytes =
    sent.type === 'appendRequest' ? encodeAppend(sent) : wire.RaftMessage.encode(messageToWire(sent)).finish();
  return messageFromWire(wire.RaftMessage.decode(bytes));
}

function encodeAppend(sent: AppendRequest): Buffer {
  const writer = new WireWriter();
  writer.begin(appendSize(sent));
  writeAppend(writer, sent);
  return writer.take();
}

describe('Raft message codec', () => {
  it('round-trips every message type', async () => {
    const seen = new Set<string>();
    await fc.assert(
      fc.property(message, (sent) => {
        seen.add(sent.type);
        expect(overTheWire(sent)).toEqual(sent);
      }),
      { numRuns: 2000 },
    );
    expect(seen.size).toBe(10);
  });

  it('encodes entry data given as a plain Uint8Array', async () => {
    await fc.assert(
      fc.property(fc.array(entry, { maxLength: 5 }), (entries) => {
        const plain = entries.map((sent) => ({ ...sent, data: new Uint8Array(sent.data) }));
        const append = {
          type: 'appendRequest',
          from: 1n,
          to: 2n,
          term: 3,
          prevIndex: 4,
          prevTerm: 2,
          commit: 4,
        } as const;
        expect(overTheWire({ ...append, entries: plain })).toEqual({ ...append, entries });
      }),
    );
  });

  it('returns undefined for an unknown message type', () => {
    expect(messageFromWire({ from: 1n, to: 2n, term: 3n, message: undefined })).toBeUndefined();
  });

  it('throws RangeError for an unsafe integer', () => {
    const huge = 2n ** 60n;
    const heartbeat = { $case: 'heartbeat', value: { commit: huge, readToken: 0n, view: undefined } } as const;
    expect(() => messageFromWire({ from: 1n, to: 2n, term: 3n, message: heartbeat })).toThrow(RangeError);
    expect(() =>
      messageFromWire({ from: 1n, to: 2n, term: huge, message: { $case: 'timeoutNow', value: { isSlow: false } } }),
    ).toThrow(RangeError);
  });

  it('rejects InstallSnapshot without metadata', () => {
    const install = { $case: 'installSnapshot', value: { meta: undefined } } as const;
    expect(() => messageFromWire({ from: 1n, to: 2n, term: 3n, message: install })).toThrow(InvariantError);
  });
});
