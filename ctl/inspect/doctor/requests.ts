/** Computes request counts by type from two consecutive reports of a member. */
import type { MemberReport } from '../../../client/index.ts';

/**
 * Totals of one request type. `ended` counts completed requests, and `failed` those with a server error. `ms` is the
 * total duration of the `timed` requests, which exclude streams and calls that block by design.
 */
export type Requests = MemberReport['requests'][number];

/** Totals of one request type across members, with the count of each member in `by`. */
export interface SharedRequests extends Requests {
  readonly by: readonly { readonly member: string; readonly ended: number }[];
}

/** Returns a member's requests between two of its reports, most frequent first. Empty if a report is missing. */
export function requestsBetween(before: MemberReport | undefined, now: MemberReport | undefined): readonly Requests[] {
  if (before === undefined || now === undefined) return [];
  // The counters start at zero when the member restarts.
  const baseline = now.upMs < before.upMs ? [] : before.requests;
  const earlier = new Map(baseline.map((totals) => [totals.name, totals]));
  return now.requests
    .map((totals) => difference(earlier.get(totals.name), totals))
    .filter(({ ended }) => ended > 0)
    .toSorted(busiestFirst);
}

/** Sums request counts across members. Request types, and the members within each, are sorted by descending count. */
export function sharedRequests(
  members: readonly { readonly name: string; readonly requests: readonly Requests[] }[],
): readonly SharedRequests[] {
  const kinds = new Map<string, SharedRequests>();
  for (const { name: member, requests } of members) {
    for (const { name, ended, failed, timed, ms } of requests) {
      const known = kinds.get(name) ?? { name, ended: 0, failed: 0, timed: 0, ms: 0, by: [] };
      kinds.set(name, {
        name,
        ended: known.ended + ended,
        failed: known.failed + failed,
        timed: known.timed + timed,
        ms: known.ms + ms,
        by: [...known.by, { member, ended }].toSorted(busiestFirst),
      });
    }
  }
  return [...kinds.values()].toSorted(busiestFirst);
}

/** Returns the mean duration, or undefined if no request was timed. */
export function averageMs({ ms, timed }: Requests): number | undefined {
  return timed === 0 ? undefined : ms / timed;
}

function difference(from: Requests | undefined, { name, ended, failed, timed, ms }: Requests): Requests {
  return {
    name,
    ended: ended - (from?.ended ?? 0),
    failed: failed - (from?.failed ?? 0),
    timed: timed - (from?.timed ?? 0),
    ms: ms - (from?.ms ?? 0),
  };
}

function busiestFirst(a: { readonly ended: number }, b: { readonly ended: number }): number {
  return b.ended - a.ended;
}
