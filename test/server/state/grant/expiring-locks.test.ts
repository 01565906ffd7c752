/** Tests expiring locks in the state machine, in cluster time. */
import { describe, expect, it } from 'vitest';
import { DURATION_MS_MAX } from '../../../../common/lock-duration.ts';
import { withReserve } from '../../../../server/lib/owners.ts';
import { levelOf } from '../../../../server/state/command-level.ts';
import { EXPIRE_NAMES_TARGET, EXPIRING_LOCKS_MAX } from '../../../../server/state/grant/grant-limits.ts';
import { GrantTable } from '../../../../server/state/grant/grant-table.ts';
import type { Command, GrantAcquireCommand } from '../../../../server/state/model/command.ts';
import { isExpiring, withLostExtensions } from '../../../../server/state/model/grant-entry.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { decodeGrant, encodeGrant } from '../../../../server/storage/codec/grant-codec.ts';
import { clusterTime, grant } from '../commands.ts';
import { acquire, lockNames } from '../grant-commands.ts';

const TERM = 3;
const tryLock = (attempt: string, rest: Partial<GrantAcquireCommand> = {}) =>
  acquire(attempt, 0n, { owner: attempt, durationMs: 500, mayWait: false, ...rest });
const extend = (owner: string, durationMs: number, name = 'n') =>
  ({ kind: 'grantExtend', name, owner, durationMs }) as const;
const releaseOwned = (owner: string, name = 'n') => ({ kind: 'grantReleaseOwned', name, owner }) as const;

function start() {
  const state = StateMachine.create({ members: [] });
  const apply = (command: Command) => state.apply(command, TERM);
  const advanceTo = (...times: number[]) => times.map((ms) => apply(clusterTime(TERM, ms))).at(-1);
  const holder = (name = 'n') => state.grants.queue(name)?.firstHolder?.attempt;
  for (const lease of [1n, 2n]) apply(grant(lease));
  return { state, apply, advanceTo, holder };
}

