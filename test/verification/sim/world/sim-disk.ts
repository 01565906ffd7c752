/** A virtual disk that also keeps a decoded image of its durable contents for the checks, and whose bits can flip. */
import type { ByteString } from '../../../../server/lib/bytes.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { EngineOp } from '../../../../server/storage/engine/engine.ts';
import { type DiskBehavior, VirtualDisk } from '../../../../testing/virtual/disk.ts';
import type { VirtualTime } from '../../../../testing/virtual/time.ts';
import { DurableImage, type EntryDecoder } from '../checks/durable-image.ts';

export interface DiskEvents {
  /** Called after a sync has added `blocks` blocks to the durable `image`. */
  synced(image: DurableImage, blocks: number): void;
  /** Called after a power cut. `image` is what survived, and `before` is what was durable before the cut. */
  cut(image: DurableImage, before: DurableImage): void;
  mix(number: number): void;
}

export class SimDisk extends VirtualDisk {
  /** The contents that are certain to survive a power cut. */
  image: DurableImage;
  readonly #events: DiskEvents;
  readonly #decoder: EntryDecoder;
  /** A bit was flipped on purpose, so the contents are no longer checked. */
  #isCorrupt = false;

  constructor(time: VirtualTime, behavior: DiskBehavior, events: DiskEvents, decoder: EntryDecoder) {
    super(time, behavior);
    this.#events = events;
    this.#decoder = decoder;
    this.image = new DurableImage(decoder);
  }

  /** Silently flips one random bit of the value stored under `key`. */
  flipBit(key: ByteString, random: Random): void {
    const corrupt = Buffer.from(this.stored(key) ?? []);
    if (corrupt.length === 0) return;
    this.#isCorrupt = true;
    const at = random.below(corrupt.length);
    corrupt.writeUInt8(corrupt.readUInt8(at) ^ (1 << random.below(8)), at);
    this.set(key, corrupt);
  }

  protected override afterWrite(ops: readonly EngineOp[]): void {
    this.#events.mix(ops.length);
    for (const op of ops) if (op.type === 'put') this.#events.mix(checksumOf(op.value));
  }

  protected override afterSync(durable: readonly { readonly ops: readonly EngineOp[] }[]): void {
    for (const { ops } of durable) this.image.apply(ops);
    this.image.settle();
    this.#events.synced(this.image, durable.length);
  }

  protected override afterCut(contents: ReadonlyMap<ByteString, Buffer>): void {
    if (this.#isCorrupt) return;
    const before = this.image;
    this.image = DurableImage.of(contents, this.#decoder);
    this.#events.cut(this.image, before);
  }
}

/** Returns the checksum of a stored record: its first four bytes, which cover its key and contents. */
function checksumOf(record: Buffer): number {
  return record.length < 4 ? record.length : record.readInt32BE(0);
}
