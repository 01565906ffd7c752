/**
 * Reads and verifies the Raft log and the metadata that releases up to 0.11.0 kept in the engine, beside the state.
 *
 *   'm' name                        identity, hard state, boot count, active generation and start of the log
 *   'l' generation u32, index u64   the log's entries
 */
import * as raftProto from '../../../proto/gen/quorate/internal/raft.ts';
import type { Entry, HardState, LogIndex } from '../../raft/types.ts';
import { decodeNumber, decodeRecord, decodeStored, hardStateFrom, snapshotMetaFrom } from '../codec/codec.ts';
import { decodeEntry } from '../codec/entry-codec.ts';
import { openRecord } from '../codec/record.ts';
import type { MemberIdentity } from '../data-dir/identity.ts';
import type { Pause } from '../engine/engine.ts';
import type { StoreVersion } from '../formats.ts';
import type { LogMetadata } from '../log/log-record.ts';
import type { LogContent } from '../log/read-log.ts';
import { refuse } from '../storage-errors.ts';
import type { OldStore } from './old-store.ts';

const LOG_PREFIX = 0x6c;
const INDEX_AT = 5;
/** The size of the identity record in store format 1, which lacks the feature level. */
const FIRST_IDENTITY_BYTES = 20;

/** `checkVersion` runs before any other record is decoded. Rejects with StorageCorruptionError. */
export async function readOldMetadata(
  store: OldStore,
  checkVersion: (version: StoreVersion) => void = () => undefined,
): Promise<LogMetadata> {
  const identity = await readMeta(store, 'mIdentity', decodeIdentity, 'the identity record');
  checkVersion(identity);
  const boot = await readMeta(store, 'mBoot', decodeNumber, 'the boot count');
  return {
    ...identity,
    boot,
    ...(await readMeta(store, 'mActive', decodeActive, 'the record of the active generation')),
  };
}

/** Rejects with StorageCorruptionError, which has the first missing or corrupt index. A hole is never the log's end. */
export async function readOldLog(store: OldStore, metadata: LogMetadata, pause: Pause): Promise<LogContent> {
  const hardState = await readMeta(store, 'mHardState', decodeHardState, 'the hard state');
  const { generation, logStart } = metadata;
  const entries: Entry[] = [];
  for await (const pairs of store.pages({
    gte: logKey(generation, logStart.index + 1),
    lt: logKey(generation + 1, 0),
  })) {
    for (const [key, record] of pairs) {
      const previous = entries.at(-1) ?? logStart;
      const entry = openEntry(key, record, previous.index + 1);
      if (entry.term < previous.term)
        refuse(
          `log entry ${entry.index} has term ${entry.term}, the one before it has term ${previous.term}`,
          entry.index,
        );
      entries.push(entry);
    }
    await pause();
  }
  return { metadata, hardState, entries };
}

function openEntry(key: Buffer, record: Buffer, expected: LogIndex): Entry {
  const index = Number(key.readBigUInt64BE(INDEX_AT));
  if (index !== expected) refuse(`log entry ${expected} is missing: the next one stored is ${index}`, expected);
  const what = `log entry ${index}`;
  const entry = decodeStored(decodeEntry, openRecord(key, record, what, index), what, index);
  if (entry.index !== index) refuse(`${what} is corrupt: it holds entry ${entry.index}`, index);
  return entry;
}

function logKey(generation: number, index: LogIndex): Buffer {
  const key = Buffer.alloc(INDEX_AT + 8, LOG_PREFIX);
  key.writeUInt32BE(generation, 1);
  key.writeBigUInt64BE(BigInt(index), INDEX_AT);
  return key;
}

async function readMeta<T>(store: OldStore, name: string, decode: (payload: Buffer) => T, what: string): Promise<T> {
  const key = Buffer.from(name);
  return decodeRecord(
    decode,
    key,
    (await store.get(key)) ?? refuse(`${what} is missing from the data directory`),
    what,
  );
}

function decodeIdentity(payload: Buffer): MemberIdentity & StoreVersion {
  return {
    format: payload.readUInt32BE(0),
    clusterId: payload.readBigUInt64BE(4),
    memberId: payload.readBigUInt64BE(12),
    level: payload.length > FIRST_IDENTITY_BYTES ? payload.readUInt32BE(FIRST_IDENTITY_BYTES) : 0,
  };
}

function decodeActive(payload: Buffer): Pick<LogMetadata, 'generation' | 'logStart'> {
  const logStart = snapshotMetaFrom(raftProto.SnapshotMeta.decode(payload.subarray(4)));
  return { generation: payload.readUInt32BE(0), logStart };
}

function decodeHardState(payload: Buffer): HardState {
  return hardStateFrom(raftProto.HardState.decode(payload));
}
