/** The stored names of a REST lock, and the permission to acquire, renew and release it. */
import { ownCopy } from '#common/own-copy.js';
import { byteStringFrom } from '../../lib/bytes.js';
import type { AuthMember } from '../../member/auth/auth-member.js';
import type { Caller } from '../../state/model/caller.js';
import { failedWith } from './calls.js';
import { BadRequest, type Target } from './target.js';

export type LockAuth = Pick<AuthMember, 'callerOf' | 'nameOf' | 'allow'>;

export interface Names {
  /** The lock's name as `client.mutex(NAME)` stores it. */
  readonly own: Buffer;
  /**
   * The lock's name without `mutex/`, as earlier releases used it. This name is locked too, for mutual exclusion with
   * clients that acquired the lock through such a release. Those releases had no namespaces.
   */
  readonly legacy: Buffer | undefined;
}

export function lockNames(target: Target): Names {
  if (target.name.length === 0) throw new BadRequest('name a lock: /locks/NAME');
  const hasNamespace = (target.bytes('namespace')?.length ?? 0) > 0;
  return { own: ownCopy(target.storedName('mutex')), legacy: hasNamespace ? undefined : target.name };
}

/** Rejects unless the caller has write permission for the lock, which is all that the SDK needs to hold it. */
export function assertMayHold(auth: LockAuth, caller: Caller, name: Buffer): Promise<void> {
  return auth.allow({ kind: 'awaitGrant', attempt: '', name: byteStringFrom(name) }, { caller });
}

/** Returns the lock's own name, and its legacy name if the caller may hold that name. */
export async function namesFor(auth: LockAuth, caller: Caller, { own, legacy }: Names): Promise<Buffer[]> {
  if (legacy === undefined) return [own];
  return [own, ...(await assertMayHold(auth, caller, legacy).then(() => [legacy], noneIfDenied))];
}

/** Turns PERMISSION_DENIED into an empty list, and rethrows any other error. */
export function noneIfDenied(error: unknown): readonly never[] {
  if (failedWith(error, 'PERMISSION_DENIED')) return [];
  throw error;
}
