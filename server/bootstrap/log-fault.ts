/**
 * Keeps a member out of its cluster once a leader has shown that its log is wrong. The identity file records the fault,
 * because after a restart the member could vote, or serve local reads, before a leader shows the fault again.
 */
import { OTHER_HISTORY } from '../../common/member-findings.ts';
import { FatalError } from '../host/exit-codes.ts';
import type { Logger } from '../lib/logger.ts';
import type { Fatal } from '../node/fatal.ts';
import { LostEntriesError } from '../raft/log.ts';
import { type IdentityFile, type LogFault, updateIdentity } from '../storage/data-dir/identity.ts';
import { StorageCorruptionError } from '../storage/storage-errors.ts';

export const OTHER_HISTORY_MESSAGE = [
  `${OTHER_HISTORY}, as after a restore of volumes from different moments. This member stays stopped, and keeps its data.`,
  'Choose one history; writes that only the other has are lost.',
  "To keep the cluster's: move this data directory away, run `quoratectl members replace` (not needed with --peer-service), and start the member again.",
  "To keep this member's: stop all members, start this one with --force-new-cluster, and add the others with empty data directories.",
  'The discarded history may have issued higher fencing tokens. To continue above them, back up the kept cluster and restore it.',
].join(' ');

/** Does nothing for other fatal errors: a restart either ends their cause or finds it again before the member serves. */
export async function recordLogFault(file: IdentityFile, { cause, error }: Fatal, logger: Logger): Promise<void> {
  const hasLostEntries = error instanceof StorageCorruptionError && error.cause instanceof LostEntriesError;
  if (cause !== 'otherHistory' && !hasLostEntries) return;
  if (!hasLostEntries) logger.error(OTHER_HISTORY_MESSAGE);
  try {
    await updateIdentity(file, { logFault: hasLostEntries ? 'lostEntries' : 'otherHistory' });
  } catch (failure) {
    logger.error('cannot record the fault in identity.json: do not start this member again', { error: failure });
  }
}

/** Throws if a fault is recorded. A log that only lacks entries counts as corrupt, so the member may replace itself. */
export function checkLogFault(fault: LogFault | undefined): void {
  if (fault === 'otherHistory') throw new FatalError('clusterConflict', OTHER_HISTORY_MESSAGE);
  if (fault === 'lostEntries')
    throw new StorageCorruptionError(
      'the log lacks entries that this member has confirmed: its data directory is an old copy, or has lost writes',
    );
}