describe('an expiring lock', () => {
  it('counts its duration from the second advance of the clock, and passes to the next waiter', () => {
    const { state, apply, advanceTo, holder } = start();
    apply(tryLock('a'));
    apply(acquire('next', 1n));
    // The first time was proposed ten seconds ago.
    advanceTo(1_000, 11_000, 11_500);
    expect([holder(), state.grants.needsClusterTime(11_500), state.grants.needsClusterTime(11_501)]).toEqual([
      'a',
      false,
      true,
    ]);
    expect(advanceTo(11_501)?.lostGrants).toBeUndefined();
    expect(state.grants.find('next')?.token).toBe(2);
    expect([state.grants.hasExpiringHolders, state.grants.expiringOwners.total.count]).toEqual([false, 0]);
  });

  it.each([100, 5_000])('starts an extension of %i ms in two steps too', (ms) => {
    const { apply, advanceTo, holder } = start();
    apply(tryLock('a'));
    advanceTo(0, 0);
    expect(apply(extend('a', ms)).outcome).toMatchObject({ result: { token: 1 } });
    advanceTo(1_000, 2_000, 2_000 + ms);
    expect(holder()).toBe('a');
    advanceTo(2_001 + ms);
    expect(holder()).toBeUndefined();
  });

  it('is extended with a token only for that grant, and then never shortened', () => {
    const { apply, advanceTo, holder } = start();
    apply(tryLock('a'));
    expect(apply({ ...extend('a', 9), token: 2 })).toMatchObject({ outcome: { result: { token: 0 } }, writes: [] });
    advanceTo(0, 0, 400);
    expect(apply({ ...extend('a', 9), token: 1 }).outcome).toMatchObject({ result: { token: 1 } });
    advanceTo(400, 400, 900);
    expect(holder()).toBe('a');
  });

  it('ends with its lease only while it waits', () => {
    const { state, apply, holder } = start();
    apply(tryLock('a'));
    apply(tryLock('b', { lease: 1n, mayWait: true }));
    apply(tryLock('c', { lease: 2n, mayWait: true }));
    apply(releaseOwned('a'));
    for (const id of [1n, 2n]) apply({ kind: 'leaseRevoke', id });
    expect([holder(), state.grants.size, state.grants.owners.total.count]).toEqual(['b', 1, 1]);
    expect(apply(tryLock('b', { lease: 1n, mayWait: true })).outcome).toMatchObject({ result: { token: 2 } });
  });

  it('is extended and released only for its owner, and never as a waiter or a renewed lock', () => {
    const { apply, state } = start();
    apply(tryLock('a', { names: ['m', 'n'] }));
    apply(tryLock('waiter', { lease: 1n, mayWait: true }));
    apply(acquire('renewed', 1n, { names: ['r'], owner: 'a' }));
    for (const [owner, name] of [
      ['b', 'n'],
      ['waiter', 'n'],
      ['a', 'r'],
      ['a', 'free'],
    ] as const) {
      expect(apply(extend(owner, 9, name))).toMatchObject({ outcome: { result: { token: 0 } }, writes: [] });
      expect(apply(releaseOwned(owner, name))).toMatchObject({ outcome: { result: { released: false } }, writes: [] });
    }
    expect(apply(releaseOwned('a', 'm')).outcome).toMatchObject({ result: { released: true } });
    expect(state.grants.names()).toEqual(['n', 'r']);
  });

  it('rejects a second request of its owner', () => {
    const { apply } = start();
    apply(tryLock('a'));
    expect(apply(tryLock('b', { owner: 'a' })).outcome).toMatchObject({ code: 'GRANT_OWNED' });
  });

  it.each([
    ['a forced release', { kind: 'grantForce', name: 'n', token: 1 } as const],
    ['a steal', acquire('thief', 1n, { steals: true })],
  ])('ends by %s', (_, command) => {
    const { apply, state } = start();
    apply(tryLock('a'));
    expect(apply(command).lostGrants).toMatchObject([{ attempt: 'a' }]);
    expect([state.grants.hasExpiringHolders, apply(extend('a', 9)).writes]).toEqual([false, []]);
  });

  it('blocks the next holder for its lock-delay after it has expired', () => {
    const { apply, advanceTo, state } = start();
    apply(tryLock('a', { lockDelayMs: 1_000 }));
    apply(acquire('next', 1n));
    advanceTo(0, 0, 501, 501, 501, 1_500);
    expect([state.grants.find('next')?.token, apply(extend('a', 9)).writes]).toEqual([0, []]);
    advanceTo(1_501);
    expect(state.grants.find('next')?.token).toBe(2);
  });

  it('counts for its account during its lock-delay, also after a restart', () => {
    const table = new GrantTable();
    table.acquire(tryLock('a', { names: ['m', 'n'], lockDelayMs: 1_000 }), 0, undefined, 'checkout');
    for (const ms of [0, 0, 501]) table.advance(ms);
    const restored = new GrantTable();
    for (const entry of table.entries()) restored.restore({ kind: 'putGrant', entry });
    for (const one of [table, restored]) {
      const counts = () => [one.owners, one.expiringOwners].map((tally) => tally.of('checkout').count);
      expect([one.find('a'), counts()]).toEqual([undefined, [2, 2]]);
      for (const ms of [501, 501, 1_501]) one.advance(ms);
      expect(counts()).toEqual([0, 0]);
    }
  });

  it.each([
    [{ durationMs: 0 }, 'a duration in ms of 0, from 1'],
    [{ durationMs: DURATION_MS_MAX + 1 }, `to ${DURATION_MS_MAX}`],
    [{ owner: '' }, 'needs an owner'],
    [{ owner: 'x'.repeat(129) }, 'an owner of 129 bytes, at most 128'],
    [{ mode: 'shared' }, 'must be exclusive'],
    [{ tokens: 2 }, 'with 2 tokens'],
    [{ mayWait: true }, 'needs a lease to wait'],
  ] as const)('rejects %o', (fields, detail) => {
    const applied = start().apply(tryLock('a', fields));
    expect(applied).toMatchObject({ outcome: { code: 'INVALID_GRANT', detail: expect.stringContaining(detail) } });
  });

  it('needs feature level 9', () => {
    expect([tryLock('a'), extend('a', 1), releaseOwned('a')].map(levelOf)).toEqual([9, 9, 9]);
  });

  it('may have been extended by the log entries that a restore has lost', () => {
    const table = new GrantTable();
    table.acquire(tryLock('a'), 0, undefined, '', 10);
    const restored = new GrantTable();
    for (const entry of table.entries().filter(isExpiring))
      restored.restore({ kind: 'putGrant', entry: withLostExtensions(entry) });
    expect([table.mayBeExtended('a'), restored.mayBeExtended('a')]).toEqual([false, true]);
  });

  it('keeps its deadline and account on disk', () => {
    const table = new GrantTable();
    table.acquire(tryLock('a'), 0, undefined, 'checkout');
    for (const ms of [0, 0]) table.advance(ms);
    table.acquire(tryLock('b', { names: ['m'] }), 0, undefined, 7);
    const restored = new GrantTable();
    for (const entry of table.entries())
      restored.restore({ kind: 'putGrant', entry: decodeGrant(Buffer.from(encodeGrant(entry))) });
    expect(restored.entries()).toEqual(table.entries());
    expect([...restored.expiringOwners.owners()]).toEqual(['checkout', 7]);
    expect(restored.advance(501).names).toEqual(['m', 'n']);
    expect(restored.names()).toEqual(['m']);
  });
});

describe('many expiring locks', () => {
  it('end in deadline order, whatever their extensions', () => {
    const { state, apply, advanceTo } = start();
    const names = lockNames(300);
    for (const name of names) apply(tryLock(name, { names: [name] }));
    for (const round of [3, 2, 1]) {
      for (const [at, name] of names.entries()) apply(extend(name, round * (300 - at), name));
      advanceTo(0, 0);
    }
    advanceTo(101);
    expect(state.grants.names()).toEqual(names.slice(0, 200));
  });

  it('have a limit, and end in bounded steps', () => {
    const { state, apply, advanceTo } = start();
    const max = withReserve(EXPIRING_LOCKS_MAX);
    for (let at = 0; at < max / 125; at += 1) apply(tryLock(`a${at}`, { names: lockNames(125, `${at}/`) }));
    const detail = `${max} expiring locks and 1 new ones, at most ${max}`;
    expect(apply(tryLock('last')).outcome).toMatchObject({ code: 'TOO_MANY_GRANTS', detail });
    expect(apply(acquire('renewed', 1n)).outcome).toMatchObject({ ok: true });
    expect(advanceTo(0, 0, 501)?.grantNames).toHaveLength(EXPIRE_NAMES_TARGET);
    expect(state.grants.needsClusterTime(501)).toBe(true);
  });

  it('do not count for the limit of apply during their lock-delay, so that stored logs replay identically', () => {
    const { apply } = start();
    for (let at = 0; at < withReserve(EXPIRING_LOCKS_MAX) / 125; at += 1)
      apply(tryLock(`a${at}`, { names: lockNames(125, `${at}/`), lockDelayMs: 1_000 }));
    apply({ kind: 'grantForce', name: lockNames(1, '0/')[0] ?? '', token: 1 });
    expect(apply(tryLock('last')).outcome).toMatchObject({ ok: true });
  });
});
