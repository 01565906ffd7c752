/**
 * Measures this member's use of its quota, its disk and its heap, each as a fraction where 1 means full. Before the
 * disk is full, it has the storage engine reclaim the space of deleted data.
 */
import type { HeapAccount } from '../../lib/heap-account.ts';
import { shareOf } from '../../lib/memory-budget.ts';
import { FILLING_SHARE } from '../../lib/owners.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { NO_SIZE, type Size } from '../../state/mvcc/store-size.ts';
import type { MemberStore } from '../../storage/member-store.ts';

export const RESOURCES = ['quota', 'disk', 'memory'] as const;
export type Resource = (typeof RESOURCES)[number];

/** A full heap or quota counts as full until usage drops below this fraction, so that the alarm does not flap. */
const RECOVERED_SHARE = 0.9;
/**
 * After this many consecutive checks (30 s) with a full heap, a new measurement is forced. The heap is measured at a
 * full garbage collection, and none may occur while writes are rejected, so the last figure may be outdated.
 */
const FULL_CHECKS_MAX = 150;
/** Up to this heap limit, a forced measurement is short, and the garbage in an ordinary one can be 5 % of the heap. */
const SMALL_HEAP_BYTES = 256 * 1024 * 1024;
/** The checks from one forced confirmation of a full heap to the next, which take 1 s together. The alarm waits meanwhile. */
const CHECKS_PER_CONFIRMATION = 5;
/** The least free disk space that a member needs. Startup waits for half of this amount. */
const FREE_BYTES_MIN = 32 * 1024 * 1024;
/** The minimum free disk space as a fraction of the disk's size. It applies where it is less than FREE_BYTES_MIN. */
const FREE_SHARE_MIN = 0.02;
/**
 * The most free disk space that a member needs. To reclaim space, a storage engine copies live data before it deletes
 * old files, but at most this much at once, however large the store is.
 */
const REWRITTEN_BYTES_MAX = 1024 * 1024 * 1024;
/**
 * A full disk counts as full until the member needs less than this fraction of the free space. The margin keeps
 * fluctuating disk usage from toggling the NOSPACE alarm.
 */
export const DISK_ENOUGH = 0.5;
/** Disk space is reclaimed once the member needs this fraction of the free space. */
const DISK_TIGHT = 0.7;
/**
 * Prevents repeated, useless attempts to reclaim disk space: the next attempt waits until the stored data has grown or
 * shrunk by `RECLAIM_SHARE * neededBytes`, where `neededBytes` is the free space that the member requires.
 */
const RECLAIM_SHARE = 0.1;

export interface SpaceDeps {
  readonly node: Pick<RaftNode, 'id' | 'isServing' | 'leader' | 'machine' | 'status' | 'trimTail'>;
  /** The quota for keys, values and their history, or 0 for no limit. */
  readonly quotaBytes: number;
  /** Returns the free and total bytes of the data disk. Undefined for in-memory storage. */
  readonly disk?: (() => Promise<DiskUsage>) | undefined;
  readonly store: Pick<MemberStore, 'reclaim'>;
  /** The free space that the log needs for its next segments. Default: 0. */
  readonly logHeadroomBytes?: number;
  /** Undefined if the heap is not limited, as in a simulation. */
  readonly heap?: HeapAccount | undefined;
  /** Forces a heap measurement, which may pause the process briefly. */
  readonly measureHeap?: () => void;
}

export interface DiskUsage {
  readonly free: number;
  readonly size: number;
  /** Set only if the file system is almost out of inodes, in which case `free` is 0. */
  readonly freeFiles?: number;
}

export class Space {
  readonly #deps: SpaceDeps;
  /** Consecutive checks that found the heap full. */
  #fullChecks = 0;
  #checksSinceConfirmation = Infinity;
  /** The disk usage at the last check. */
  #disk: DiskUsage | undefined;
  #hasChecked = false;
  /** Set when the member needs all of the free space, and cleared when it needs less than DISK_ENOUGH of it. */
  #isDiskFull = false;
  #isChecking = false;
  #isReclaiming = false;
  /** The bytes of state plus Raft log at the time when disk space was last reclaimed. */
  #reclaimedAt = -Infinity;
  #hasReclaimed = false;
  /** The disk space that compactions have freed, and that the storage engine has not returned yet. */
  #unreclaimedBytes = 0;

