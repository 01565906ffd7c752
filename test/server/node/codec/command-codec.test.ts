import { BinaryWriter } from '@bufbuild/protobuf/wire';
import { CompareResult, LogCommand, SortOrder, SortTarget } from '../../../../proto/gen/quorate/internal/command.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { InvariantError } from '../../../../common/assert.ts';
import { NewerReleaseError } from '../../../../server/lib/newer-release-error.ts';
import { decodeCommand, encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import { command, proposalId, stamp } from '../arbitraries.ts';
import { put, txn } from '../requests.ts';

const ID = { member: 3n, boot: 2, seq: 9 };

/** Encodes an arbitrary LogCommand, such as a malformed one or one from another release. */
function written(parts: Partial<LogCommand>): Buffer {
  const id = { member: 3n, boot: 2n, seq: 9n };
  const whole: LogCommand = { version: 1, id, command: undefined, stamp: undefined, caller: 0n, reserve: 0, ...parts };
  return Buffer.from(LogCommand.encode(whole, new BinaryWriter()).finish());
}

describe('log command codec', () => {
  it('round-trips any command deterministically', async () => {
    await fc.assert(
      fc.property(proposalId, command, (id, logged) => {
        const bytes = encodeCommand(id, logged);
        expect(decodeCommand(bytes)).toEqual({ id, command: logged, caller: 0 });
        // Encoding must be deterministic, because the logs and snapshots of members are compared.
        expect(encodeCommand(id, logged).equals(bytes)).toBe(true);
      }),
      { numRuns: 1000 },
    );
  });

  it('round-trips the optional session sequence number and caller ID', async () => {
    await fc.assert(
      fc.property(proposalId, command, stamp, (id, logged, written) => {
        const origin = { stamp: written, caller: 7 };
        expect(decodeCommand(encodeCommand(id, logged, origin))).toEqual({ id, command: logged, ...origin });
      }),
    );
    expect(decodeCommand(encodeCommand(ID, put('k', 'v')))).not.toHaveProperty('stamp');
  });

  it('throws NewerReleaseError for a newer version or an unknown command kind', () => {
    const newer = written({ version: 2, command: { $case: 'compact', value: { revision: 5n } } });
    expect(() => decodeCommand(newer)).toThrow(NewerReleaseError);
    expect(() => decodeCommand(written({}))).toThrow(NewerReleaseError);
    // A field of the oneof that does not exist yet: number 100, two bytes.
    const unknownKind = Buffer.concat([written({}), Buffer.from([0xa2, 0x06, 0x02, 0x08, 0x01])]);
    expect(() => decodeCommand(unknownKind)).toThrow(NewerReleaseError);
  });

  it('encodes a cluster version upgrade in a form that makes the oldest release stop instead of ignoring it', () => {
    const raise: Command = { kind: 'raiseLevel', level: 3 };
    expect(LogCommand.decode(encodeCommand(ID, raise))).toMatchObject({ version: 1, id: undefined });
    expect(decodeCommand(encodeCommand(ID, raise)).command).toEqual(raise);
  });

  it('throws InvariantError for a missing field, an unsafe integer or an unknown enum value', () => {
    const query = { key: Buffer.from('k'), rangeEnd: Buffer.alloc(0), limit: 0n, revision: 0n };
    const rest = { serializable: false, keysOnly: false, countOnly: false };
    const bounds = { minModRevision: 0n, maxModRevision: 0n, minCreateRevision: 0n, maxCreateRevision: 0n };
    const range = (sortOrder: SortOrder, sortTarget: SortTarget): Buffer =>
      written({
        command: {
          $case: 'txn',
          value: {
            compares: [],
            success: [{ op: { $case: 'range', value: { ...query, ...rest, ...bounds, sortOrder, sortTarget } } }],
            failure: [],
          },
        },
      });
    const compare = (result: CompareResult, operand: { $case: 'version'; value: bigint } | undefined): Buffer =>
      written({
        command: {
          $case: 'txn',
          value: {
            compares: [{ key: query.key, rangeEnd: query.rangeEnd, result, operand }],
            success: [],
            failure: [],
          },
        },
      });
    expect(() => decodeCommand(range(0, 0))).not.toThrow();
    expect(() => decodeCommand(compare(0, { $case: 'version', value: 1n }))).not.toThrow();
    const bad: readonly Buffer[] = [
      written({ id: undefined }),
      written({ id: { member: 1n, boot: 2n ** 60n, seq: 1n }, command: { $case: 'void', value: {} } }),
      written({ command: { $case: 'compact', value: { revision: 2n ** 60n } } }),
      written({ command: { $case: 'txn', value: { compares: [], success: [{ op: undefined }], failure: [] } } }),
      range(SortOrder.UNRECOGNIZED, 0),
      range(0, SortTarget.UNRECOGNIZED),
      compare(CompareResult.UNRECOGNIZED, { $case: 'version', value: 1n }),
      compare(0, undefined),
    ];
    for (const bytes of bad) expect(() => decodeCommand(bytes)).toThrow(InvariantError);
  });

  it('throws only InvariantError or NewerReleaseError for random bytes', async () => {
    const decode = (bytes: Uint8Array): unknown => {
      try {
        return decodeCommand(bytes);
      } catch (error) {
        return error;
      }
    };
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
        const result = decode(bytes);
        const isTypedError = result instanceof InvariantError || result instanceof NewerReleaseError;
        expect(isTypedError || !(result instanceof Error)).toBe(true);
      }),
      { numRuns: 2000 },
    );
    expect(decode(Buffer.alloc(0))).toBeInstanceOf(InvariantError);
  });

  it('rejects a command truncated at any byte', () => {
    const whole = encodeCommand(ID, txn({ success: [put('key', 'value')], failure: [put('other', 'value')] }));
    for (let length = 0; length < whole.length; length += 1) {
      let cut: unknown;
      try {
        cut = decodeCommand(whole.subarray(0, length)).command;
      } catch (error) {
        cut = error;
      }
      expect(cut instanceof InvariantError || cut instanceof NewerReleaseError).toBe(true);
    }
  });
});
