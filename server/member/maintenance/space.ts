/**
 * The space that this member has for more data: what its quota leaves, its disk, and its memory, where all current keys and values are. Each
 * is told as a share of what there is to use, and 1 is the end. Before a disk comes to its end, what is deleted already is freed.
 */
import type { RaftNode } from '../../node/raft-node.js';
import type { MemberStore } from '../../storage/member-store.js';
import { ENOUGH, HeapSpace, type HeapSpaceParts } from './heap-space.js';

/** A member that starts waits for half of it: see disk-space.ts. */
const FREE_BYTES_MIN = 32 * 1024 * 1024;
/** Of a small disk. */
const FREE_SHARE_MIN = 0.02;
/** However much data there is, an engine does not write more of it anew at a time. */
const REWRITTEN_BYTES_MAX = 1024 * 1024 * 1024;
/** Engines take and free space while they work. */
const DISK_ENOUGH = 0.5;
/** From here on the engine is asked to free some. */
const DISK_TIGHT = 0.7;
/** Of what must be free: when so much has come or gone, there may be something to free. */
const RECLAIM_SHARE = 0.1;

export interface SpaceParts extends HeapSpaceParts {
  readonly node: Pick<RaftNode, 'isServing' | 'machine' | 'status' | 'trimTail' | 'written'>;
  /** For keys, values and their history; 0: as much as they like. */
  readonly quotaBytes: number;
  /** What the disk with the data has, in bytes. Undefined: there is no disk. */
  readonly disk?: (() => Promise<DiskRoom>) | undefined;
  readonly store: Pick<MemberStore, 'reclaim'>;
}

export interface DiskRoom {
  readonly free: number;
  readonly size: number;
  /** Where it takes hardly any more files: then nothing counts as free. */
  readonly freeFiles?: number;
}

export class Space {
  readonly #parts: SpaceParts;
  readonly #heap: HeapSpace;
  /** As last seen. */
  #disk: DiskRoom | undefined;
  #hasLooked = false;
  /** It came to its end, and has not had enough since. */
  #isDiskFull = false;
  #isLooking = false;
  #isReclaiming = false;
  /** What was to be kept when the engine was last asked to free space. */
  #reclaimedAt = -Infinity;

  constructor(parts: SpaceParts) {
    this.#parts = parts;
    this.#heap = new HeapSpace(parts);
  }

  get disk(): DiskRoom | undefined {
    return this.#disk;
  }

  get quotaShare(): number {
    const { node, quotaBytes } = this.#parts;
    return quotaBytes > 0 ? node.machine.bytes / quotaBytes : 0;
  }

  get diskShare(): number {
    return this.#disk === undefined ? 0 : this.#neededBytes(this.#disk) / Math.max(this.#disk.free, 1);
  }

  get heapShare(): number {
    return this.#heap.share;
  }

  /** Of what takes more memory with each write. */
  get grownShare(): number {
    return Math.max(this.quotaShare, this.heapShare);
  }

  get hasEnough(): boolean {
    const isDiskKnown = this.#parts.disk === undefined || this.#hasLooked;
    return isDiskKnown && this.grownShare < ENOUGH && !this.#isDiskFull;
  }

  /** Looks at the disk, and has the engine free some of it before there is too little. Nothing waits for that: it may take long. */
  async look(): Promise<void> {
    const { disk } = this.#parts;
    this.#heap.look();
    this.#isDiskFull = this.diskShare >= (this.#isDiskFull ? DISK_ENOUGH : 1);
    if (disk === undefined || this.#isLooking) return;
    this.#isLooking = true;
    // Where it does not say, nothing is known.
    this.#disk = await disk().catch(() => undefined);
    this.#hasLooked = true;
    this.#isLooking = false;
    const isTight = this.diskShare >= (this.#isDiskFull ? DISK_ENOUGH : DISK_TIGHT);
    if (this.#disk !== undefined && isTight) void this.#reclaim(this.#disk);
  }

  async #reclaim(disk: DiskRoom): Promise<void> {
    const { node, store } = this.#parts;
    const isNew = Math.abs(this.#keptBytes - this.#reclaimedAt) >= this.#neededBytes(disk) * RECLAIM_SHARE;
    if (this.#isReclaiming || !isNew || node.machine.hasCompactionWork) return;
    this.#isReclaiming = true;
    node.trimTail();
    // Before the engine begins: it may be past what is deleted meanwhile.
    this.#reclaimedAt = this.#keptBytes;
    // What an engine cannot do now it cannot write either, and the next write says so.
    await node
      .written()
      .then(() => store.reclaim())
      .catch(() => undefined);
    this.#isReclaiming = false;
  }

  /** For people. */
  describe(): Readonly<Record<string, number>> {
    const { node, quotaBytes } = this.#parts;
    return {
      usedBytes: node.machine.bytes,
      ...(quotaBytes > 0 && { quotaBytes }),
      ...this.#heap.describe(),
      ...(this.#disk && { freeBytes: this.#disk.free, neededBytes: this.#neededBytes(this.#disk) }),
      ...(this.#disk?.freeFiles !== undefined && { freeFiles: this.#disk.freeFiles }),
    };
  }

  /** Engines free space by writing anew what is left of their data, and of the log, before they delete the old files. */
  #neededBytes({ size }: DiskRoom): number {
    const least = Math.min(FREE_BYTES_MIN, size * FREE_SHARE_MIN);
    return Math.round(Math.min(Math.max(this.#keptBytes, least), REWRITTEN_BYTES_MAX));
  }

  get #keptBytes(): number {
    const { node } = this.#parts;
    return node.machine.bytes + node.status().logBytes;
  }
}
