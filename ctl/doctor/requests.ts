/** Computes request counts by type from two consecutive reports of a member. */
import type { MemberReport } from '@quorate/client';

type RequestTotals = MemberReport['requests'][number];

export interface Requests {
  /** The gRPC method path, or the type of a session request. */
  readonly name: string;
  /** Number of completed requests. */
  readonly count: number;
  /** Requests that failed because of the cluster's state. Invalid requests are not counted. */
  readonly failed: number;
  /** Requests whose duration was measured. This excludes streams and calls that block by design. */
  readonly timed: number;
  /** Total duration of the requests counted in `timed`. */
  readonly ms: number;
}

/** Totals of one request type across members, with the count of each member in `by`. */
export interface SharedRequests extends Requests {
  readonly by: readonly { readonly member: string; readonly count: number }[];
}

/**
 * Returns a member's request totals by type between two of its reports, most frequent first. Empty if one is missing.
 */
export function requestsBetween(before: MemberReport | undefined, now: MemberReport | undefined): readonly Requests[] {
  if (before === undefined || now === undefined) return [];
  // The counters start at zero when the member restarts.
  const baseline = now.upMs < before.upMs ? [] : before.requests;
  const earlier = new Map(baseline.map((totals) => [totals.name, totals]));
  return now.requests
    .map((totals) => difference(earlier.get(totals.name), totals))
    .filter(({ count }) => count > 0)
    .toSorted(busiestFirst);
}

/** Sums request counts across members. Request types, and the members within each, are sorted by descending count. */
export function sharedRequests(
  members: readonly { readonly name: string; readonly requests: readonly Requests[] }[],
): readonly SharedRequests[] {
  const kinds = new Map<string, SharedRequests>();
  for (const { name: member, requests } of members) {
    for (const { name, count, failed, timed, ms } of requests) {
      const known = kinds.get(name) ?? { name, count: 0, failed: 0, timed: 0, ms: 0, by: [] };
      kinds.set(name, {
        name,
        count: known.count + count,
        failed: known.failed + failed,
        timed: known.timed + timed,
        ms: known.ms + ms,
        by: [...known.by, { member, count }].toSorted(busiestFirst),
      });
    }
  }
  return [...kinds.values()].toSorted(busiestFirst);
}

/** Returns the mean duration, or undefined if no request was timed. */
export function averageMs({ ms, timed }: Requests): number | undefined {
  return timed === 0 ? undefined : ms / timed;
}

function difference(from: RequestTotals | undefined, { name, ended, failed, timed, ms }: RequestTotals): Requests {
  return {
    name,
    count: ended - (from?.ended ?? 0),
    failed: failed - (from?.failed ?? 0),
    timed: timed - (from?.timed ?? 0),
    ms: ms - (from?.ms ?? 0),
  };
}

function busiestFirst(a: { readonly count: number }, b: { readonly count: number }): number {
  return b.count - a.count;
}
