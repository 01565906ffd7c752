/** A virtual disk that also keeps a decoded image of its durable contents for the checks. */
import { type CutKind, type DiskOptions, VirtualDisk } from '../../../../testing/virtual/disk.ts';
import { DurableImage, type EntryRegistry } from '../checks/durable-image.ts';

export interface DiskEvents {
  /** Called after a sync has added `records` records of the log to the durable `image`. */
  synced(image: DurableImage, records: number): void;
  /** Called after a flush has added `batches` batches of the engine to the durable `image`. */
  flushed(image: DurableImage, batches: number): void;
  /** Called after a kill or a power cut. `image` is what survived, and `before` has the log that was durable before. */
  crashed(image: DurableImage, before: DurableImage): void;
  mix(number: number): void;
}

export class SimDisk extends VirtualDisk {
  /** The contents that are certain to survive a crash. */
  image: DurableImage;
  readonly #events: DiskEvents;
  #isChecked = true;

  constructor(options: DiskOptions, events: DiskEvents, entries: EntryRegistry) {
    super(options);
    this.#events = events;
    this.image = new DurableImage(entries);
    // The second word of a frame and the first word of a state record are checksums of their contents.
    this.log.onWrite = (frame) => events.mix(frame.readInt32BE(4));
    this.state.onWrite = (ops) => {
      events.mix(ops.length);
      for (const op of ops) if (op.type === 'put' && op.value.length >= 4) events.mix(op.value.readInt32BE(0));
    };
    this.log.onSync = () => {
      const records = this.#isChecked ? this.image.readLog(this.log) : 0;
      if (records > 0) events.synced(this.image, records);
    };
    this.state.onFlush = (batches) => {
      if (!this.#isChecked) return;
      for (const ops of batches) this.image.flushed(ops);
      events.flushed(this.image, batches.length);
    };
  }

  /** Whether an operation has failed since the disk was last opened. */
  get hasFailed(): boolean {
    return this.device.errors.length > 0;
  }

  /** Whether the member must stop. It may continue on a full disk, on which only a spare segment was not created. */
  get isBroken(): boolean {
    return this.device.errors.some(({ code }) => code !== 'NO_SPACE');
  }

  override crash(cut?: CutKind): number {
    const lost = super.crash(cut);
    if (!this.#isChecked) return lost;
    const before = this.image;
    this.image = before.reread(this.log);
    this.#events.crashed(this.image, before);
    return lost;
  }

  /** Freezes the image, before the contents are corrupted on purpose. */
  endChecks(): void {
    this.#isChecked = false;
  }
}
