/** The stored name of a REST lock, and the permission to acquire, renew and release it. */
import { ownCopy } from '../../../common/own-copy.ts';
import { byteStringFrom } from '../../lib/bytes.ts';
import type { AuthMember } from '../../member/auth/auth-member.ts';
import type { Caller } from '../../state/model/caller.ts';
import { BadRequest, type Target } from './target.ts';

export type LockAuth = Pick<AuthMember, 'callerOf' | 'nameOf' | 'allow'>;

/** Returns the lock's name as `client.mutex(NAME)` stores it. */
export function lockName(target: Target): Buffer {
  if (target.name.length === 0) throw new BadRequest('name a lock: /locks/NAME');
  return ownCopy(target.storedName('mutex'));
}

/** Rejects unless the caller has write permission for the lock, which is all that the SDK needs to hold it. */
export function assertMayHold(auth: LockAuth, caller: Caller, name: Buffer): Promise<void> {
  return auth.allow({ kind: 'awaitGrant', attempt: '', name: byteStringFrom(name) }, { caller });
}
