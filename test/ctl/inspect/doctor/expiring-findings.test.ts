/** The findings of `doctor` for states of expiring locks that take long to reach. */
import type { MemberReport } from '../../../../client/index.ts';
import { expect, it } from 'vitest';
import type { ClusterView, MemberView } from '../../../../ctl/inspect/doctor/cluster-view.ts';
import { leakFindings } from '../../../../ctl/inspect/doctor/leaks.ts';
import { lockFindings } from '../../../../ctl/inspect/doctor/locks.ts';
import { emptyQueue, type QueueEntry } from '../../../../ctl/inspect/grants.ts';

it('a hold of two hours is reported only if the lock has no duration', () => {
  const codesFor = (expiry: Partial<QueueEntry>): readonly string[] => {
    const holder = { ageMs: 7_200_000, metadata: Buffer.from('app'), ...expiry } as QueueEntry;
    const queue = { ...emptyQueue(Buffer.from('mutex/a')), granted: [holder], waitingCount: 1 };
    const view: Partial<ClusterView> = { queues: [queue], deadlocks: [], leases: [], conflicts: [] };
    return lockFindings(view as ClusterView).map(({ code }) => code);
  };
  expect([codesFor({}), codesFor({ remainingMs: 60_000 })]).toEqual([['long-hold'], []]);
});

it.each([
  [45_000, 'A restart does not end them'],
  [10, 'leases revoke-all'],
])('the advice for an owner of 50,000 locks, of which %i expire, contains "%s"', (expiring, advice) => {
  const use = { count: 80_000, limit: 100_000, heapBytes: 1, memoryRatio: 0, owner: 'client:app', isRefused: false };
  const resources = [
    { ...use, resource: 'locks', ownerCount: 50_000 },
    { ...use, resource: 'expiring locks', ownerCount: expiring, count: expiring },
  ];
  const report: Partial<MemberReport> = { resources, space: [] };
  const findings = leakFindings([{ name: 'm1', report } as MemberView]);
  expect(findings).toMatchObject([{ code: 'many-locks', advice: expect.stringContaining(advice) }]);
});
