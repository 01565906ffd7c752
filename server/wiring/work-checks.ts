/** Connects the checks for stuck work to the lock statistics, the log, the event log and the peers. */
import { itemId } from '../../common/platform/item-id.ts';
import { scheduledJobStart as jobStart } from '../../common/platform/scheduled-job-start.ts';
import type { NodeDiagnosis } from '../member/diagnosis/node-diagnosis.ts';
import type { RevisionTimes } from '../member/maintenance/revision-times.ts';
import { BlockedLocks } from '../member/work/blocked-locks.ts';
import { ExpiredRuns } from '../member/work/expired-runs.ts';
import { FailingWork } from '../member/work/failing-work.ts';
import { LostRuns } from '../member/work/lost-runs.ts';
import type { PieceState } from '../member/work/piece.ts';
import { ReportedWork } from '../member/work/reported-work.ts';
import { WorkMonitor } from '../member/work/work-monitor.ts';
import { WorkSetWatch } from '../member/work/work-set-watch.ts';
import { outcomeToWire } from '../rpc/admin/work-outcomes.ts';
import type { NodeParts, ProcessParts } from './parts.ts';

export function createWorkChecks(
  { page, clock }: ProcessParts,
  { node, store, member, transport }: NodeParts,
  times: RevisionTimes,
  diagnosis: NodeDiagnosis,
): { readonly work: WorkMonitor; readonly outcomes: ReportedWork; readonly workSets: WorkSetWatch } {
  const ageOf = (revision: number): number => times.ageOf(revision);
  const state = (): PieceState => ({
    machine: node.machine,
    ageOf,
    itemId,
    heldMs: (holder) => page.grants.heldMs(holder),
  });
  const failing = new FailingWork(state);
  const expiries = new ExpiredRuns({ failing, clock, ageOf });
  const lostRuns = new LostRuns({ node, store, clock });
  const blockedLocks = new BlockedLocks({ node, clock });
  page.grants.listener = {
    onWithdrawn: (waiter, command) => blockedLocks.withdrawn(waiter, command),
    onExpired: (holder, command) => expiries.holderExpired(holder, command),
  };
  node.stateListeners.onApplied(['leaseExpire', 'leaseRevoke'], (command, applied) => {
    expiries.applied(command, applied);
    lostRuns.leaseEnded(applied.events);
  });
  const outcomes = new ReportedWork({
    node,
    clock,
    state,
    failing,
    expiries,
    blockedLocks,
    onStall: (holder) => diagnosis.callbackStalled(holder),
    send: (peer, forwarded) => transport.reports.delegate(peer, { outcomes: forwarded.map(outcomeToWire) }),
  });
  const { recipes } = member;
  const workSets = new WorkSetWatch({
    node,
    recipes,
    clock,
    state,
    failing,
    onFailing: (items) => diagnosis.itemsFailing(items),
  });
  const remembered = () => [...blockedLocks.problems(), ...outcomes.problems()];
  return {
    work: new WorkMonitor({ node, recipes, times, clock, itemId, jobStart, lostRuns, remembered, outcomes, workSets }),
    outcomes,
    workSets,
  };
}
