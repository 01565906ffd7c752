import { beforeEach, describe, expect, it } from 'vitest';
import { ClusterStats } from '../../../server/metrics/cluster-stats.ts';
import { GrantStats } from '../../../server/metrics/grant-stats.ts';
import type { Command, GrantAcquireCommand, Stamp } from '../../../server/state/model/command.ts';
import type { Applied } from '../../../server/state/model/result.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';

let now: number;
let leads: boolean;
let machine: StateMachine;
let grants: GrantStats;
let cluster: ClusterStats;
let index: number;

beforeEach(() => {
  now = 0;
  leads = true;
  index = 0;
  machine = StateMachine.create({ members: [] });
  const clock = { now: () => now, wallTime: () => 0 };
  grants = new GrantStats(clock);
  cluster = new ClusterStats(clock, grants, () => leads);
});

function apply(command: Command, stamp?: Stamp): Applied {
  index += 1;
  cluster.applying();
  const applied = machine.apply(command, 1, index, stamp);
  cluster.applied(command, applied, stamp);
  return applied;
}

function acquire(attempt: string, overrides: Partial<GrantAcquireCommand> = {}): GrantAcquireCommand {
  return {
    kind: 'grantAcquire',
    attempt,
    names: ['a'],
    owner: attempt,
    lease: 1n,
    mode: 'exclusive',
    weight: 1,
    capacity: 0,
    priority: 0,
    lockDelayMs: 0,
    tokens: 1,
    metadata: '',
    value: '',
    mayWait: true,
    ...overrides,
  };
}

const release = (attempt: string): Command => ({ kind: 'grantRelease', attempt, to: '' });

describe('GrantStats (lock metrics)', () => {
  beforeEach(() => {
    apply({ kind: 'leaseGrant', id: 1n, ttlMs: 60_000 });
    apply({ kind: 'leaseGrant', id: 2n, ttlMs: 60_000 });
  });

  it('records how long locks were awaited and held, and why each hold ended', () => {
    apply(acquire('one'));
    now = 1_000;
    apply(acquire('two', { lease: 2n }));
    apply(acquire('three'));
    now = 5_000;
    expect(grants.load().mutex).toEqual({ held: 1, waiting: 2, oldestHoldMs: 5_000, oldestWaitMs: 4_000 });
    apply(release('one'));
    // One that was granted at once, and one that waited for 4 s.
    expect([grants.waits.mutex.count, grants.waits.mutex.sum]).toEqual([2, 4]);
    expect([grants.holds.mutex.count, grants.holds.mutex.sum]).toEqual([1, 5]);
    apply(release('three'));
    apply({ kind: 'leaseExpire', term: 1, leases: [{ id: 2n, grantedIndex: 2 }] });
    expect(grants.ended).toEqual({ released: 1, expired: 1, forced: 0, duration_over: 0, gave_up: 1 });
    expect(grants.load().mutex).toEqual({ held: 0, waiting: 0, oldestHoldMs: 0, oldestWaitMs: 0 });
  });

  it('counts a release inside a transaction as a normal release', () => {
    apply(acquire('one'));
    apply(acquire('two'));
    now = 2_000;
    apply({ kind: 'txn', compares: [], success: [{ kind: 'release', key: 'a', attempt: 'one' }], failure: [] });
    expect([grants.ended.released, grants.holds.mutex.sum, grants.waits.mutex.sum]).toEqual([1, 2, 2]);
  });

  it('does not count a force-released lock as held during the delay before the next holder gets it', () => {
    const applied = apply(acquire('one', { lockDelayMs: 5_000 }));
    const { outcome } = applied;
    const token = outcome.ok && outcome.result.kind === 'grantAcquire' ? outcome.result.token : 0;
    apply({ kind: 'grantForce', name: 'a', token });
    expect(grants.ended.forced).toBe(1);
    expect(grants.load().mutex.held).toBe(0);
  });

  it('reports the full hold time of a lock that was acquired before this member became leader', () => {
    leads = false;
    apply(acquire('one', { mode: 'shared' }));
    now = 2_000;
    leads = true;
    apply(release('one'));
    const { waits, holds } = grants;
    expect([waits.rw_lock.count, holds.rw_lock.count, holds.rw_lock.sum]).toEqual([0, 1, 2]);
  });

  it.each([
    ['mutex/a', 'mutex'],
    ['mutex/election/a', 'mutex'],
    ['team/election/a', 'election'],
    ['leader-election/mutex/a', 'mutex'],
    ['app.cron/election/a', 'election'],
    ['teamelection/a', 'election'],
    ['shop/feed/relay', 'election'],
    ['feed/mutex/a', 'mutex'],
    ['once/feed/a', 'mutex'],
  ] as const)('derives the kind of a lock from its name: %s counts as %s', (name, kind) => {
    apply(acquire('one', { names: [name] }));
    expect([grants.load()[kind].held, grants.waits[kind].count]).toEqual([1, 1]);
  });

  it('loads existing holders and waiters at startup', () => {
    apply(acquire('one', { mode: 'shared', capacity: 3 }));
    apply(acquire('two'));
    apply(acquire('three', { names: ['team/election/a'] }));
    const later = new GrantStats({ now: () => now, wallTime: () => 0 });
    later.begin(machine);
    const { semaphore, mutex, election } = later.load();
    expect([semaphore.held, mutex.waiting, election.held]).toEqual([1, 1, 1]);
  });
});

it('the cluster metrics count requests that were rejected for a stale fencing token', () => {
  const guard = { key: 'a', rangeEnd: '', result: 'equal', target: 'grant', operand: 7 } as const;
  apply({ kind: 'txn', compares: [guard], success: [], failure: [] });
  const claim = (token: number): Command => ({
    kind: 'txn',
    compares: [],
    success: [{ kind: 'fence', key: 'mark', token }],
    failure: [],
  });
  apply(claim(9));
  apply(claim(8));
  apply({ kind: 'grantProclaim', attempt: 'nobody', token: 3, value: '' });
  expect(cluster.fenceRefusals).toEqual({ guard: 1, proclaim: 1, write: 1 });
});

it('the cluster metrics count a retried exactly-once put as a duplicate, not as a second put', () => {
  apply({ kind: 'sessionOpen', clientName: 'test', ttlMs: 60_000 });
  const put: Command = {
    kind: 'put',
    key: 'k',
    value: '',
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
  apply(put, { session: 1, sequence: 1, settled: 0 });
  apply(put, { session: 1, sequence: 1, settled: 0 });
  expect([cluster.repeats, cluster.sessionWindows.count, cluster.events]).toEqual([1, 1, 1]);
  expect(cluster.ops.get('put')?.durations.count).toBe(1);
});

it('the cluster metrics count lease operations and record the remaining TTL at renewal', () => {
  apply({ kind: 'leaseGrant', id: 1n, ttlMs: 60_000 });
  apply({ kind: 'leaseRevoke', id: 1n });
  cluster.renewed(15_000, 60_000);
  expect(cluster.leases).toEqual({ granted: 1, revoked: 1, expired: 0, renewed: 1 });
  expect(cluster.leaseEnds).toEqual({ expired: 0, revoked: 1 });
  expect(cluster.leaseMargins.sum).toBe(0.25);
});
