/** Names the client and the user of a lease, and describes a revocation by another client. */
import { formatId } from '../../../common/format.ts';
import { parseRenewerLabel } from '../../lib/renewer-label.ts';
import type { CommandOrigin } from '../../node/apply/state-listeners.ts';
import type { LeaseRevokeCommand } from '../../state/model/command.ts';
import type { Applied, LeaseInfo } from '../../state/model/result.ts';
import type { StateMachine } from '../../state/state-machine.ts';

/** The client and the user that granted a lease. An unknown name is empty, and a deleted user is `#ID`. */
export interface LeaseOwner {
  readonly client: string;
  readonly user: string;
}

export function leaseOwner({ auth }: StateMachine, { client = '', owner }: LeaseInfo): LeaseOwner {
  return { client, user: owner === undefined ? '' : (auth.userWithId(owner)?.name ?? `#${owner}`) };
}

/** Returns the names of a `lease-revoked` event, or undefined if the lease's own client or a member has revoked it. */
export function revocationNames(
  machine: StateMachine,
  { isForced, sender = '' }: LeaseRevokeCommand,
  { revokedLease: lease, events, lostGrants = [] }: Applied,
  { caller, stamp }: CommandOrigin,
): string | undefined {
  const isByMember = stamp === undefined && isForced !== true;
  if (lease === undefined || isByMember) return undefined;
  const { caller: address, client: sentName } = parseRenewerLabel(sender);
  const revoker = stamp === undefined ? sentName : machine.sessions.clientOf(stamp.session);
  const userId = machine.userIdOf(caller);
  const isOtherUser = userId !== 0 && lease.owner !== undefined && lease.owner !== userId;
  // A member of 0.11 stores no client with the lease of a user, so any session of that user may have granted it.
  const mayBeOwnSession = stamp !== undefined && lease.owner !== undefined && lease.client === undefined;
  const { client, user } = leaseOwner(machine, lease);
  if (!isOtherUser && (revoker === client || mayBeOwnSession)) return undefined;
  const from = [revoker && JSON.stringify(revoker), address].filter(Boolean).join(' at ');
  const parts = [
    `lease ${formatId(lease.id)}`,
    client && `client ${JSON.stringify(client)}`,
    user && `user ${JSON.stringify(user)}`,
    counted(events.length, 'key'),
    counted(lostGrants.length, 'lock'),
    from && `from ${from}`,
  ];
  return parts.filter(Boolean).join(', ');
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
