/** A finding is a problem or suggestion that the doctor reports. */
export type Level = 'critical' | 'warning' | 'hint';

/** The object that a finding is about. The console links to it. */
export interface Subject {
  readonly kind: 'member' | 'lock' | 'schedule' | 'queue' | 'feed' | 'partition-set' | 'store';
  /** The full name, with the namespace, as the object's `show` command takes it. Empty for the store. */
  readonly name: string;
}

export interface Finding {
  readonly level: Level;
  /** A stable identifier for scripts. */
  readonly code: string;
  /** Describes the problem: the affected member or lock, and the duration if known. */
  readonly what: string;
  /** A short form of `what`, for the conclusion line and as the title in the console. */
  readonly headline?: string;
  readonly subjects?: readonly Subject[];
  readonly effect: string;
  readonly advice: string;
}

/** Advice for expiring certificates. The reported expiry may be the CA's, which a new certificate does not fix. */
export const CERTIFICATE_ADVICE =
  'renew the certificate or its CA, whichever the log of the member names; members reload the files automatically';
