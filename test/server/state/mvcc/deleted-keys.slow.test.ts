/** Deleted keys stay in memory until they are compacted, but must not slow down the operations on their range. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { RangeQuery } from '../../../../server/state/model/command.ts';
import { KeyHistory } from '../../../../server/state/mvcc/key-history.ts';
import { RECENT_DELETIONS } from '../../../../server/state/mvcc/recent-deletions.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { del, put, range, txn } from '../commands.ts';

const DELETED = 5 * RECENT_DELETIONS;
const keyOf = (n: number): string => `outbox/${String(n).padStart(6, '0')}`;
const OUTBOX = ['outbox/', 'outbox0'] as const;

/** Returns a state in which every thousandth key of the outbox exists, and the others are deleted. */
function usedOutbox(): StateMachine {
  const machine = StateMachine.create({ members: [] });
  for (let n = 0; n < DELETED; n += 1) {
    machine.apply(put(keyOf(n)));
    if (n % 1_000 !== 0) machine.apply(del(keyOf(n)));
  }
  return machine;
}

function count(machine: StateMachine, query: RangeQuery, between: () => void = () => undefined): number {
  const opened = machine.openRange({ ...query, countOnly: true }, undefined, 3);
  if (!opened.ok) throw new Error(opened.detail);
  while (opened.cursor.progress === 'more') {
    between();
    opened.cursor.step(3);
  }
  return opened.cursor.result().count;
}

/** Returns how often `work` inspects the history of a key. */
function visitsOf(work: () => unknown): number {
  const spies = [
    vi.spyOn(KeyHistory.prototype, 'live', 'get'),
    vi.spyOn(KeyHistory.prototype, 'at'),
    vi.spyOn(KeyHistory.prototype, 'bytesAt'),
  ];
  work();
  return spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0);
}

afterEach(() => vi.restoreAllMocks());

describe('a range with 21 live keys among 20,000 deleted ones', () => {
  const compare = { key: OUTBOX[0], rangeEnd: OUTBOX[1], result: 'greater', operand: 0 } as const;
  it.each<[string, (machine: StateMachine) => unknown]>([
    ['a read', (machine) => count(machine, range(...OUTBOX))],
    ['a read of a recent revision', (machine) => count(machine, range(...OUTBOX, { revision: machine.revision - 20 }))],
    ['the first chunk of a streamed read', (machine) => machine.chunkEnd(range(...OUTBOX))],
    ['a comparison', (machine) => machine.apply(txn([], [], [{ ...compare, target: 'version' }]))],
    ['a count comparison', (machine) => machine.apply(txn([], [], [{ ...compare, target: 'count' }]))],
    ['a delete', (machine) => machine.prepareDeletion(del(...OUTBOX), 100) || machine.apply(del(...OUTBOX))],
  ])('serves %s without scanning the old tombstones', (_, operation) => {
    const machine = usedOutbox();
    expect(visitsOf(() => operation(machine))).toBeLessThan(300);
  });

  it('gives a consistent count while keys are deleted and recreated during the read', () => {
    const machine = usedOutbox();
    let n = 20_000;
    const churn = (): void => {
      for (const command of [del(keyOf(n)), put(keyOf(n + 1)), del(keyOf(n - 1_000)), put(keyOf(n - 1_000))])
        machine.apply(command);
      n -= 2_000;
    };
    expect(count(machine, range(...OUTBOX), churn)).toBe(21);
  });

  it('includes keys that were deleted later when it is read at an old revision', () => {
    const machine = usedOutbox();
    // Revision 3 has the first key and the second, which revision 4 deletes.
    expect(count(machine, range(...OUTBOX, { revision: 3 }))).toBe(2);
  });

  it('counts as 21 keys in the estimate of the largest possible delete', () => {
    expect(usedOutbox().deletableKeys).toBe(21);
  });
});

describe('StateMachine.comparedKeys', () => {
  it("estimates the cost of a Txn's compares from range size, nesting and value length", () => {
    const machine = usedOutbox();
    const compare = { key: OUTBOX[0], rangeEnd: OUTBOX[1], result: 'equal', target: 'value', operand: '' } as const;
    const inner = txn([], [], [compare, { ...compare, operand: 'x'.repeat(512) }]);
    expect(machine.comparedKeys(txn([inner], [inner], [compare]), Infinity)).toBe(21 * (1 + 4 + 4));
  });
});
