/** Decides whether a member with data starts in its cluster, forces a new one, or stays stopped after its removal. */
import { successorId } from '../../../common/cluster-lineage.ts';
import type { StoredIdentity } from '../../storage/data-dir/identity.ts';

export interface UsedDisk {
  readonly kind: 'used';
  readonly identity: Pick<StoredIdentity, 'clusterId' | 'isRemoved'>;
  /** Whether `--force-new-cluster` takes effect at this start. */
  readonly isForced: boolean;
  /** A new random ID. */
  readonly random: bigint;
}

export type StartDecision =
  { readonly kind: 'start' | 'removed' } | { readonly kind: 'force'; readonly clusterId: bigint };

export function decideStart({ identity, isForced, random }: UsedDisk): StartDecision {
  if (isForced) return { kind: 'force', clusterId: successorId(identity.clusterId, 'forced', random) };
  return { kind: identity.isRemoved === true ? 'removed' : 'start' };
}
