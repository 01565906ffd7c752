/**
 * Finds a member that kept its cluster's data while the initial members lost theirs and bootstrapped again. Had it dialed
 * them earlier, they would have waited. Now both sides may have writes, so only the operator can choose.
 */
import { successionOf } from '../../../common/cluster-lineage.ts';
import { isRestoreId, type NamedPeer, type StoredIdentity } from '../../storage/data-dir/identity.ts';
import { hasNewToken } from './data-holders.ts';
import { listedAt } from './guard-rules.ts';
import { type DescribedPeer, inOtherClusters } from './other-clusters.ts';

export interface DialedMember extends NamedPeer {
  readonly identity: Pick<StoredIdentity, 'clusterId' | 'bootstrapDisks' | 'forcedFrom'>;
  /** The value of `--initial-cluster-token`. */
  readonly token: string;
  /** Whether `--confirm-cluster` names this cluster. */
  readonly isConfirmed: boolean;
  /** The peers that keep dialing this member with another cluster ID. */
  readonly callers: readonly DescribedPeer[];
}

export function findLeftBehind(member: DialedMember): DescribedPeer | undefined {
  const { identity, name, peerUrls, token, isConfirmed, callers } = member;
  if (isConfirmed || !hasBootstrappedEmpty(identity)) return undefined;
  return inOtherClusters(callers, identity.clusterId).find((caller) => {
    // An unrelated cluster that lists this address by mistake, or had it before, has no name or another name for it.
    const hadThisMember = listedAt(caller, peerUrls).some((listed) => listed.name === name);
    const isCopyOfThisCluster = successionOf(caller.description.clusterId, identity.clusterId) !== undefined;
    const isGivenUp = hasNewToken(token, caller.description);
    return hadThisMember && !isCopyOfThisCluster && !isGivenUp;
  });
}

/** Returns false after a restore or a forced recovery, which leave stale members on purpose, and after a join. */
function hasBootstrappedEmpty({ bootstrapDisks, forcedFrom }: DialedMember['identity']): boolean {
  const disks = [...bootstrapDisks.values()];
  return disks.length > 0 && !disks.some(isRestoreId) && forcedFrom === undefined;
}
