import { REST_ATTEMPT_PREFIX } from '../../../common/lock-names.ts';
import type { Command, Stamp } from '../../state/model/command.ts';
import type { Applied } from '../../state/model/result.ts';

export type LossCause = 'expired' | 'revoked' | 'forced';

/**
 * Returns how a command takes locks from their holders, or undefined if it releases them. A revocation is the routine
 * release of the REST API, and of an SDK client that closes or stops a feed. The SDK sends it in a session, and the
 * tools of operators do not.
 */
export function lossCause(
  command: Command,
  { lostGrants = [] }: Applied,
  stamp: Stamp | undefined,
): LossCause | undefined {
  const { kind } = command;
  if (kind === 'leaseExpire') return 'expired';
  // A new leader restarts every TTL, so after an outage only the client knows that its lease has expired.
  if ((kind === 'leaseRevoke' || kind === 'grantRelease') && command.isLost === true) return 'expired';
  if (kind === 'grantForce' || (kind === 'grantAcquire' && lostGrants.length > 0)) return 'forced';
  if (kind !== 'leaseRevoke' || stamp !== undefined) return undefined;
  return lostGrants.every(({ attempt }) => attempt.startsWith(REST_ATTEMPT_PREFIX)) ? undefined : 'revoked';
}
