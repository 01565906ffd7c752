/** Measures the offset of a member's clock, and converts the member's timestamps to this machine's clock. */
import type { ClusterEvent, MemberReport } from '../../../client/index.ts';
import type { MemberView } from './cluster-view.ts';

type Clock = MemberView['clock'];

/** Returns a report that has just arrived, with local timestamps, and its clock offset. `sentAt` dates the request. */
export function localReport(report: MemberReport, sentAt: number): Pick<MemberView, 'report' | 'clock'> {
  const tookMs = Date.now() - sentAt;
  const clock = { aheadMs: report.wallTimeMs - sentAt - tookMs / 2, errorMs: tookMs / 2 };
  const slowRequests = report.slowRequests.map((request) => toLocalTime(request, clock));
  return { report: { ...report, slowRequests }, clock };
}

export function localEvents(events: readonly ClusterEvent[], clock: Clock): readonly ClusterEvent[] {
  return events.map((event) => toLocalTime(event, clock));
}

/**
 * Converts a member's timestamp to this machine's clock, so that events of different members sort correctly. Only the
 * part of the clock offset that exceeds the measurement error is removed.
 */
function toLocalTime<T extends { wallTimeMs: number }>(item: T, clock: Clock): T {
  if (clock === undefined) return item;
  const { aheadMs, errorMs } = clock;
  const surelyMs = Math.sign(aheadMs) * Math.max(0, Math.abs(aheadMs) - errorMs);
  return { ...item, wallTimeMs: item.wallTimeMs - Math.round(surelyMs) };
}
