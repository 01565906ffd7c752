/** What members were asked for between two looks at them, by kind. */
import type { MemberReport } from '@quorate/client';

type RequestTotals = MemberReport['requests'][number];

export interface Requests {
  /** As in gRPC, or the kind of a session's request. */
  readonly name: string;
  /** How many have ended. */
  readonly count: number;
  /** For the state of the cluster, and not for what they asked. */
  readonly failed: number;
  /** Without streams, and without those that waited for others by design. */
  readonly timed: number;
  /** What those took together. */
  readonly ms: number;
}

/** The same of several members, one by one. */
export interface SharedRequests extends Requests {
  readonly by: readonly { readonly member: string; readonly count: number }[];
}

/** The busiest kind first. None, where one of the looks is missing. */
export function requestsBetween(before: MemberReport | undefined, now: MemberReport | undefined): readonly Requests[] {
  if (before === undefined || now === undefined) return [];
  // A new process counts anew.
  const counted = now.upMs < before.upMs ? [] : before.requests;
  const earlier = new Map(counted.map((totals) => [totals.name, totals]));
  return now.requests
    .map((totals) => difference(earlier.get(totals.name), totals))
    .filter(({ count }) => count > 0)
    .toSorted(busiestFirst);
}

/** The busiest kind first, and of each kind the busiest member. */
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

/** Undefined: none of them was timed. */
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
