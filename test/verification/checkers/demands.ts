/**
 * Infers writes that indeterminate calls must have made: a key that disappeared was deleted, and a key whose version
 * rose by two was put twice. The replay uses these demands to prune its guesses: each open demand needs enough
 * remaining calls and unexplained revisions.
 */
import type { KeyFacts, Revisions, Stay } from './key-facts.ts';
import type { KvSpec } from './kv-spec.ts';

export interface Demand {
  readonly key: string;
  readonly kind: 'put' | 'delete';
  /** The writes happened at unexplained revisions greater than this one. */
  readonly after: number;
  /** The highest revision at which the writes can have happened. */
  readonly upTo: number;
  /** The number of required writes. */
  readonly count: number;
}

export function demandsFrom(key: string, facts: KeyFacts, inDoubt: Revisions): readonly Demand[] {
  const found: Demand[] = [];
  let last: Stay | undefined;
  for (const next of facts.stays) {
    if (inDoubt.has(next.from)) found.push({ key, kind: 'put', after: next.from - 1, upTo: next.from, count: 1 });
    if (last !== undefined) found.push(...demandsBetween(key, facts, last, next));
    last = next;
  }
  if (last !== undefined) found.push(...demandOfDelete(key, facts, last, Infinity));
  return found.filter(({ count }) => count > 0).sort((a, b) => a.upTo - b.upTo);
}

function demandsBetween(key: string, facts: KeyFacts, last: Stay, next: Stay): readonly Demand[] {
  const gone = demandOfDelete(key, facts, last, next.from);
  const isOneLife = last.counts?.createRevision === next.counts?.createRevision;
  if (last.counts === undefined || next.counts === undefined || !isOneLife) return gone;
  const others = [facts.puts, facts.maybePuts].map((puts) => puts.countBetween(last.from, next.from));
  const count = others.reduce((rest, known) => rest - known, next.counts.version - last.counts.version);
  return [{ key, kind: 'put', after: last.to, upTo: next.from, count }];
}

/** Demands a delete if the key was seen absent before its next version, and no known call can have deleted it. */
function demandOfDelete(key: string, facts: KeyFacts, last: Stay, before: number): readonly Demand[] {
  const upTo = facts.absences.firstFrom(last.to + 1);
  if (upTo >= before || facts.deletes.has(upTo) || facts.maybeDeletes.countBetween(last.to, upTo) > 0) return [];
  return [{ key, kind: 'delete', after: last.to, upTo, count: 1 }];
}

/** Returns how many of the demanded writes `spec` has not yet made at the unexplained revisions `inDoubt`. */
export function openCount({ key, kind, after, upTo, count }: Demand, spec: KvSpec, inDoubt: Revisions): number {
  const done = spec
    .versionsAfter(key, after)
    .filter(({ revision, kv }) => revision <= upTo && inDoubt.has(revision) && (kv !== undefined) === (kind === 'put'));
  return Math.max(0, count - done.length);
}
