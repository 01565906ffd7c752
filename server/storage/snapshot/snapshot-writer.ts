/**
 * Receives a snapshot into a separate key range (a new generation), next to the live state. It verifies the framing,
 * order and checksums, every record, and the totals in the trailer. It never touches the live state: the store installs
 * the result.
 */
import { crc32 } from 'node:zlib';
import { NewerReleaseError } from '../../lib/newer-release-error.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import {
  decodeApplied,
  decodeMark,
  decodeMember,
  decodeNumber,
  decodeRecord,
  decodeSnapshotHeader,
  decodeSnapshotTrailer,
  type SnapshotHeader,
} from '../codec/codec.ts';
import type { Engine, EngineOp } from '../engine/engine.ts';
import { appliedSubkey, compactedSubkey, stateKey, stateTable } from '../codec/keys.ts';
import type { AppliedPoint, SnapshotWriter } from '../member-store.ts';
import { CRC_BYTES } from '../codec/record.ts';
import {
  decodeAlarmRecord,
  decodeAuthRecord,
  decodeGrantRecord,
  decodeSessionRecord,
  isAuthTable,
  isGrantTable,
  isSessionTable,
} from '../codec/state-records.ts';
import { SNAPSHOT_FORMAT } from '../formats.ts';
import { type Chunk, openChunk, openRecords, type SnapshotRecord } from './snapshot-frame.ts';
import { decodeLeaseRecord, decodeRevisionRecord } from '../state-scan.ts';
import type { StateHash } from '../state-hash.ts';
import { SnapshotError } from '../storage-errors.ts';

/** A complete, verified and durable snapshot that is ready to be installed. */
export interface StagedSnapshot {
  readonly generation: number;
  readonly applied: AppliedPoint;
  readonly sum: StateHash | undefined;
}

export interface SnapshotWriterEvents {
  finished(staged: StagedSnapshot): void;
  /** Called when the snapshot is aborted, so that the records already written to `generation` can be deleted. */
  dropped(generation: number): void;
}

type Stage = 'header' | 'records' | 'complete' | 'finished' | 'over';

export interface SnapshotTarget {
  readonly engine: Engine;
  readonly clusterId: bigint;
  readonly generation: number;
  /** The highest feature level that this release supports. */
  readonly knownLevel: number;
  /** Waits for free disk space. See `StoreHost.roomForSnapshot`. */
  readonly room?: ((writtenBytes: number) => Promise<void>) | undefined;
}

export class EngineSnapshotWriter implements SnapshotWriter {
  readonly #target: SnapshotTarget;
  readonly #events: SnapshotWriterEvents;
  #stage: Stage = 'header';
  #failure: Error | undefined;
  /** The tail of the call queue. It serializes calls even if the caller does not await them. */
  #work: Promise<unknown> = Promise.resolve();
  #header: SnapshotHeader | undefined;
  #applied: AppliedPoint | undefined;
  #sum: StateHash | undefined;
  #lastSubkey: Buffer | undefined;
  #sequence = 0;
  #records = 0;
  #bytes = 0;
  #crc = 0;

  constructor(target: SnapshotTarget, events: SnapshotWriterEvents) {
    this.#target = target;
    this.#events = events;
  }

  writeChunk(chunk: Buffer): Promise<void> {
    return this.#next(() => this.#writeChunk(chunk));
  }

  finish(): Promise<SnapshotMeta> {
    return this.#next(() => this.#finish());
  }

