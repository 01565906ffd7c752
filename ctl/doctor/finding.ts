/** One thing that is wrong, or could be better. */
export type Level = 'critical' | 'warning' | 'hint';

export interface Finding {
  readonly level: Level;
  /** A stable name for programs. */
  readonly code: string;
  /** Who and what, and since when if that is known. */
  readonly what: string;
  /** The same in a few words, where `what` has many. */
  readonly headline?: string;
  readonly effect: string;
  readonly advice: string;
}

/** A member tells when others begin to refuse it. That may be the end of its authority, which no new certificate puts off. */
export const RENEWAL =
  'renew the certificate or its authority, whichever the log of the member names: members read the files again by themselves';

const levels: readonly Level[] = ['critical', 'warning', 'hint'];

export function worstFirst(findings: readonly Finding[]): readonly Finding[] {
  return findings.toSorted((a, b) => levels.indexOf(a.level) - levels.indexOf(b.level));
}
