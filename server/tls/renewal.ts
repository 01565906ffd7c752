/**
 * Decides when a generated certificate is renewed. A client may trust a copy of the certificate file, and that copy
 * cannot verify a later certificate. So the file lists the successor long before the member presents it.
 */
import type { X509Certificate } from 'node:crypto';
import type { Advisory } from '../lib/advisory.ts';
import { type Credentials, expiryOf } from './credentials.ts';

/** How long before the expiry the successor is generated. It precedes the expiry warnings and alerts. */
const RENEW_MS = 60 * 86_400_000;
/** How long before the expiry the successor is presented. It allows for clients whose clocks are ahead. */
const SWITCH_MS = 10 * 60_000;
/** A wall clock before this time, which precedes this release, has not been set. */
const WALL_TIME_MIN = Date.UTC(2026, 0);
/** How many certificates with invalid dates stay in the file. They are presented again if the clock was wrong. */
const KEPT_MAX = 2;

/** The content of the certificate file. The member presents the first entry. `new` is a certificate to generate. */
export type RenewalPlan = readonly (X509Certificate | 'new')[];

/** Returns undefined if the file needs no change. Without `isVerified`, a successor is presented at once. */
export function planRenewal(credentials: Credentials, isVerified: boolean, wallTime: number): RenewalPlan | undefined {
  if (wallTime < WALL_TIME_MIN) return undefined;
  const { certificate, generations } = credentials;
  // An operator has put a CA's certificate there, and a replacement would destroy its key.
  if (generations.some((one) => one.subject !== one.issuer && expiryOf(one) > wallTime)) return undefined;
  const neededUntil = wallTime + (isVerified ? SWITCH_MS : RENEW_MS);
  const valid = generations.filter((one) => Date.parse(one.validFrom) <= wallTime && expiryOf(one) > neededUntil);
  const [first] = valid;
  if (first === undefined) return ['new', ...generations.slice(0, KEPT_MAX)];
  if (valid.length === 1 && expiryOf(first) <= wallTime + RENEW_MS && canReuseKey(first)) return [first, 'new'];
  return first === certificate ? undefined : valid;
}

/** Returns false for a certificate that Quorate did not generate. node-forge cannot sign with etcd's ECDSA keys. */
export function canReuseKey({ publicKey, subject, issuer }: X509Certificate): boolean {
  return publicKey.asymmetricKeyType === 'rsa' && subject === issuer;
}

/** Announces the switch to a successor, which copies of the older file cannot verify. */
export function renewalAdvisory(
  { certificate, generations }: Credentials,
  certFile: string,
  wallTime: number,
): Advisory | undefined {
  if (certificate === undefined || certificate === generations.at(-1)) return undefined;
  const switchAt = expiryOf(certificate) - SWITCH_MS;
  if (switchAt - wallTime > RENEW_MS) return undefined;
  return {
    code: 'certificate-changes',
    problem: `the generated certificate changes at ${new Date(switchAt).toISOString()}`,
    effect: 'clients and peers that trust an older copy of its file will then refuse to connect',
    advice: `replace any copies with ${certFile}, which contains the current and the next certificate`,
  };
}
