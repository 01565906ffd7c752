/** Tests the expiring locks of a cluster that is restored from a backup. */
import { describe, expect, it } from 'vitest';
import { StateImage } from '../../../server/member/backup/state-image.ts';
import { labelOf } from '../../../server/member/owner-limits.ts';
import { type Caller, MEMBER } from '../../../server/state/model/caller.ts';
import type { AuthChange, Command, GrantAcquireCommand } from '../../../server/state/model/command.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { openBackupOfWrites } from '../../../server/storage/etcd-snapshot/backup-of-writes.ts';
import type { BoltReader } from '../../../server/storage/etcd-snapshot/bolt-reader.ts';
import { OWN_BUCKET } from '../../../server/storage/etcd-snapshot/own-state.ts';
import { clusterTime, grant } from '../state/commands.ts';
import { acquire } from '../state/grant-commands.ts';
import { applied } from '../storage/member-kit.ts';
import { backupOf, readerOf, restoredFrom } from '../storage/etcd-snapshot/backup-kit.ts';

const TERM = 1;
const pause = (): Promise<void> => Promise.resolve();
const tryLock = (name: string, rest: Partial<GrantAcquireCommand> = {}): Command =>
  acquire(name, 0n, { names: [name], owner: 'checkout', durationMs: 5_000, mayWait: false, ...rest });

function apply(machine: StateMachine, command: Command, caller: Caller = MEMBER) {
  return machine.apply(command, TERM, 0, undefined, caller).outcome;
}

function advanceTo(machine: StateMachine, ...times: readonly number[]): void {
  for (const ms of times) apply(machine, clusterTime(TERM, ms));
}

async function backUp(machine: StateMachine): Promise<BoltReader> {
  const image = new StateImage(machine);
  await image.collect(machine, pause);
  const state = { applied: applied(9, TERM, machine.revision), writes: () => image.writes(), pause };
  const file: Buffer[] = [];
  for await (const piece of (await openBackupOfWrites(state, 1n)).pieces) file.push(piece);
  return readerOf(Buffer.concat(file));
}

describe('an expiring lock in a restored backup', () => {
  it('keeps its owner and token, and its waiters are dropped', async () => {
    const original = StateMachine.create({ members: [] });
    for (const command of [
      tryLock('a'),
      grant(1n),
      tryLock('a', { attempt: 'b', owner: 'b', lease: 1n, mayWait: true }),
    ])
      expect(apply(original, command).ok).toBe(true);
    const { machine, found } = await restoredFrom(await backUp(original));
    expect([found.locks, machine.grants.size, machine.grants.isCurrent('a', 1)]).toEqual([1, 1, true]);
    const owned = { name: 'a', owner: 'checkout' };
    expect(apply(machine, { kind: 'grantExtend', ...owned, durationMs: 1 })).toMatchObject({ result: { token: 1 } });
    expect(apply(machine, { kind: 'grantReleaseOwned', ...owned })).toMatchObject({ result: { released: true } });
    apply(machine, tryLock('a'));
    expect(machine.grants.find('a')?.token).toBeGreaterThan(1_000_000_000);
  });

  it('lasts its whole duration again, because it may have been extended after the backup', async () => {
    const original = StateMachine.create({ members: [] });
    apply(original, tryLock('a', { lockDelayMs: 1_000 }));
    advanceTo(original, 0, 0, 4_900);
    const { machine } = await restoredFrom(await backUp(original));
    advanceTo(machine, 4_900, 4_900, 9_900);
    expect(machine.grants.isCurrent('a', 1)).toBe(true);
    advanceTo(machine, 9_901, 9_901, 9_901, 10_900);
    expect([machine.grants.isCurrent('a', 1), machine.grants.size]).toEqual([false, 1]);
    advanceTo(machine, 10_901);
    expect(machine.grants.size).toBe(0);
  });

  it('stays in its lock-delay if it has ended', async () => {
    const original = StateMachine.create({ members: [] });
    apply(original, tryLock('a', { lockDelayMs: 1_000 }));
    advanceTo(original, 0, 0, 6_000, 6_000, 6_000);
    const { machine } = await restoredFrom(await backUp(original));
    advanceTo(machine, 6_999);
    expect([machine.grants.isCurrent('a', 1), machine.grants.size]).toEqual([false, 1]);
    advanceTo(machine, 7_000);
    expect(machine.grants.size).toBe(0);
  });

  it('counts for the same user, although users get new IDs, and for no user if that one was deleted', async () => {
    const original = StateMachine.create({ members: [] });
    const change = (one: AuthChange): unknown => apply(original, { kind: 'changeAuth', change: one });
    change({ kind: 'addRole', name: 'root' });
    for (const name of ['gone', 'zoe', 'root', 'adam']) {
      change({ kind: 'addUser', name, password: '' });
      change({ kind: 'grantRole', user: name, role: 'root' });
    }
    change({ kind: 'enable', tokenKey: 'key' });
    const lockAs = (user: string, names: string[]): unknown =>
      apply(original, tryLock(user, { names }), original.auth.user(user)?.login);
    lockAs('gone', ['g']);
    lockAs('zoe', ['z1', 'z2']);
    lockAs('adam', ['a1', 'a2', 'a3']);
    change({ kind: 'deleteUser', name: 'gone' });
    const { machine } = await restoredFrom(await backUp(original));
    const tally = machine.grants.expiringOwners;
    const counts = Array.from(tally.owners(), (owner) => [labelOf(machine, owner), tally.of(owner).count]);
    expect(Object.fromEntries(counts)).toEqual({ unnamed: 1, 'user:zoe': 2, 'user:adam': 3 });
  });

  it('is dropped with a warning if etcd has run on the file', async () => {
    const original = StateMachine.create({ members: [] });
    apply(original, tryLock('a'));
    const own = Array.from((await backUp(original)).entries(OWN_BUCKET), (page) =>
      page.map(({ key, value }) => ({ key: Buffer.from(key), value: Buffer.from(value) })),
    );
    const { machine, warnings } = await restoredFrom(await backupOf({ key: [], [OWN_BUCKET]: own.flat() }));
    expect([machine.grants.size, warnings]).toEqual([0, [expect.stringMatching(/^1 locks are dropped, because etcd/)]]);
  });
});
