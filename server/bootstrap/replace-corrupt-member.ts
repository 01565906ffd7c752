/**
 * Lets a member with corrupt data rejoin its cluster as a new member, which gets all data from the leader. The data
 * directory is changed only after the cluster has committed the replacement, which needs a quorum without this member.
 */
import type { ServerConfig } from '../config/config.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { requestAdmission } from '../rpc/peer/describe.ts';
import { canSetDataAside, setDataAside } from '../storage/data-dir/former-data.ts';
import { DataDirectoryError, type DataDirectoryErrorCode, isCorruption } from '../storage/storage-errors.ts';
import type { PeerDeps } from './cluster-info.ts';

/** The data directory errors that a failing disk can cause. The other error codes result from wrong flags. */
const LOSSES: readonly DataDirectoryErrorCode[] = ['ENGINE_EMPTIED', 'IDENTITY_MISSING', 'IDENTITY_UNREADABLE'];

/**
 * If the startup `error` means corrupt or lost data, requests that a peer admit this process as a new member in place
 * of the old one, and moves the data aside. Resolves with true if the start should be repeated on the now empty
 * directory.
 */
export async function replaceIfCorrupt(
  error: unknown,
  config: ServerConfig,
  { certificates, logger }: Omit<PeerDeps, 'signal'>,
): Promise<boolean> {
  const isLost = isCorruption(error) || (error instanceof DataDirectoryError && LOSSES.includes(error.code));
  if (!isLost || !config.joinsByItself || config.dataDir === ':memory:') return false;
  if (!(await canSetDataAside(config.dataDir))) {
    logger.warn(
      'the data is corrupt and cannot be moved aside, because the data directory is the root of a volume: empty it',
    );
    return false;
  }
  const { name, initialCluster, initialAdvertisePeerUrls, laterPeerUrls, memberId } = config;
  const others = initialCluster.filter(({ id }) => id !== memberId).flatMap(({ peerUrls }) => peerUrls);
  const peerUrls = initialAdvertisePeerUrls.map(({ url }) => url);
  const reasons: string[] = [];
  for (const url of [...others, ...laterPeerUrls.map((later) => later.url)]) {
    try {
      await requestAdmission({ url, certificates }, { name, peerUrls });
      const formerData = await setDataAside(config.dataDir);
      logger.error('the data is corrupt: rejoining the cluster as a new member', { error, formerData });
      return true;
    } catch (failure: unknown) {
      reasons.push(`${url}: ${messageOf(failure)}`);
    }
  }
  logger.warn('the data is corrupt, and the cluster cannot replace this member now', { reasons });
  return false;
}
