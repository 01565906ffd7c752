/** The charts of the Overview. */
import type { MemberView } from '../../ctl/inspect/index.js';
import type { Sample } from '../protocol.js';

export function sampleOf(members: readonly MemberView[], lockWaiters: number): Sample {
  const reports = members.flatMap(({ report }) => report ?? []);
  const sum = (field: 'ended' | 'timed' | 'ms'): number =>
    reports.flatMap(({ requests }) => requests).reduce((total, kind) => total + kind[field], 0);
  const syncs = reports.flatMap(({ syncs: timings }) => (timings?.count ? timings.p99Ms : []));
  return {
    kind: 'charts',
    members: reports.map(({ header }) => header.memberId).join(),
    requests: sum('ended'),
    timedRequests: sum('timed'),
    requestMs: sum('ms'),
    syncMs: syncs.length === 0 ? null : Math.max(...syncs),
    lockWaiters,
  };
}