  abort(): Promise<void> {
    const aborted = this.#work.then(() => {
      if (this.#stage === 'over') return;
      this.#stage = 'over';
      this.#events.dropped(this.#target.generation);
    });
    this.#work = aborted;
    return aborted;
  }

  /** Marks the snapshot as installed, which makes `abort` a no-op. */
  installed(): void {
    this.#stage = 'over';
  }

  #next<T>(step: () => Promise<T>): Promise<T> {
    const work = this.#work.then(async () => {
      if (this.#stage === 'over') throw new SnapshotError('ABORTED', 'the snapshot was aborted');
      // After one failure, the rest of the stream is rejected with the same error.
      if (this.#failure !== undefined) throw this.#failure;
      try {
        return await step();
      } catch (error: unknown) {
        this.#failure = error instanceof Error ? error : new Error(String(error));
        throw error;
      }
    });
    this.#work = work.catch(() => undefined);
    return work;
  }

  async #writeChunk(bytes: Buffer): Promise<void> {
    const chunk = openChunk(bytes);
    if (chunk.sequence !== this.#sequence) {
      throw new SnapshotError('OUT_OF_ORDER', `received chunk ${chunk.sequence}, expected chunk ${this.#sequence}`);
    }
    this.#sequence += 1;
    if (this.#stage === 'header' && chunk.kind === 'header') return this.#takeHeader(chunk);
    if (this.#stage === 'records' && chunk.kind === 'records') return this.#takeRecords(chunk);
    if (this.#stage === 'records' && chunk.kind === 'trailer') return this.#takeTrailer(chunk);
    throw new SnapshotError('OUT_OF_ORDER', `chunk ${chunk.sequence} is an unexpected ${chunk.kind} chunk`);
  }

  #takeHeader({ payload }: Chunk): void {
    const header = decoded(decodeSnapshotHeader, payload, 'the header');
    if (header.formatVersion > SNAPSHOT_FORMAT) {
      throw new NewerReleaseError(
        `the cluster's state has format ${header.formatVersion}, this release supports up to ${SNAPSHOT_FORMAT}`,
      );
    }
    if (header.clusterId !== this.#target.clusterId) {
      const text = `the snapshot belongs to cluster ${header.clusterId.toString(16)}, not ${this.#target.clusterId.toString(16)}`;
      throw new SnapshotError('WRONG_CLUSTER', text);
    }
    this.#header = header;
    this.#stage = 'records';
  }

  async #takeRecords({ payload }: Chunk): Promise<void> {
    const records = openRecords(payload);
    const ops = records.map(({ subkey, record }): EngineOp => {
      this.#checkRecord({ subkey, record });
      return { type: 'put', key: stateKey(this.#target.generation, subkey), value: record };
    });
    // Wait for free space first, because an engine that hits a full disk rejects all later writes.
    await this.#target.room?.(this.#bytes);
    await this.#target.engine.write(ops);
    this.#records += records.length;
    this.#bytes += payload.length;
    this.#crc = crc32(payload, this.#crc);
  }

  #checkRecord({ subkey, record }: SnapshotRecord): void {
    if (this.#lastSubkey === undefined ? !subkey.equals(appliedSubkey) : subkey.compare(this.#lastSubkey) <= 0) {
      throw new SnapshotError('OUT_OF_ORDER', `the record ${subkey.toString('hex')} is out of order`);
    }
    this.#lastSubkey = subkey;
    const applied = decodedRecord(subkey, record);
    if (applied === undefined) return;
    this.#applied = this.#checkedApplied(applied);
    this.#sum = decodeMark(record.subarray(CRC_BYTES)).sum;
  }

  #checkedApplied(applied: AppliedPoint): AppliedPoint {
    const { meta, revision } = this.#header ?? {};
    if (meta?.index !== applied.index || meta.term !== applied.term || revision !== applied.revision) {
      throw new SnapshotError('MALFORMED', `the header does not match the applied point at index ${applied.index}`);
    }
    if (applied.level > this.#target.knownLevel) {
      throw new NewerReleaseError(
        `the cluster's state has feature level ${applied.level}, this release supports up to ${this.#target.knownLevel}`,
      );
    }
    return applied;
  }

  #takeTrailer({ payload }: Chunk): void {
    const declared = decoded(decodeSnapshotTrailer, payload, 'the trailer');
    const isWhole = declared.records === this.#records && declared.bytes === this.#bytes && declared.crc === this.#crc;
    if (!isWhole) {
      const text = `the trailer declares ${declared.records} records in ${declared.bytes} bytes, received ${this.#records} in ${this.#bytes}`;
      throw new SnapshotError('SIZE_MISMATCH', text);
    }
    this.#stage = 'complete';
  }

  async #finish(): Promise<SnapshotMeta> {
    if (this.#stage !== 'complete' || this.#applied === undefined) {
      throw new SnapshotError('INCOMPLETE', `the snapshot ended after ${this.#sequence} chunks, before its trailer`);
    }
    await this.#target.engine.flush();
    this.#stage = 'finished';
    this.#events.finished({ generation: this.#target.generation, applied: this.#applied, sum: this.#sum });
    const { index, term, conf } = this.#applied;
    return { index, term, conf };
  }
}

/** Validates a record as startup would. Returns its content if it is the applied point, otherwise undefined. */
function decodedRecord(subkey: Buffer, record: Buffer): AppliedPoint | undefined {
  const what = `the record ${subkey.toString('hex')}`;
  try {
    if (subkey[0] === stateTable.revision) decodeRevisionRecord(subkey, record);
    else if (subkey[0] === stateTable.lease) decodeLeaseRecord(subkey, record);
    else if (isSessionTable(subkey[0])) decodeSessionRecord(subkey, record);
    else if (isGrantTable(subkey[0])) decodeGrantRecord(subkey, record);
    else if (isAuthTable(subkey[0])) decodeAuthRecord(subkey, record);
    else if (subkey[0] === stateTable.alarm) decodeAlarmRecord(subkey, record);
    else if (subkey[0] === stateTable.member) decodeRecord(decodeMember, subkey, record, what);
    else if (subkey.equals(compactedSubkey)) decodeRecord(decodeNumber, subkey, record, what);
    else if (subkey.equals(appliedSubkey)) return decodeRecord(decodeApplied, subkey, record, what);
    else throw new RangeError(`${what} has an unknown key`);
    return undefined;
  } catch (error: unknown) {
    throw new SnapshotError('MALFORMED', `the snapshot contains an invalid record: ${String(error)}`, {
      cause: error,
    });
  }
}

function decoded<T>(decode: (payload: Buffer) => T, payload: Buffer, what: string): T {
  try {
    return decode(payload);
  } catch (error: unknown) {
    throw new SnapshotError('MALFORMED', `${what} of the snapshot cannot be read: ${String(error)}`, { cause: error });
  }
}
