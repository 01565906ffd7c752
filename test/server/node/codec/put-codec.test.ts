/** Tests that the hand-written put codec encodes and decodes exactly like the generated one. */
import { LogCommand, type Stamp as WireStamp } from '../../../../proto/gen/quorate/internal/command.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeCommand, encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import type { ProposalId } from '../../../../server/node/codec/logged-command.ts';
import { encodePut, readPut } from '../../../../server/node/codec/put-codec.ts';
import type { PutCommand, Stamp } from '../../../../server/state/model/command.ts';
import { damaged, safeNumber } from '../../storage/wire-arbitraries.ts';
import { memberId, stamp } from '../arbitraries.ts';

const byteString = fc.uint8Array({ maxLength: 200 }).map((array) => Buffer.from(array).toString('latin1'));
const proposalId: fc.Arbitrary<ProposalId> = fc.record({ member: memberId, boot: safeNumber, seq: safeNumber });
const put: fc.Arbitrary<PutCommand> = fc.record({
  kind: fc.constant('put' as const),
  key: byteString,
  value: byteString,
  lease: fc.constant(0n),
  prevKv: fc.boolean(),
  ignoreValue: fc.boolean(),
  ignoreLease: fc.boolean(),
});

/** Most commands have no caller. */
const caller = fc.oneof(fc.constant(0), safeNumber);
const anyStamp = fc.option(stamp, { nil: undefined });

function generated(
  { member, boot, seq }: ProposalId,
  { key, value, lease, ...flags }: PutCommand,
  written?: Stamp,
  caller = 0,
): Buffer {
  const { prevKv, ignoreValue, ignoreLease } = flags;
  const bare = { key: Buffer.from(key, 'latin1'), value: Buffer.from(value, 'latin1'), lease };
  const message: LogCommand = {
    version: 1,
    id: { member, boot: BigInt(boot), seq: BigInt(seq) },
    command: { $case: 'put', value: { ...bare, prevKv, ignoreValue, ignoreLease } },
    stamp: written && wireStamp(written),
    caller: BigInt(caller),
    reserve: 0,
  };
  return Buffer.from(LogCommand.encode(message).finish());
}

function wireStamp({ session, sequence, settled }: Stamp): WireStamp {
  return { session: BigInt(session), sequence: BigInt(sequence), settled: BigInt(settled) };
}

describe('hand-written put codec', () => {
  it('encodes the same bytes as the generated protobuf codec', async () => {
    await fc.assert(
      fc.property(proposalId, put, anyStamp, caller, (id, command, written, by) => {
        expect(encodePut(id, command, written, by)).toEqual(generated(id, command, written, by));
        expect(encodeCommand(id, command, { stamp: written, caller: by })).toEqual(generated(id, command, written, by));
      }),
      { numRuns: 1000 },
    );
  });

  it('decodes puts without a lease, and leaves the others to the generated codec', async () => {
    await fc.assert(
      fc.property(proposalId, put, stamp, caller, (id, command, written, by) => {
        expect(readPut(encodePut(id, command))).toEqual({ id, command, caller: 0 });
        expect(readPut(encodePut(id, command, undefined, by))).toEqual({ id, command, caller: by });
        expect(readPut(encodePut(id, command, written, by))).toEqual({ id, command, stamp: written, caller: by });
        expect(readPut(new Uint8Array(encodePut(id, command)))).toEqual({ id, command, caller: 0 });
        const leased = generated(id, { ...command, lease: 5n });
        expect(readPut(leased)).toBeUndefined();
        expect(decodeCommand(leased)).toEqual({ id, command: { ...command, lease: 5n }, caller: 0 });
      }),
    );
  });

  it('decodes mutated input like the generated codec, or falls back to it', async () => {
    const written = fc.tuple(proposalId, put, anyStamp, caller).map((parts) => encodePut(...parts));
    await fc.assert(
      fc.property(damaged(written), (bytes) => {
        const read = readPut(bytes);
        if (read === undefined) return;
        const { version, id, command, stamp: decoded, caller: by } = LogCommand.decode(bytes);
        expect(Number(by)).toBe(read.caller);
        expect(decoded).toEqual(read.stamp && wireStamp(read.stamp));
        const { member, boot, seq } = read.id;
        expect([version, id]).toEqual([1, { member, boot: BigInt(boot), seq: BigInt(seq) }]);
        if (read.command.kind !== 'put' || command?.$case !== 'put') throw new Error('another command');
        const { kind: _, key, value, ...rest } = read.command;
        const bare = { key: Buffer.from(key, 'latin1'), value: Buffer.from(value, 'latin1') };
        expect(command.value).toEqual({ ...bare, ...rest });
      }),
      { numRuns: 3000 },
    );
  });
});
