/**
 * A member whose data is damaged can still join its cluster as a new one, with all data from the leader. The others decide: they replace it
 * only while a majority runs without it. Before that, nothing on the disk is changed.
 */
import type { ServerConfig } from '../config/config.js';
import type { Logger } from '../lib/logger.js';
import { askAdmission } from '../rpc/peer/describe.js';
import { canSetDataAside, setDataAside } from '../storage/data-dir/former-data.js';
import { DataDirectoryError, type DataDirectoryErrorCode, isDamage } from '../storage/storage-errors.js';
import type { Certificates } from '../tls/certificates.js';

type ReplacementConfig = Pick<
  ServerConfig,
  'name' | 'dataDir' | 'memberId' | 'initialCluster' | 'initialAdvertisePeerUrls' | 'joinsByItself' | 'laterPeerUrls'
>;

/** Of these a disk can be the cause. Others come from options that do not fit. */
const LOSSES: readonly DataDirectoryErrorCode[] = ['ENGINE_EMPTIED', 'IDENTITY_MISSING', 'IDENTITY_UNREADABLE'];

/** `error`: what the start has found. Resolves with whether the next start begins on an empty disk, as a member that was let in. */
export async function isReplaced(
  error: unknown,
  config: ReplacementConfig,
  { certificates, logger }: { readonly certificates: Certificates | undefined; readonly logger: Logger },
): Promise<boolean> {
  const isLost = isDamage(error) || (error instanceof DataDirectoryError && LOSSES.includes(error.code));
  if (!isLost || !config.joinsByItself || config.dataDir === ':memory:') return false;
  if (!(await canSetDataAside(config.dataDir))) {
    logger.warn(
      'the data is damaged, and cannot be set aside, because the data directory is the root of a volume: empty it',
    );
    return false;
  }
  const { name, initialCluster, initialAdvertisePeerUrls, laterPeerUrls, memberId } = config;
  const others = initialCluster.filter(({ id }) => id !== memberId).flatMap(({ peerUrls }) => peerUrls);
  const peerUrls = initialAdvertisePeerUrls.map(({ url }) => url);
  const reasons: string[] = [];
  for (const url of [...others, ...laterPeerUrls.map((later) => later.url)]) {
    try {
      await askAdmission({ url, certificates }, { name, peerUrls });
      const formerData = await setDataAside(config.dataDir);
      logger.error('the data is damaged: this member joins its cluster as a new one', { error, formerData });
      return true;
    } catch (failure: unknown) {
      reasons.push(`${url}: ${failure instanceof Error ? failure.message : String(failure)}`);
    }
  }
  logger.warn('the data is damaged, and no other member can replace this one now', { reasons });
  return false;
}
