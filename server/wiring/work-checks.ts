/** Connects the checks for stuck work to the lock statistics, the event log and the peers. */
import type { NodeDiagnosis } from '../member/diagnosis/node-diagnosis.js';
import type { RevisionTimes } from '../member/maintenance/revision-times.js';
import { BlockedLocks } from '../member/work/blocked-locks.js';
import { ReportedWork } from '../member/work/reported-work.js';
import { WorkMonitor } from '../member/work/work-monitor.js';
import { outcomeToWire } from '../rpc/admin/work-outcomes.js';
import type { NodeParts, ProcessParts } from './parts.js';

export function createWorkChecks(
  { page, clock }: ProcessParts,
  { node, member, transport }: NodeParts,
  times: RevisionTimes,
  diagnosis: NodeDiagnosis,
): { readonly work: WorkMonitor; readonly outcomes: ReportedWork } {
  const blockedLocks = new BlockedLocks({ node, clock });
  page.grants.onWithdrawn = (waiter, kind) => {
    // A candidate, or the standby consumer of a feed, expects to wait in vain.
    if (kind !== 'election') blockedLocks.withdrawn(waiter);
  };
  const outcomes = new ReportedWork({
    node,
    clock,
    blockedLocks,
    onStall: (holder) => diagnosis.callbackStalled(holder),
    send: (peer, forwarded) => transport.reports.delegate(peer, { outcomes: forwarded.map(outcomeToWire) }),
  });
  const remembered = () => [...blockedLocks.problems(), ...outcomes.problems()];
  return { work: new WorkMonitor({ node, recipes: member.recipes, times, clock, remembered }), outcomes };
}
