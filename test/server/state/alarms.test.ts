/** Tests which requests an alarm blocks, who may clear it, and that it survives a restart. */
import { describe, expect, it } from 'vitest';
import { ALARMS_MAX } from '../../../server/state/alarms.ts';
import { MEMBER } from '../../../server/state/model/caller.ts';
import type { Alarm, ChangeAlarmCommand, Command } from '../../../server/state/model/command.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { codeOfApplied } from '../../harness/error-codes.ts';
import { compact, del, expire, grant, put, range, revoke, sessionOpen, txn, VOID } from './commands.ts';
import { acquire } from './grant-commands.ts';
import { MachineOnDisk } from './machine-on-disk.ts';

const FULL: Alarm = { member: 1n, type: 'noSpace', isOwn: true };
const CORRUPT: Alarm = { member: 2n, type: 'corrupt', isOwn: false };

const raise = (alarm: Alarm): ChangeAlarmCommand => ({ kind: 'changeAlarm', change: 'raise', alarm });
const clear = (alarm: Alarm): ChangeAlarmCommand => ({ kind: 'changeAlarm', change: 'clear', alarm });

function machineWith(...alarms: readonly Alarm[]): StateMachine {
  const members = [1n, 2n].map((id) => ({ id, name: '', peerUrls: [], clientUrls: [] }));
  const machine = StateMachine.create({ members });
  for (const command of [put('a'), grant(7n), grant(8n), sessionOpen()]) machine.apply(command);
  for (const alarm of alarms) machine.apply(raise(alarm));
  return machine;
}

describe('a NOSPACE alarm', () => {
  it.each<[string, Command, string]>([
    ['a put', put('b'), 'NO_SPACE'],
    ['a put that keeps the value', put('a', '', { ignoreValue: true }), 'NO_SPACE'],
    ['a put in the branch that is not taken', txn([], [put('b')]), 'NO_SPACE'],
    ['a nested put', txn([txn([], [put('b')])]), 'NO_SPACE'],
    ['a deletion', del('a'), 'ok'],
    ['a transaction that deletes', txn([del('a'), range('a')]), 'ok'],
    ['a transaction under a fence', txn([{ kind: 'fence', key: 'f', token: 1 }, del('a')]), 'ok'],
    ['a compaction', compact(2), 'ok'],
    ['a new lease', grant(9n), 'ok'],
    ['a lease revocation', revoke(7n), 'ok'],
    ['a new session', sessionOpen(), 'ok'],
    ['a lock', acquire('a', 7n), 'ok'],
    ['a new user', { kind: 'changeAuth', change: { kind: 'addUser', name: 'u', password: '' } }, 'ok'],
  ])('blocks puts but allows other commands (result $2 for %s)', (_, command, code) => {
    expect(codeOfApplied(machineWith(FULL).apply(command))).toBe(code);
  });

  it('does not block lease expiry', () => {
    expect(codeOfApplied(machineWith(FULL).apply(expire(3, 7n), 3))).toBe('ok');
  });

  it('fails a put with an error that names the member that is out of space', () => {
    const { outcome } = machineWith(FULL).apply(put('b'));
    expect(outcome).toMatchObject({ detail: 'member 1 has no space: delete keys and compact' });
  });

  it('causes a NO_SPACE error that the session caches, so a retry fails even after the alarm is cleared', () => {
    const machine = machineWith(FULL);
    const write = (sequence: number, command: Command): string =>
      codeOfApplied(machine.apply(command, 0, 0, { session: 1, sequence, settled: 0 }));
    expect([write(1, put('b')), write(2, VOID)]).toEqual(['NO_SPACE', 'ok']);
    machine.apply(clear(FULL));
    expect([write(1, put('b')), write(3, put('b'))]).toEqual(['NO_SPACE', 'ok']);
  });
});

