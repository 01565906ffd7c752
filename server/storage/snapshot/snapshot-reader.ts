/**
 * Streams a snapshot of the replicated state to a peer that is far behind. A single engine iterator supplies both the
 * data and, as its first record, the last applied log index. So the snapshot's index always matches its content.
 */
import { crc32 } from 'node:zlib';
import type { SnapshotMeta } from '../../raft/types.ts';
import { decodeApplied, decodeRecord, encodeSnapshotHeader, encodeSnapshotTrailer } from '../codec/codec.ts';
import type { EngineIterator } from '../engine/engine.ts';
import { appliedSubkey, stateSubkey } from '../codec/keys.ts';
import type { AppliedPoint, SnapshotReader } from '../member-store.ts';
import { isIntact } from '../codec/record.ts';
import { formatAt } from '../formats.ts';
import { CHUNK_BYTES_TARGET, frameChunk, frameRecords, type SnapshotRecord } from './snapshot-frame.ts';
import { StorageCorruptionError } from '../storage-errors.ts';

const SLICE_ENTRIES = 512;

export class EngineSnapshotReader implements SnapshotReader {
  readonly meta: SnapshotMeta;
  readonly #iterator: EngineIterator;
  readonly #header: Uint8Array;
  /** Records that were read from the engine but not sent yet. They come from a single `next` call. */
  #ahead: SnapshotRecord[];
  #stage: 'header' | 'records' | 'end' = 'header';
  #sequence = 0;
  #records = 0;
  #bytes = 0;
  #crc = 0;

  private constructor(clusterId: bigint, applied: AppliedPoint, iterator: EngineIterator, ahead: SnapshotRecord[]) {
    const { index, term, conf, revision } = applied;
    this.meta = { index, term, conf };
    this.#iterator = iterator;
    this.#header = encodeSnapshotHeader({
      formatVersion: formatAt(applied.level),
      clusterId,
      meta: this.meta,
      revision,
    });
    this.#ahead = ahead;
  }

  /** Takes ownership of `iterator`, which must cover the whole replicated state, and closes it on failure. */
  static async open(clusterId: bigint, iterator: EngineIterator): Promise<EngineSnapshotReader> {
    try {
      const ahead = await readRecords(iterator);
      const first = ahead[0];
      if (first === undefined || !first.subkey.equals(appliedSubkey)) {
        throw new StorageCorruptionError('the applied point is missing');
      }
      const applied = decodeRecord(decodeApplied, first.subkey, first.record, 'the applied point');
      return new EngineSnapshotReader(clusterId, applied, iterator, ahead);
    } catch (error: unknown) {
      await iterator.close();
      throw error;
    }
  }

  async nextChunk(): Promise<Buffer | undefined> {
    if (this.#stage === 'end') return undefined;
    if (this.#stage === 'header') {
      this.#stage = 'records';
      return frameChunk('header', this.#nextSequence(), this.#header);
    }
    const records = await this.#nextRecords();
    if (records.length > 0) {
      const payload = frameRecords(records);
      this.#records += records.length;
      this.#bytes += payload.length;
      this.#crc = crc32(payload, this.#crc);
      return frameChunk('records', this.#nextSequence(), payload);
    }
    this.#stage = 'end';
    const totals = { records: this.#records, bytes: this.#bytes, crc: this.#crc };
    return frameChunk('trailer', this.#nextSequence(), encodeSnapshotTrailer(totals));
  }

  close(): Promise<void> {
    this.#stage = 'end';
    return this.#iterator.close();
  }

  async #nextRecords(): Promise<readonly SnapshotRecord[]> {
    const records: SnapshotRecord[] = [];
    let bytes = 0;
    while (bytes < CHUNK_BYTES_TARGET) {
      if (this.#ahead.length === 0) this.#ahead = await readRecords(this.#iterator);
      const record = this.#ahead.shift();
      if (record === undefined) break;
      assertIntact(record);
      records.push(record);
      bytes += record.subkey.length + record.record.length;
    }
    return records;
  }

  #nextSequence(): number {
    this.#sequence += 1;
    return this.#sequence - 1;
  }
}

async function readRecords(iterator: EngineIterator): Promise<SnapshotRecord[]> {
  const pairs = await iterator.next(SLICE_ENTRIES);
  return pairs.map(([key, record]) => ({ subkey: stateSubkey(key), record }));
}

/** Throws for a corrupt record, so that corruption does not spread to the receiver of the snapshot. */
function assertIntact({ subkey, record }: SnapshotRecord): void {
  if (isIntact(subkey, record)) return;
  throw new StorageCorruptionError(
    `the state record ${subkey.toString('hex')} is corrupt: its checksum does not match`,
  );
}
