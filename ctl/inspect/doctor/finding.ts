/** A finding is a problem or suggestion that the doctor reports. */
export type Level = 'critical' | 'warning' | 'hint';

/** The object that a finding is about. The console links to it. */
export interface Subject {
  readonly kind: 'member' | 'lock' | 'schedule' | 'queue' | 'feed' | 'outbox' | 'partition-set' | 'work-set' | 'store';
  /**
   * The full name, with the namespace, as the object's screen and `show` command take it. Empty for the store. In the
   * name of a lock, `%` and bytes that are not UTF-8 are percent-encoded.
   */
  readonly name: string;
}

export interface FindingItem {
  /** The number of a partition, the name of a group, or the key of an item (its ID, if the key is long or not UTF-8). */
  readonly name: string;
  readonly failures: number;
  readonly client: string;
  readonly error: string;
}

export interface Finding {
  readonly level: Level;
  /** A stable identifier for scripts. */
  readonly code: string;
  /** Describes the problem: the affected member or lock, and the duration if known. */
  readonly what: string;
  /** A short form of `what`, of about 60 characters at most and without backticks, for use as a title. */
  readonly headline: string;
  readonly subjects?: readonly Subject[];
  /** All partitions, items or groups that the member has named. `what` may name fewer. */
  readonly items?: readonly FindingItem[];
  readonly effect: string;
  readonly advice: string;
  /** Marks a warning about a risk in a cluster that works. It changes neither the conclusion nor the exit code. */
  readonly isAdvisory?: true;
}

/** Returns the number of warnings that the conclusion reports, and that fail `doctor --strict`. */
export function countWarnings(findings: readonly Finding[]): number {
  return findings.filter(({ level, isAdvisory }) => level === 'warning' && isAdvisory !== true).length;
}

/** Advice for expiring certificates. The reported expiry may be the CA's, which a new certificate does not fix. */
export const CERTIFICATE_ADVICE =
  'renew the certificate or its CA, whichever the log of the member names; members reload the files automatically';

const SHORT_NAME_LENGTH = 24;

/** Shortens a name for a headline. It keeps the end, because names differ there. */
export function shortName(name: string): string {
  const characters = Array.from(name.replaceAll('`', "'"));
  return characters.length <= SHORT_NAME_LENGTH
    ? characters.join('')
    : `...${characters.slice(3 - SHORT_NAME_LENGTH).join('')}`;
}

export function memberSubjects(...names: readonly string[]): readonly Subject[] {
  return names.map((name) => ({ kind: 'member', name }));
}
