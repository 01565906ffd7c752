/**
 * The decoded durable contents of one member's disk: the hard state, log and applied index that survive any power cut.
 * It is updated as batches become durable, with the same codecs that startup uses.
 */
import type { ByteString } from '../../../../server/lib/bytes.ts';
import { bytesFrom } from '../../../../server/lib/bytes.ts';
import type { Entry, EntryId, HardState, LogIndex, SnapshotMeta, Term } from '../../../../server/raft/types.ts';
import * as codec from '../../../../server/storage/codec/codec.ts';
import type { EngineOp } from '../../../../server/storage/engine/engine.ts';
import { appliedSubkey, logIndexOf, metaKey, stateSubkey } from '../../../../server/storage/codec/keys.ts';
import type { AppliedPoint } from '../../../../server/storage/member-store.ts';
import { openRecord } from '../../../../server/storage/codec/record.ts';

const META_PREFIX = 0x6d;
const LOG_PREFIX = 0x6c;
const STATE_PREFIX = 0x73;
const GENERATION_STEP = 2 ** 32;

/** Decodes stored log entries with a cache, because all members store the same entries and decoding is slow. */
export interface EntryDecoder {
  entryOf(index: LogIndex, key: Buffer, record: Buffer): Entry;
}

/** A log index whose entry was written or deleted. */
export interface LogChange {
  readonly index: LogIndex;
  /** The term of the previous entry at this index, or undefined if there was none. */
  readonly before: Term | undefined;
}

export class DurableImage {
  readonly #decoder: EntryDecoder;
  #changes: LogChange[] = [];
  /** The term of each stored entry, keyed by generation and index. */
  readonly #terms = new Map<number, Term>();
  #hardStateRecord: Buffer | undefined;
  #hardState: HardState | undefined;
  #activeRecord: Buffer | undefined;
  #active: codec.ActiveGeneration | undefined;
  readonly #appliedRecords = new Map<number, Buffer>();
  #lastIndex: LogIndex = 0;

  constructor(decoder: EntryDecoder) {
    this.#decoder = decoder;
  }

  /** Builds the image that a member would load from `table`. */
  static of(table: ReadonlyMap<ByteString, Buffer>, decoder: EntryDecoder): DurableImage {
    const image = new DurableImage(decoder);
    for (const [key, value] of table) image.#put(bytesFrom(key), value);
    image.#findLast();
    return image;
  }

  /** False until the member's first startup has been written to the disk. */
  get isBooted(): boolean {
    return this.#hardStateRecord !== undefined && this.#activeRecord !== undefined;
  }

  get hardState(): HardState {
    if (this.#hardStateRecord === undefined) return { term: 0, vote: 0n, commit: 0 };
    this.#hardState ??= codec.decodeHardState(openRecord(metaKey.hardState, this.#hardStateRecord, 'the hard state'));
    return this.#hardState;
  }

  get logStart(): SnapshotMeta {
    return this.#activePoint.logStart;
  }

  get generation(): number {
    return this.#activePoint.generation;
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  /** The stored applied index, revision and configuration. Undefined before the first startup. */
  get applied(): AppliedPoint | undefined {
    const record = this.#appliedRecords.get(this.generation);
    if (record === undefined) return undefined;
    return codec.decodeApplied(openRecord(appliedSubkey, record, 'the applied point'));
  }

  /** Returns the term of the entry at `index`. It also works for the index just before the first entry. */
  termAt(index: LogIndex): Term | undefined {
    const { logStart, generation } = this.#activePoint;
    if (index === logStart.index) return logStart.term;
    if (index < logStart.index) return undefined;
    return this.#terms.get(generation * GENERATION_STEP + index);
  }

  /** Returns whether the disk has this entry, or a snapshot that covers its index. */
  holds({ index, term }: EntryId): boolean {
    return index <= this.logStart.index || this.termAt(index) === term;
  }

  /**
   * Returns the log changes since the last call, in order. They span all generations, so use `termAt` for the result.
   */
  takeChanges(): readonly LogChange[] {
    const changes = this.#changes;
    if (changes.length > 0) this.#changes = [];
    return changes;
  }

  apply(ops: readonly EngineOp[]): void {
    for (const op of ops) {
      if (op.type === 'put') this.#put(op.key, op.value);
      else this.#delete(op.key);
    }
  }

  /** Recomputes `lastIndex`. Call it after applying all batches of one sync. */
  settle(): void {
    const { generation, logStart } = this.#activePoint;
    const has = (index: LogIndex): boolean => this.#terms.has(generation * GENERATION_STEP + index);
    this.#lastIndex = Math.max(this.#lastIndex, logStart.index);
    while (this.#lastIndex > logStart.index && !has(this.#lastIndex)) this.#lastIndex -= 1;
    while (has(this.#lastIndex + 1)) this.#lastIndex += 1;
  }

  get #activePoint(): codec.ActiveGeneration {
    if (this.#activeRecord === undefined) return NOTHING;
    this.#active ??= codec.decodeActive(openRecord(metaKey.active, this.#activeRecord, 'the active generation'));
    return this.#active;
  }

  #put(key: Buffer, value: Buffer): void {
    switch (key[0]) {
      case LOG_PREFIX: {
        const index = logIndexOf(key);
        const { term } = this.#decoder.entryOf(index, key, value);
        const place = generationOf(key) * GENERATION_STEP + index;
        this.#changes.push({ index, before: this.#terms.get(place) });
        this.#terms.set(place, term);
        return;
      }
      case STATE_PREFIX:
        if (key.length === STATE_KEY_BYTES && stateSubkey(key).equals(appliedSubkey)) {
          this.#appliedRecords.set(generationOf(key), value);
        }
        return;
      case META_PREFIX:
        this.#putMeta(key, value);
        return;
      default:
        throw new Error(`a record under the unknown key ${key.toString('hex')}`);
    }
  }

  #putMeta(key: Buffer, value: Buffer): void {
    if (key.equals(metaKey.hardState)) {
      if (this.#hardStateRecord?.equals(value) === true) return;
      this.#hardStateRecord = value;
      this.#hardState = undefined;
    } else if (key.equals(metaKey.active)) {
      this.#activeRecord = value;
      this.#active = undefined;
    }
  }

  #delete(key: Buffer): void {
    if (key[0] === LOG_PREFIX) {
      const index = logIndexOf(key);
      const place = generationOf(key) * GENERATION_STEP + index;
      this.#changes.push({ index, before: this.#terms.get(place) });
      this.#terms.delete(place);
    } else if (key.length === STATE_KEY_BYTES && stateSubkey(key).equals(appliedSubkey)) {
      this.#appliedRecords.delete(generationOf(key));
    }
  }

  #findLast(): void {
    this.#lastIndex = this.logStart.index;
    this.settle();
  }
}

const NOTHING: codec.ActiveGeneration = {
  generation: 0,
  logStart: { index: 0, term: 0, conf: { voters: [], learners: [] } },
};

const STATE_KEY_BYTES = 5 + appliedSubkey.length;

function generationOf(key: Buffer): number {
  return key.readUInt32BE(1);
}
