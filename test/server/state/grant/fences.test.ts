/** Tests the two guards for writes: the compare that a grant is still held, and the fence that rejects older tokens. */
import { describe, expect, it } from 'vitest';
import type { Compare, TxnOp } from '../../../../server/state/model/command.ts';
import type { Applied } from '../../../../server/state/model/result.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { codeOfApplied } from '../../../harness/error-codes.ts';
import { acquire } from '../grant-commands.ts';
import { del, expire, grant, put, range, revoke, txn } from '../commands.ts';

const TERM = 3;

function machine(): StateMachine {
  const made = StateMachine.create({ members: [] });
  made.apply(grant(1n), TERM);
  made.apply(grant(2n), TERM);
  return made;
}

function isCurrent(token: number, rest: Partial<Compare> = {}): Compare {
  return { key: 'n', rangeEnd: '', result: 'equal', target: 'grant', operand: token, ...rest } as Compare;
}

function fence(token: number, key = 'mark'): TxnOp {
  return { kind: 'fence', key, token };
}

function succeeded({ outcome }: Applied): boolean {
  return outcome.ok && outcome.result.kind === 'txn' && outcome.result.succeeded;
}

describe("a Txn compare on a lock's fencing token", () => {
  it('succeeds only while that token holds the lock', () => {
    const state = machine();
    const guarded = (token: number): boolean => succeeded(state.apply(txn([put('k')], [], [isCurrent(token)])));
    expect(guarded(1)).toBe(false);
    state.apply(acquire('a', 1n), TERM);
    state.apply(acquire('b', 2n), TERM);
    expect([guarded(1), guarded(2), guarded(0)]).toEqual([true, false, false]);
    state.apply(expire(TERM, 1n), TERM);
    expect([guarded(1), guarded(2)]).toEqual([false, true]);
    state.apply(revoke(2n), TERM);
    expect(guarded(2)).toBe(false);
    expect(succeeded(state.apply(txn([], [], [isCurrent(2, { result: 'notEqual' })])))).toBe(true);
  });

  it('fails for both the expired holder and the next waiter during the delay before the lock is handed over', () => {
    const state = machine();
    state.apply(acquire('a', 1n, { lockDelayMs: 1000 }), TERM);
    state.apply(acquire('b', 2n), TERM);
    state.apply(expire(TERM, 1n), TERM);
    expect([...(state.grants.queue('n')?.granted ?? [])]).toMatchObject([
      { attempt: 'a', barsUntilMs: Number.MAX_SAFE_INTEGER },
    ]);
    expect(succeeded(state.apply(txn([], [], [isCurrent(1)])))).toBe(false);
    expect(succeeded(state.apply(txn([], [], [isCurrent(2)])))).toBe(false);
  });

  it.each([{ result: 'less' }, { result: 'greater' }, { rangeEnd: 'o' }] as const)(
    'rejects an ordering operator or a key range with INVALID_COMPARE: %o',
    (rest) => {
      expect(codeOfApplied(machine().apply(txn([], [], [isCurrent(1, rest)])))).toBe('INVALID_COMPARE');
    },
  );
});

describe('the Txn operation that checks a fencing token against a key', () => {
  it('stores the highest fencing token, accepts an equal one and rejects lower ones', () => {
    const state = machine();
    const codes = [3, 3, 5, 4, 3, 6].map((token) =>
      codeOfApplied(state.apply(txn([fence(token), put('k', `${token}`)]))),
    );
    expect(codes).toEqual(['ok', 'ok', 'ok', 'FENCED', 'FENCED', 'ok']);
    const mark = state.openRange(range('mark'));
    expect(mark.ok && mark.cursor.result()).toMatchObject({ kvs: [{ value: '6', version: 3 }] });
  });

  it('aborts the whole transaction for a stale token', () => {
    const state = machine();
    state.apply(txn([fence(9)]));
    const { revision } = state;
    expect(codeOfApplied(state.apply(txn([put('a'), txn([fence(8), put('b')]), del('c')])))).toBe('FENCED');
    expect(state.revision).toBe(revision);
  });

  it('is not evaluated in the branch that is not taken', () => {
    const state = machine();
    state.apply(txn([fence(9)]));
    expect(codeOfApplied(state.apply(txn([put('k')], [fence(1)])))).toBe('ok');
  });

  it('fails with FENCED if the stored value is not a valid token', () => {
    const state = machine();
    for (const value of ['', 'x', '01', '-1', '1.5', '99999999999999999']) {
      state.apply(put('mark', value));
      expect(codeOfApplied(state.apply(txn([fence(7)])))).toBe('FENCED');
    }
  });

  it.each([
    ['an empty key', fence(1, ''), 'EMPTY_KEY'],
    ['token 0', fence(0), 'INVALID_GRANT'],
    ['a fractional token', fence(1.5), 'INVALID_GRANT'],
    ['a negative token', fence(-1), 'INVALID_GRANT'],
  ])('rejects an invalid argument: %s', (_, op, code) => {
    expect(codeOfApplied(machine().apply(txn([op])))).toBe(code);
  });

  it('counts as a put in the duplicate key check', () => {
    expect(codeOfApplied(machine().apply(txn([fence(1), put('mark')])))).toBe('DUPLICATE_KEY');
    expect(codeOfApplied(machine().apply(txn([fence(1), fence(2)])))).toBe('DUPLICATE_KEY');
  });
});
