/** Encodes and decodes the log's records, each of which is the payload of one frame. */
import { BinaryWriter } from '@bufbuild/protobuf/wire';
import * as logProto from '../../../proto/gen/quorate/internal/log.ts';
import { safeInteger } from '../../lib/integers.ts';
import { ReusedWriter } from '../../lib/reused-writer.ts';
import { bytesFieldSize, WireWriter } from '../../lib/wire-writer.ts';
import type { Entry, HardState, LogIndex, NodeId, SnapshotMeta } from '../../raft/types.ts';
import { hardStateFrom, hardStateMessage, snapshotMetaFrom, snapshotMetaMessage } from '../codec/codec.ts';
import { decodeEntry, entrySize, writeEntry } from '../codec/entry-codec.ts';
import type { StoreVersion } from '../formats.ts';
import { FRAME_HEADER_BYTES, frameBytes } from './segment-format.ts';

export interface LogMetadata extends StoreVersion {
  readonly clusterId: bigint;
  readonly memberId: NodeId;
  readonly boot: number;
  /** The copy of the state that is in use. */
  readonly generation: number;
  /** The entry before the first one that the log keeps. */
  readonly logStart: SnapshotMeta;
}

/** log.proto describes the fields. */
export interface LogRecord {
  readonly sequence: number;
  readonly hardState: HardState;
  readonly lastIndex: LogIndex;
  readonly entries: readonly Entry[];
  readonly checkpoint: Checkpoint | undefined;
}

/** The metadata, with the number of the oldest segment that the log needs. */
export interface Checkpoint {
  readonly metadata: LogMetadata;
  readonly firstSegment: number;
}

/** The tag of the field `LogRecord.entries`. */
const ENTRIES_TAG = 0x2a;
const ZEROS = new Uint8Array(frameBytes(0));
const headWriter = new ReusedWriter(() => new BinaryWriter());
const frameWriter = new WireWriter();

/** A record whose size is known, and whose entries are not copied yet. */
export interface SizedRecord {
  readonly frameBytes: number;
  /** Returns the frame without its checksums. */
  encode(): Buffer;
}

/** The entries bypass the generated code, which would copy them twice. */
export function sizeRecord({ sequence, hardState, lastIndex, entries, checkpoint }: LogRecord): SizedRecord {
  const message: logProto.LogRecord = {
    sequence: BigInt(sequence),
    hardState: hardStateMessage(hardState),
    lastIndex: BigInt(lastIndex),
    metadata: checkpoint && metadataMessage(checkpoint),
    entries: [],
  };
  const head = headWriter.encodeBytes((to) => logProto.LogRecord.encode(message, to));
  const size = entries.reduce((sum, entry) => sum + bytesFieldSize(entrySize(entry)), head.length);
  return { frameBytes: frameBytes(size), encode: () => encodeFrame(size, head, entries) };
}

function encodeFrame(size: number, head: Uint8Array, entries: readonly Entry[]): Buffer {
  frameWriter.begin(frameBytes(size));
  frameWriter.uint32BE(size);
  frameWriter.uint64BE(0);
  frameWriter.raw(head);
  for (const entry of entries) {
    frameWriter.varintField(ENTRIES_TAG, entrySize(entry));
    writeEntry(frameWriter, entry);
  }
  frameWriter.raw(ZEROS.subarray(0, frameBytes(size) - FRAME_HEADER_BYTES - size));
  return frameWriter.take();
}

export function decodeLogRecord(payload: Buffer): LogRecord {
  const { sequence, hardState, lastIndex, metadata, entries } = logProto.LogRecord.decode(payload);
  if (hardState === undefined) throw new RangeError('the hard state is missing');
  return {
    sequence: safeInteger(sequence),
    hardState: hardStateFrom(hardState),
    lastIndex: safeInteger(lastIndex),
    entries: entries.map((entry) => decodeEntry(entry)),
    checkpoint: metadata && checkpointFrom(metadata),
  };
}

function metadataMessage({ metadata, firstSegment }: Checkpoint): logProto.LogMetadata {
  const logStart = snapshotMetaMessage(metadata.logStart);
  return { ...metadata, boot: BigInt(metadata.boot), logStart, firstSegment: BigInt(firstSegment) };
}

function checkpointFrom({ firstSegment, boot, logStart, ...others }: logProto.LogMetadata): Checkpoint {
  const metadata = { ...others, boot: safeInteger(boot), logStart: snapshotMetaFrom(logStart) };
  return { metadata, firstSegment: safeInteger(firstSegment) };
}