  constructor(deps: SpaceDeps) {
    this.#deps = deps;
  }

  get disk(): DiskUsage | undefined {
    return this.#disk;
  }

  /**
   * Returns the used fraction of a resource. With `removed`, returns what it will be once that much history is gone and the
   * storage engine has returned its space.
   */
  share(resource: Resource, removed?: Size): number {
    const freed = removed ?? NO_SIZE;
    const { node, quotaBytes, heap } = this.#deps;
    // Only a further write lets a compaction remove these deleted keys, so they must not keep the alarm raised.
    const stuck = node.machine.stuckHistory;
    switch (resource) {
      case 'quota':
        return quotaBytes > 0 ? (node.machine.bytes - stuck.bytes - freed.bytes) / quotaBytes : 0;
      case 'memory': {
        if (heap === undefined) return 0;
        const { limitBytes, retainedBytes, deletingBytes } = heap;
        return shareOf({ limitBytes, retainedBytes: retainedBytes - stuck.heapBytes - freed.heapBytes, deletingBytes });
      }
      case 'disk':
        return this.#diskShare(REWRITTEN_BYTES_MAX, removed);
    }
  }

  /**
   * Like `share`, for deciding about compaction. History must also leave room on the disk for a snapshot, which a member
   * that returns after a long time stores beside its old data. A lack of that room raises no alarm.
   */
  pressure(resource: Resource, removed?: Size): number {
    return resource === 'disk' ? this.#diskShare(this.#copiedBytesMax, removed) : this.share(resource, removed);
  }

