/** Maintenance.Snapshot: a backup, as etcdctl saves it and etcd restores it. */
import type { ServerWritableStream } from '@grpc/grpc-js';
import { MaintenanceDefinition, SnapshotResponse } from '@quorate/proto/etcd/maintenance.js';
import type { Clock } from '../../lib/clock.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { AuthMember } from '../../member/auth/auth-member.js';
import type { Backup, Admin } from '../../member/member.js';
import { headerToWire } from '../kv/kv-answer.js';
import { audit } from '../call/audit.js';
import type { Carrier } from '../call/registry.js';
import { encodeWith, passBytes } from '../framing/codec.js';
import { credentialsOf } from '../call/credentials.js';
import { drained } from '../call/drained.js';
import { openStream, type StreamOptions, type StreamPorts } from '../call/open-stream.js';

export interface BackupPorts extends StreamPorts {
  readonly server: Carrier;
  readonly member: Pick<Admin, 'openBackup'>;
  readonly clock: Clock;
  readonly auth: Pick<AuthMember, 'allow' | 'nameOf'>;
}

/** Each holds on to the state as it was when it began. */
const AT_ONCE_MAX = 4;
/** The third field of an answer, as bytes. */
const BLOB_TAG = 0x1a;
const NOTHING = Buffer.alloc(0);
/** Whoever reads nothing for so long does not get the rest. */
const STALLED_MS = 60_000;

type SnapshotCall = ServerWritableStream<Buffer, Buffer>;
type End = (error: QuorateError) => void;

export function serveBackups(ports: BackupPorts): void {
  const { server, member, auth, clock } = ports;
  const { name } = MaintenanceDefinition.methods.snapshot;
  const path = `/${MaintenanceDefinition.fullName}/${name}`;
  let open = 0;
  const backUp = async (call: SnapshotCall, options: StreamOptions, end: End): Promise<void> => {
    // With a token that is no good the stream has ended already.
    options.signal.throwIfAborted();
    await auth.allow({ kind: 'administer' }, options);
    if (open >= AT_ONCE_MAX) throw new QuorateError('TOO_MANY_REQUESTS', `${AT_ONCE_MAX} backups are under way`);
    open += 1;
    try {
      await send(call, await member.openBackup(), async (isFull) => {
        const late = (): void => end(new QuorateError('DEADLINE_EXCEEDED', 'nobody reads the backup'));
        const timer = clock.setTimer(late, STALLED_MS);
        if (isFull) await drained(call, options.signal);
        timer.cancel();
        options.signal.throwIfAborted();
      });
    } finally {
      open -= 1;
    }
  };
  const serve = (call: SnapshotCall): void =>
    openStream(call, ports, name, async (options, end) => {
      const audited = { path, user: auth.nameOf(options.caller), credentials: credentialsOf(call) };
      try {
        await backUp(call, options, end);
        audit(ports.logger, audited, 'done');
      } catch (error) {
        audit(ports.logger, audited, String(error));
        throw error;
      }
    });
  server.register(path, serve, passBytes, passBytes, 'serverStream');
}

/** `goOn`: waits until the client takes more, and rejects when it will not. */
async function send(call: SnapshotCall, backup: Backup, goOn: (isFull: boolean) => Promise<void>): Promise<void> {
  try {
    const header = headerToWire(backup.header);
    let left = backup.bytes;
    for await (const piece of backup.pieces) {
      // The checksum does not count.
      left = Math.max(left - piece.length, 0);
      const message = { header, remainingBytes: BigInt(left), blob: NOTHING, version: '' };
      // What a field holds is copied once more than what stands behind its length.
      const head = encodeWith((to) => SnapshotResponse.encode(message, to).uint32(BLOB_TAG).uint32(piece.length));
      await goOn(!call.write(Buffer.concat([head, piece])));
    }
    call.end();
  } finally {
    await backup.close();
  }
}
