/** Maintenance.Snapshot: streams a backup in the format that etcdctl saves and etcd restores. */
import { MaintenanceDefinition, SnapshotResponse } from '../../../proto/gen/etcd/maintenance.ts';
import type { Clock } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { AuthMember } from '../../member/auth/auth-member.ts';
import { etcdClusterVersion } from '../../member/etcd-version.ts';
import type { Admin, Backup } from '../../member/member.ts';
import { audit } from '../../member/auth/audit.ts';
import { withRequest } from '../call/message-stream.ts';
import { openStream, type ResponseWriter, type StreamOptions, type StreamDeps } from '../call/open-stream.ts';
import { methodPath } from '../call/registry.ts';
import { encodeWith } from '../framing/codec.ts';
import { headerToWire } from '../kv/kv-response.ts';

export interface BackupDeps extends StreamDeps {
  readonly member: Pick<Admin, 'openBackup'>;
  readonly clock: Clock;
  readonly auth: Pick<AuthMember, 'allow' | 'nameOf'>;
}

/** Maximum concurrent backups. Each one holds a snapshot of the store open until it ends. */
const AT_ONCE_MAX = 4;
/** The protobuf tag of `SnapshotResponse.blob`: field 3, length-delimited. */
const BLOB_TAG = 0x1a;
const EMPTY = Buffer.alloc(0);
/** A backup fails if the client reads nothing for this long. */
const STALLED_MS = 60_000;

export function serveBackups(deps: BackupDeps): void {
  const { streams, member, auth, clock, logger } = deps;
  const { snapshot } = MaintenanceDefinition.methods;
  const path = methodPath(MaintenanceDefinition, snapshot);
  let running = 0;
  const backUp = async (writer: ResponseWriter, options: StreamOptions): Promise<void> => {
    // If the client's token is invalid, the signal is already aborted with that error.
    options.signal.throwIfAborted();
    await auth.allow({ kind: 'administer' }, options);
    if (running >= AT_ONCE_MAX)
      throw new QuorateError('TOO_MANY_REQUESTS', `${AT_ONCE_MAX} backups are already running`);
    running += 1;
    try {
      const backup = await member.openBackup(options);
      if (backup.isStale === true)
        logger.warn('backup without a quorum: it may lack acknowledged writes', { revision: backup.revision });
      if (backup.isFromMemory === true)
        logger.warn('backup from memory, because the data directory is damaged: it has no old revisions', {
          revision: backup.revision,
        });
      await send(writer, backup, clock);
    } finally {
      running -= 1;
    }
  };
  const serve = withRequest((stream) =>
    openStream(stream, deps, snapshot.name, async (writer, options) => {
      const audited = { path, user: auth.nameOf(options.caller), credentials: stream.credentials };
      try {
        await backUp(writer, options);
        audit(logger, audited, 'done');
      } catch (error) {
        audit(logger, audited, String(error));
        throw error;
      }
    }),
  );
  streams.serve(MaintenanceDefinition, snapshot, serve);
}

/** Sends the backup no faster than the client reads it, and closes the backup. */
async function send(writer: ResponseWriter, backup: Backup, clock: Clock): Promise<void> {
  const onStall = (): void =>
    writer.abort(new QuorateError('DEADLINE_EXCEEDED', 'the client stopped reading the backup'));
  try {
    const header = headerToWire(backup.header);
    let remaining = backup.bytes;
    for await (const piece of backup.pieces) {
      // Clamp at 0, because the backup stream ends with a checksum that `backup.bytes` does not count.
      remaining = Math.max(remaining - piece.length, 0);
      const message = { header, remainingBytes: BigInt(remaining), blob: EMPTY, version: etcdClusterVersion };
      // Appending the blob after its tag and length saves the copy that the generated encoder would make.
      const head = encodeWith((to) => SnapshotResponse.encode(message, to).uint32(BLOB_TAG).uint32(piece.length));
      const stall = clock.setTimer(onStall, STALLED_MS);
      await writer.send(Buffer.concat([head, piece])).finally(() => stall.cancel());
    }
  } finally {
    await backup.close();
  }
}
