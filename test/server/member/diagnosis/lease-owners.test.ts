import { describe, expect, it } from 'vitest';
import { StoredLease } from '../../../../proto/gen/quorate/internal/storage.ts';
import { revocationNames } from '../../../../server/member/diagnosis/lease-owners.ts';
import { NOBODY } from '../../../../server/state/model/caller.ts';
import type { LeaseRevokeCommand } from '../../../../server/state/model/command.ts';
import type { LeaseInfo } from '../../../../server/state/model/result.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { decodeLease, encodeLease } from '../../../../server/storage/codec/codec.ts';

const LEASE: LeaseInfo = { id: 1n, ttlMs: 1_000, remainingMs: 0, grantedIndex: 1 };
const ID = 'lease 0000000000000001';

describe('the event of a revoked lease', () => {
  const unary = (sender: string) => ({ isForced: true, sender }) as const;

  it.each<[string, Partial<LeaseInfo>, string | Partial<LeaseRevokeCommand>, string | undefined]>([
    ['its own session', { client: 'a' }, 'a', undefined],
    ['another session', { client: 'a' }, 'b', `${ID}, client "a", 0 keys, 0 locks, from "b"`],
    ['a session, after 0.11 has stored only the user', { owner: 7 }, 'a', undefined],
    ['an etcd client, which may own it', {}, unary('h:1'), undefined],
    [
      'an etcd client that is not its client',
      { client: 'a' },
      unary('h:1'),
      `${ID}, client "a", 0 keys, 0 locks, from h:1`,
    ],
    ['a named tool', { owner: 7 }, unary('h:1\ttool'), `${ID}, user "#7", 0 keys, 0 locks, from "tool" at h:1`],
    ['a tool, through a member of 0.11', { client: 'a' }, { isForced: true }, `${ID}, client "a", 0 keys, 0 locks`],
    ['a member', { client: 'a' }, {}, undefined],
  ])('depends on the revoker: %s', (_, owner, revoker, names) => {
    const machine = StateMachine.create({ members: [] });
    const isSession = typeof revoker === 'string';
    if (isSession) machine.apply({ kind: 'sessionOpen', clientName: revoker, ttlMs: 60_000 });
    machine.apply({ kind: 'leaseGrant', id: LEASE.id, ttlMs: LEASE.ttlMs });
    const command = { kind: 'leaseRevoke', id: LEASE.id, ...(!isSession && revoker) } as const;
    const stamp = isSession ? { session: 1, sequence: 1, settled: 0 } : undefined;
    const applied = machine.apply(command, 0, 0, stamp);
    expect(applied.revokedLease?.id).toBe(LEASE.id);
    const revokedLease = { ...LEASE, ...owner };
    expect(revocationNames(machine, command, { ...applied, revokedLease }, { caller: NOBODY, stamp, index: 1 })).toBe(
      names,
    );
  });
});

it("stores the client of a user's lease so that release 0.11 still reads the user", () => {
  const lease = { ...LEASE, owner: 7, client: 'billing' };
  const bytes = Buffer.from(encodeLease(lease));
  expect(decodeLease(bytes)).toEqual(lease);
  expect(StoredLease.decode(bytes)).toMatchObject({ owner: 7n, client: '' });
});