  /** The limit of the free space that compaction provides. Unlimited only if a snapshot is possible and can fit. */
  get #copiedBytesMax(): number {
    const { id, leader, machine } = this.#deps.node;
    // A follower may be using that space for a snapshot now.
    if (id !== leader) return REWRITTEN_BYTES_MAX;
    const canFit = this.#diskShare(Infinity, machine.history) < DISK_TIGHT;
    return canFit && !this.#isDiskFull && machine.members().length > 1 ? Infinity : REWRITTEN_BYTES_MAX;
  }

  #diskShare(neededBytesMax: number, removed: Size | undefined): number {
    const disk = this.#disk;
    if (disk === undefined) return 0;
    const gainedBytes = removed === undefined ? 0 : removed.bytes + this.#unreclaimedBytes;
    return this.#neededBytes(disk, neededBytesMax, removed?.bytes) / Math.max(disk.free + gainedBytes, 1);
  }

  /** Whether the disk lacks bytes rather than inodes, and the storage engine has returned its unused space at least once. */
  get isDiskUseKnown(): boolean {
    return this.#hasReclaimed && this.#disk?.freeFiles === undefined;
  }

  get isDiskFull(): boolean {
    return this.#isDiskFull;
  }

  /** Has the storage engine return the space of `bytes` of compacted history, as soon as that is removed. */
  reclaimSoon(bytes: number): void {
    this.#unreclaimedBytes += bytes;
  }

  /** The higher of the quota share and the heap share. Unlike the disk share, it is current after each write. */
  get grownShare(): number {
    return Math.max(this.share('quota'), this.share('memory'));
  }

  get hasEnough(): boolean {
    const isDiskKnown = this.#deps.disk === undefined || this.#hasChecked;
    return isDiskKnown && this.grownShare < RECOVERED_SHARE && !this.#isDiskFull;
  }

  /** Measures heap and disk usage. If free disk space is low, starts reclaiming space without awaiting it. */
  async check(): Promise<void> {
    const { disk } = this.#deps;
    this.#checkHeap();
    this.#isDiskFull = this.share('disk') >= (this.#isDiskFull ? DISK_ENOUGH : 1);
    if (disk === undefined || this.#isChecking) return;
    this.#isChecking = true;
    // If the query fails, disk usage is unknown.
    this.#disk = await disk().catch(() => undefined);
    this.#hasChecked = true;
    this.#isChecking = false;
    const isTight = this.pressure('disk') >= (this.#isDiskFull ? DISK_ENOUGH : DISK_TIGHT);
    if (this.#disk !== undefined && (isTight || this.#unreclaimedBytes > 0)) void this.#reclaim(this.#disk);
  }

  #checkHeap(): void {
    this.#checksSinceConfirmation += 1;
    if (this.isFullHeapInDoubt) {
      if (this.#checksSinceConfirmation < CHECKS_PER_CONFIRMATION) return;
      this.#checksSinceConfirmation = 0;
      this.#deps.measureHeap?.();
    }
    this.#fullChecks = this.share('memory') >= (this.#fullChecks > 0 ? RECOVERED_SHARE : 1) ? this.#fullChecks + 1 : 0;
    if (this.#fullChecks === FULL_CHECKS_MAX) this.#deps.measureHeap?.();
  }

  /**
   * Whether the heap may only seem full. An owner that leaks is stopped at 75 %, where garbage in a measurement can reach
   * the level of the alarm. That alarm would last, because it clears only below 72 %.
   */
  get isFullHeapInDoubt(): boolean {
    const { node, heap } = this.#deps;
    if (heap === undefined || heap.limitBytes > SMALL_HEAP_BYTES) return false;
    if (this.#fullChecks > 0 || this.share('memory') < 1) return false;
    const ownedBytes =
      node.machine.heapBytesOf('coordination') + node.machine.heapBytesOf('session') + heap.clientBytes;
    return ownedBytes > heap.limitBytes * FILLING_SHARE;
  }

  async #reclaim(disk: DiskUsage): Promise<void> {
    const { node, store } = this.#deps;
    const isNew =
      Math.abs(this.#keptBytes - this.#reclaimedAt) >= this.#neededBytes(disk, this.#copiedBytesMax) * RECLAIM_SHARE;
    const freedBytes = this.#unreclaimedBytes;
    if (this.#isReclaiming || !(isNew || freedBytes > 0) || node.machine.hasCompactionWork) return;
    this.#isReclaiming = true;
    const trimmed = node.trimTail();
    // Record the data size before reclaiming, not after. The engine may not free data that is deleted while it
    // reclaims, so those deletions must count toward triggering the next reclaim.
    this.#reclaimedAt = this.#keptBytes;
    // Ignore reclaim errors: a storage engine that fails here will also fail the next write, which reports it.
    await trimmed.then(() => store.reclaim()).catch(() => undefined);
    this.#disk = await this.#deps.disk?.().catch(() => undefined);
    this.#unreclaimedBytes -= freedBytes;
    this.#hasReclaimed = true;
    this.#isReclaiming = false;
  }

  /** Returns usage figures for logs and warnings. */
  describe(): Readonly<Record<string, number>> {
    const { node, quotaBytes, heap } = this.#deps;
    return {
      usedBytes: node.machine.bytes,
      ...(quotaBytes > 0 && { quotaBytes }),
      ...(heap && { heapBytes: heap.retainedBytes, heapLimitBytes: heap.limitBytes }),
      ...(this.#disk && { freeBytes: this.#disk.free, neededBytes: this.#neededBytes(this.#disk) }),
      ...(this.#disk?.freeFiles !== undefined && { freeFiles: this.#disk.freeFiles }),
    };
  }

  /** Returns the free disk space that this member needs. A flush or a compaction writes at most the kept bytes. */
  #neededBytes({ size }: DiskUsage, max = REWRITTEN_BYTES_MAX, freedBytes = 0): number {
    const least = Math.min(FREE_BYTES_MIN, size * FREE_SHARE_MIN);
    const writtenBytes = this.#keptBytes - freedBytes + (this.#deps.logHeadroomBytes ?? 0);
    return Math.round(Math.min(Math.max(writtenBytes, least), max));
  }

  get #keptBytes(): number {
    const { node } = this.#deps;
    return node.machine.bytes + node.status().logBytes;
  }
}
