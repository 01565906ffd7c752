/** Checks the invariants of election terms and of what observers saw. */

export interface Term {
  readonly token: number;
  readonly candidate: string;
  /** The start of the interval in which the SDK confirmed the candidate's leadership. */
  readonly from: number;
  readonly to: number;
}

/** One observation of the election; undefined if there was no leader. */
export type Seen = { readonly token: number; readonly leader: string } | undefined;

/** Checks the terms against each other, and returns one message per violation. */
export function checkTerms(terms: readonly Term[]): readonly string[] {
  const byToken = terms.toSorted((a, b) => a.token - b.token);
  return byToken.flatMap((term, place) => {
    const before = byToken[place - 1];
    if (before === undefined) return [];
    if (before.token === term.token) return [`token ${term.token} of ${before.candidate} and ${term.candidate}`];
    const isBeside = term.from <= before.to;
    return isBeside ? [`${inWords(before)} beside ${inWords(term)}`] : [];
  });
}

/** Checks that each observer only moves forward, and that all agree on each token's leader. Returns the violations. */
export function checkObservations(observers: readonly (readonly Seen[])[], terms: readonly Term[]): readonly string[] {
  const leaders = new Map(terms.map(({ token, candidate }) => [token, candidate]));
  return observers.flatMap((seen, observer) => {
    const violations: string[] = [];
    let last = 0;
    for (const one of seen) {
      if (one === undefined) continue;
      if (one.token < last) violations.push(`observer ${observer} saw term ${one.token} after ${last}`);
      last = Math.max(last, one.token);
      const known = leaders.get(one.token) ?? one.leader;
      leaders.set(one.token, known);
      if (known !== one.leader)
        violations.push(`term ${one.token} is of ${known}, and of ${one.leader} for observer ${observer}`);
    }
    return violations;
  });
}

/** Returns the intervals without a leader between consecutive terms, in time order. */
export function gapsOf(terms: readonly Term[]): readonly { readonly from: number; readonly ms: number }[] {
  const inTime = terms.toSorted((a, b) => a.from - b.from);
  return inTime.slice(1).map((term, place) => {
    const from = inTime[place]?.to ?? term.from;
    return { from, ms: term.from - from };
  });
}

/** An interval in which the cluster had no Raft leader. */
export interface Outage {
  readonly from: number;
  /** When another member became Raft leader, which restarts the TTL of every lease. */
  readonly leadsAt: number;
  /** When the old leader exited or resumed. Until then, a paused leader blocks the clients connected to it. */
  readonly to: number;
  readonly isSilent: boolean;
}

export interface GapLimits {
  readonly ttlMs: number;
  readonly graceMs: number;
  /** The time after which a client abandons an unresponsive member. */
  readonly silentMs: number;
}

/**
 * Returns the longest allowed time without an election leader from `from` on: the TTL plus a grace period, counted from
 * a later Raft election if there was one, plus the time to detect a paused member.
 */
export function gapLimitMs(from: number, outages: readonly Outage[], gapLimits: GapLimits): number {
  const { ttlMs, graceMs, silentMs } = gapLimits;
  let endsAt = from + ttlMs + graceMs;
  let silence = 0;
  for (const outage of outages.toSorted((a, b) => a.from - b.from)) {
    if (outage.to < from || outage.from > endsAt + silence) continue;
    endsAt = Math.max(endsAt, outage.leadsAt + ttlMs + graceMs);
    if (outage.isSilent) silence = silentMs;
  }
  return endsAt + silence - from;
}

function inWords({ token, candidate, from, to }: Term): string {
  return `term ${token} of ${candidate} (${Math.round(from)}-${Math.round(to)} ms)`;
}
