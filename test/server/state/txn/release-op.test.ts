import { describe, expect, it } from 'vitest';
import { decodeCommand, encodeCommand } from '../../../../server/node/codec/command-codec.ts';
import { growthOf } from '../../../../server/state/command-growth.ts';
import { levelOf } from '../../../../server/state/command-level.ts';
import { MEMBER } from '../../../../server/state/model/caller.ts';
import type { AuthChange, Command, ReleaseOp } from '../../../../server/state/model/command.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { del, grant, put, txn } from '../commands.ts';
import { acquire, release } from '../grant-commands.ts';

const releaseOp = (attempt: string, key = 'n'): ReleaseOp => ({ kind: 'release', key, attempt });
const holders = ({ grants }: StateMachine) => grants.queue('n')?.granted.map(({ attempt, token }) => [attempt, token]);

/** Returns a state in which `a` holds the locks `n` and `o`, and `b` waits for `n`. */
function contended(...more: readonly Command[]): StateMachine {
  const machine = StateMachine.create({ members: [{ id: 1n, name: '', peerUrls: [], clientUrls: [] }] });
  for (const command of [
    grant(1n),
    acquire('a', 1n, { names: ['n', 'o'], lockDelayMs: 500 }),
    acquire('b', 1n),
    ...more,
  ])
    expect(machine.apply(command, 0, 0, undefined, MEMBER).outcome.ok).toBe(true);
  return machine;
}

describe('the Txn operation that releases a lock', () => {
  it.each([
    ['alone', txn([releaseOp('a')])],
    ['by another name of the holder', txn([releaseOp('a', 'o')])],
    ['twice', txn([releaseOp('a'), releaseOp('a')])],
    ['in a nested transaction', txn([txn([releaseOp('a')])])],
  ])('has the same effects as a release outside a Txn when it runs %s', (_, command) => {
    const [machine, control] = [contended(), contended()];
    const { writes, revision, grantNames } = control.apply(release('a'));
    expect(machine.apply(command)).toMatchObject({ writes, revision, grantNames, events: [] });
    expect([holders(machine), machine.heapBytes]).toEqual([[['b', 2]], control.heapBytes]);
  });

  it.each([
    ['an unknown attempt', [releaseOp('x')], 'FENCED'],
    ['a waiter', [releaseOp('a'), releaseOp('b')], 'FENCED'],
    ['the name of another lock', [releaseOp('a', 'p')], 'FENCED'],
    ['an empty name', [releaseOp('a', '')], 'EMPTY_KEY'],
    ['a long name', [releaseOp('a', 'n'.repeat(1_025))], 'INVALID_GRANT'],
    ['a long attempt', [releaseOp('a'.repeat(65))], 'INVALID_GRANT'],
    ['a later operation that fails', [releaseOp('a'), put('l', '', { lease: 9n })], 'LEASE_NOT_FOUND'],
  ])('leaves the lock held and writes nothing if the Txn fails because of %s', (_, ops, code) => {
    const machine = contended();
    expect(machine.apply(txn([put('k'), ...ops]))).toMatchObject({ outcome: { code }, writes: [], revision: 1 });
    expect(holders(machine)).toEqual([['a', 1]]);
  });

  it('fails with FENCED if the lock was already force-released, and does not hand the lock over early', () => {
    const machine = contended({ kind: 'grantForce', name: 'n', token: 1 });
    expect(machine.apply(txn([releaseOp('a')])).outcome).toMatchObject({ code: 'FENCED' });
    expect(machine.grants.find('b')?.token).toBe(0);
  });

  it('works during a NOSPACE alarm, unless the transaction also has a put', () => {
    const machine = contended({
      kind: 'changeAlarm',
      change: 'raise',
      alarm: { member: 1n, type: 'noSpace', isOwn: true },
    });
    expect(machine.apply(txn([put('k'), releaseOp('a')])).outcome).toMatchObject({ code: 'NO_SPACE' });
    expect(growthOf(txn([releaseOp('a')]), machine)).toBeUndefined();
    expect(machine.apply(txn([del('k'), releaseOp('a')])).outcome.ok).toBe(true);
  });

  it.each([
    ['n0', false],
    ['o0', true],
  ])(
    "requires, like a steal, write permission on all locks that were acquired as a group (the permission's range end: %s)",
    (rangeEnd, ok) => {
      const changes: readonly AuthChange[] = [
        { kind: 'addUser', name: 'root', password: '' },
        { kind: 'grantRole', user: 'root', role: 'root' },
        { kind: 'addUser', name: 'u', password: '' },
        { kind: 'addRole', name: 'r' },
        { kind: 'grantPermission', role: 'r', permission: { key: 'n/', rangeEnd, right: 'write' } },
        { kind: 'grantRole', user: 'u', role: 'r' },
        { kind: 'enable', tokenKey: 'key' },
      ];
      for (const command of [release('a'), txn([releaseOp('a')]), acquire('c', 2n, { steals: true })]) {
        const machine = contended(grant(2n), ...changes.map((change): Command => ({ kind: 'changeAuth', change })));
        expect(machine.apply(command, 0, 0, undefined, machine.auth.user('u')?.login).outcome.ok).toBe(ok);
      }
    },
  );

  it('round-trips through the Raft log encoding, and requires data format version 6', () => {
    const command = txn([], [txn([releaseOp('a', '\xff')])]);
    expect(decodeCommand(encodeCommand({ member: 1n, boot: 1, seq: 1 }, command)).command).toEqual(command);
    expect(levelOf(command)).toBe(6);
  });
});
