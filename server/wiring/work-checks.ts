/** Connects the checks for stuck work to the lock statistics, the log, the event log and the peers. */
import { itemId } from '#common/platform/item-id.js';
import { scheduledJobStart as jobStart } from '#common/platform/scheduled-job-start.js';
import type { NodeDiagnosis } from '../member/diagnosis/node-diagnosis.js';
import type { RevisionTimes } from '../member/maintenance/revision-times.js';
import { BlockedLocks } from '../member/work/blocked-locks.js';
import { ExpiredRuns } from '../member/work/expired-runs.js';
import { FailingWork } from '../member/work/failing-work.js';
import { LostRuns } from '../member/work/lost-runs.js';
import type { PieceState } from '../member/work/piece.js';
import { ReportedWork } from '../member/work/reported-work.js';
import { WorkMonitor } from '../member/work/work-monitor.js';
import { WorkSetWatch } from '../member/work/work-set-watch.js';
import { outcomeToWire } from '../rpc/admin/work-outcomes.js';
import type { NodeParts, ProcessParts } from './parts.js';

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
    work: new WorkMonitor({ node, recipes, times, clock, itemId, jobStart, lostRuns, remembered, workSets }),
    outcomes,
    workSets,
  };
}
