import { describe, expect, it } from 'vitest';
import { REQUEST_WRITE_BYTES_MAX, REQUEST_WRITES_MAX } from '../../../../server/state/model/write-limits.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { codeOfApplied } from '../../../harness/error-codes.ts';
import { del, put, txn } from '../commands.ts';

const delEverything = del('\0', '\0');

describe('the write limit per request', () => {
  it(`allows deleting ${REQUEST_WRITES_MAX} keys, and rejects a larger delete without deleting anything`, {
    tags: 'expensive',
  }, () => {
    const machine = StateMachine.create({ members: [] });
    for (let i = 0; i <= REQUEST_WRITES_MAX; i += 1) machine.apply(put(`k${i}`, ''));
    const { revision } = machine;
    expect(codeOfApplied(machine.apply(delEverything))).toBe('TOO_MANY_WRITES');
    expect(codeOfApplied(machine.apply(txn([delEverything])))).toBe('TOO_MANY_WRITES');
    while (machine.prepareDeletion(delEverything, 2_000));
    expect(codeOfApplied(machine.apply(delEverything))).toBe('TOO_MANY_WRITES');
    expect(machine.revision).toBe(revision);
    machine.apply(del('k0'));
    const applied = machine.apply(delEverything);
    expect(codeOfApplied(applied)).toBe('ok');
    expect(applied.writes).toHaveLength(REQUEST_WRITES_MAX);
  });

  it('counts the size of the existing value that a put with ignoreValue rewrites', () => {
    const machine = StateMachine.create({ members: [] });
    const large = 'v'.repeat(1_500_000);
    const keys = Array.from({ length: 128 }, (_, i) => `k${i}`);
    for (const key of keys) machine.apply(put(key, large));
    const keepAll = keys.map((key) => ({ ...put(key, ''), ignoreValue: true }));
    expect(keys.length * large.length).toBeGreaterThan(REQUEST_WRITE_BYTES_MAX);
    expect(codeOfApplied(machine.apply(txn(keepAll)))).toBe('TOO_MANY_WRITES');
    expect(codeOfApplied(machine.apply(txn(keepAll.slice(0, 60))))).toBe('ok');
  });
});