describe('a CORRUPT alarm', () => {
  it.each<[string, Command, string]>([
    ['a put', put('b'), 'CORRUPT'],
    ['a deletion', del('a'), 'CORRUPT'],
    ['a transaction that writes', txn([del('a')]), 'CORRUPT'],
    ['a transaction that reads', txn([range('a')]), 'ok'],
    ['a compaction', compact(2), 'CORRUPT'],
    ['a new lease', grant(9n), 'CORRUPT'],
    ['a lease revocation', revoke(7n), 'CORRUPT'],
    ['a session', sessionOpen(), 'ok'],
  ])('blocks changes to keys and leases, but not reads or new sessions (result $2 for %s)', (_, command, code) => {
    expect(codeOfApplied(machineWith(FULL, CORRUPT).apply(command))).toBe(code);
  });
});

describe('alarms', () => {
  const listed = (machine: StateMachine): string[] =>
    machine.alarms.all().map(({ member, type, isOwn }) => `${member} ${type}${isOwn ? ' own' : ''}`);

  it('are returned by the command that raises or clears them, but clearing an inactive alarm returns none', () => {
    const machine = machineWith(FULL);
    const outcomeOf = (command: Command): unknown => machine.apply(command).outcome;
    const answer = (...alarms: readonly Alarm[]): unknown => ({ ok: true, result: { kind: 'changeAlarm', alarms } });
    expect(outcomeOf(raise(FULL))).toEqual(answer(FULL));
    expect(outcomeOf(clear(CORRUPT))).toEqual(answer());
    expect(outcomeOf(clear({ ...FULL, isOwn: false }))).toEqual(answer(FULL));
    expect(listed(machine)).toEqual([]);
  });

  it('raised by an operator are not cleared automatically', () => {
    const byHand = { ...FULL, isOwn: false };
    const machine = machineWith(FULL, byHand, FULL);
    expect(listed(machine)).toEqual(['1 noSpace']);
    machine.apply(clear(FULL));
    expect(listed(machine)).toEqual(['1 noSpace']);
    machine.apply(clear(byHand));
    expect(listed(machine)).toEqual([]);
  });

  it('of a member are cleared when that member is removed from the cluster', () => {
    const machine = machineWith(CORRUPT, FULL, { ...FULL, type: 'corrupt' });
    expect(listed(machine)).toEqual(['1 noSpace own', '1 corrupt own', '2 corrupt']);
    machine.apply({ kind: 'changeMember', change: 'remove', id: 1n, peerUrls: [] });
    expect(listed(machine)).toEqual(['2 corrupt']);
  });

  it('survive a restart', () => {
    const disk = new MachineOnDisk();
    for (const command of [raise(CORRUPT), raise(FULL), raise({ ...FULL, member: 3n }), clear(CORRUPT)]) {
      disk.apply(command);
    }
    disk.restart();
    expect(listed(disk.machine)).toEqual(['1 noSpace own', '3 noSpace own']);
    expect(codeOfApplied(disk.apply(put('a')))).toBe('NO_SPACE');
  });

  it('are limited to 1,000, and raising another one fails with TOO_MANY_ALARMS', () => {
    const machine = machineWith();
    for (let member = 0n; member < ALARMS_MAX; member += 1n) machine.apply(raise({ ...CORRUPT, member }));
    const { outcome } = machine.apply(raise(FULL));
    expect(outcome).toMatchObject({ code: 'TOO_MANY_ALARMS', detail: 'there are 1000 already' });
    expect(codeOfApplied(machine.apply(raise({ ...CORRUPT, member: 0n })))).toBe('ok');
  });

  it('can be raised by a member but not anonymously when authentication is enabled', () => {
    const machine = machineWith();
    const change = (kind: 'addUser' | 'enable'): Command =>
      ({
        kind: 'changeAuth',
        change: kind === 'enable' ? { kind, tokenKey: 'k' } : { kind, name: 'root', password: 'p' },
      }) as Command;
    machine.apply(change('addUser'));
    machine.apply({ kind: 'changeAuth', change: { kind: 'grantRole', user: 'root', role: 'root' } });
    machine.apply(change('enable'));
    expect(machine.auth.isEnabled).toBe(true);
    expect(codeOfApplied(machine.apply(raise(FULL)))).toBe('USER_EMPTY');
    expect(codeOfApplied(machine.apply(raise(FULL), 0, 0, undefined, MEMBER))).toBe('ok');
  });
});
