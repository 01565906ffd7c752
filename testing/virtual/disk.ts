/**
 * The disk of one member, which survives restarts. It holds the files of the real log and the table of the state engine,
 * and adds latency, errors and crash points to their operations.
 */
import type { Random } from '../../server/lib/random.ts';
import { EngineError } from '../../server/storage/engine/engine.ts';
import { GuardedEngine } from '../../server/storage/engine/guarded-engine.ts';
import type { SegmentSizes } from '../../server/storage/log/segment-log.ts';
import type { StoreDisk } from '../../server/storage/store-disk.ts';
import { Device, type DiskBehavior } from './device.ts';
import { chance, pick } from './draws.ts';
import { VirtualBinding, VirtualState } from './engine.ts';
import { LogFiles, mountLog } from './log-files.ts';
import type { SimProcess } from './process.ts';
import type { VirtualTime } from './time.ts';

/** Which unsynced sectors and file names survive a power cut: none, all, a prefix, a suffix or a random subset. */
const CUT_KINDS = ['none', 'all', 'first', 'last', 'some'] as const;
export type CutKind = (typeof CUT_KINDS)[number];

/** Small segments save memory, and short tests still fill several. */
const SEGMENT_SIZES: SegmentSizes = { segmentBytes: 32 * 1024, reservedBytes: 512 };

export interface DiskOptions {
  readonly time: VirtualTime;
  readonly behavior: DiskBehavior;
  /** Determines the log's ID, the engine's own flushes, and the writes that survive a crash. */
  readonly random: Random;
  readonly segmentSizes?: SegmentSizes | undefined;
}

export class VirtualDisk {
  readonly device: Device;
  readonly log = new LogFiles();
  readonly state: VirtualState;
  readonly #random: Random;
  readonly #segmentSizes: SegmentSizes;

  constructor({ time, behavior, random, segmentSizes = SEGMENT_SIZES }: DiskOptions) {
    this.device = new Device(time, behavior);
    this.state = new VirtualState(random);
    this.#random = random;
    this.#segmentSizes = segmentSizes;
  }

  /** Returns the unopened store of one process. Its operations never settle once the process has ended. */
  mount(process: SimProcess): StoreDisk {
    return {
      engine: new GuardedEngine(new VirtualBinding(this.state, this.device, process)),
      logFolder: mountLog(this.log, this.device, process),
      segmentSizes: this.#segmentSizes,
      logId: BigInt(1 + this.#random.below(1_000_000)),
    };
  }

  /**
   * Call it when the disk's process has ended. The engine loses a random suffix of its unflushed batches. The log keeps its
   * page cache, unless `cut` is given. Returns the number of lost batches, sectors and name changes.
   */
  crash(cut?: CutKind): number {
    if (this.state.isLocked) throw new EngineError('LOCKED', 'the process that uses the disk has not ended');
    const lostOfLog = cut === undefined ? 0 : this.log.cutPower((changes) => keptOf(changes, this.#random, cut));
    return lostOfLog + this.state.crash();
  }
}

function keptOf<Change>(changes: readonly Change[], random: Random, kind: CutKind): readonly Change[] {
  switch (kind) {
    case 'none':
      return [];
    case 'all':
      return changes;
    case 'first':
      return changes.slice(0, random.below(changes.length + 1));
    case 'last':
      return changes.slice(random.below(changes.length + 1));
    case 'some':
      return changes.filter(() => chance(random, 0.5));
  }
}

export function drawCut(random: Random): CutKind {
  return pick(random, CUT_KINDS);
}

/** Returns a kind of power cut, or undefined for a kill, which keeps the page cache. */
export function drawCrash(random: Random): CutKind | undefined {
  return random.below(4) === 0 ? undefined : drawCut(random);
}
