/** A removed member's log may lack its removal, so the identity file records it. The member then exits at every start. */
import { FatalError } from '../host/exit-codes.ts';
import { type IdentityFile, updateIdentity } from '../storage/data-dir/identity.ts';

export const REMOVED_MESSAGE = [
  'this member was removed from its cluster, and no longer serves its data, which is kept.',
  'To rejoin: move the data directory away, run `etcdctl member add` (not needed with --peer-service), and start the member again.',
  'If the cluster is permanently lost: restore a backup or, if --force-new-cluster on another member removed this one, start this member with that flag.',
].join(' ');

export function removedError(): FatalError {
  return new FatalError('removed', REMOVED_MESSAGE);
}

export function isRemovedError(error: unknown): boolean {
  return error instanceof FatalError && error.reason === 'removed';
}

export function recordRemoval(file: IdentityFile): Promise<void> {
  return updateIdentity(file, { isRemoved: true });
}
