import type { Command, Stamp } from '../../state/model/command.js';

export type LossCause = 'expired' | 'revoked' | 'forced';

/**
 * Returns how a command takes locks from their holders, or undefined if it releases them. The SDK releases locks by
 * revoking their lease in its session when it closes or stops a feed. The tools of operators revoke without a session.
 */
export function lossCause({ kind }: Command, stamp: Stamp | undefined): LossCause | undefined {
  if (kind === 'leaseExpire') return 'expired';
  if (kind === 'grantForce') return 'forced';
  return kind === 'leaseRevoke' && stamp === undefined ? 'revoked' : undefined;
}
