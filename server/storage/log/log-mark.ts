/**
 * The sync mark: a file that names the last synced record, and so reveals the loss of the log's end. It is written after
 * each sync and before the acknowledgment, but is itself synced only when the log opens or closes. After a power failure
 * it may be stale, but it never names a record that was not durable. It also holds the commit index, which therefore
 * needs no sync of its own.
 *
 *   log ID (8) | sequence number (8) | commit index (8) | CRC of these fields (4)
 */
import { crc32 } from 'node:zlib';
import type { LogIndex } from '../../raft/types.ts';

export const MARK_NAME = 'synced';
const CHECKED_BYTES = 24;
export const MARK_BYTES = CHECKED_BYTES + 4;

export interface LogMark {
  readonly logId: bigint;
  readonly sequence: number;
  readonly commit: LogIndex;
}

export function encodeLogMark({ logId, sequence, commit }: LogMark): Buffer {
  const content = Buffer.allocUnsafe(MARK_BYTES);
  content.writeBigUInt64BE(logId, 0);
  content.writeBigUInt64BE(BigInt(sequence), 8);
  content.writeBigUInt64BE(BigInt(commit), 16);
  content.writeUInt32BE(crc32(content.subarray(0, CHECKED_BYTES)), CHECKED_BYTES);
  return content;
}

/** Returns undefined for a corrupt mark. Without a mark the log still opens, but a loss of its end goes undetected. */
export function decodeLogMark(content: Buffer): LogMark | undefined {
  if (content.length !== MARK_BYTES) return undefined;
  if (crc32(content.subarray(0, CHECKED_BYTES)) !== content.readUInt32BE(CHECKED_BYTES)) return undefined;
  return {
    logId: content.readBigUInt64BE(0),
    sequence: Number(content.readBigUInt64BE(8)),
    commit: Number(content.readBigUInt64BE(16)),
  };
}
