/**
 * Makes a backup without reading the disk, for a member whose data directory is damaged. Its memory may be the last
 * copy of the data, so the backup fails rather than exhaust the heap.
 */
import { type Clock, yieldToEventLoop } from '../../lib/clock.ts';
import type { HeapAccount } from '../../lib/heap-account.ts';
import { HEAP_GUARANTEED } from '../../lib/memory-budget.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { KEY_BYTES, stringBytes } from '../../state/heap-bytes.ts';
import type { Applied, StateWrite } from '../../state/model/result.ts';
import type { BackupReader, MemberStore } from '../../storage/member-store.ts';
import { StateImage } from './state-image.ts';

export interface MemoryBackupDeps {
  readonly node: RaftNode;
  readonly clock: Pick<Clock, 'defer'>;
  readonly heap: HeapAccount;
  readonly store: Pick<MemberStore, 'openMemoryBackup'>;
}

/** The heap of the image for each key, lease and lock. */
const POINTER_BYTES = 8;
/** The writes that can replace or remove a lease or lock of the image. */
const COORDINATION_WRITES = new Set<StateWrite['kind']>(['putLease', 'deleteLease', 'putGrant', 'deleteGrant']);

/** Opens a backup of the state that the node has applied. The reader fails with TOO_MANY_REQUESTS or LEADER_CHANGED. */
export async function openMemoryBackup({ node, clock, heap, store }: MemoryBackupDeps): Promise<BackupReader> {
  if (!node.isServing) throw stateReplaced();
  const { machine, appliedPoint: applied } = node;
  const image = new StateImage(machine);
  const coordinationCount = machine.leases.size + machine.grants.size;
  const averageCoordinationBytes = machine.heapBytesOf('coordination') / Math.max(coordinationCount, 1);
  /** How many leases and locks of the image later writes can still replace. */
  let replaceableCount = coordinationCount;
  const imageBytes = (machine.keyCount + coordinationCount) * POINTER_BYTES;
  /** The estimated heap of the data that only the image still refers to. */
  let replacedBytes = 0;
  let endedBy: QuorateError | undefined;

  const end = (reason: QuorateError): void => {
    if (endedBy !== undefined) return;
    endedBy = reason;
    unsubscribe();
    image.clear();
    heap.release(imageBytes + replacedBytes);
  };
  const countReplaced = ({ events, writes }: Applied): void => {
    let bytes = 0;
    for (const event of events) {
      const kv = image.keepReplaced(event);
      if (kv !== undefined) bytes += KEY_BYTES + kv.key.length + stringBytes(kv.value.length);
    }
    const coordinationWrites = writes.filter(({ kind }) => COORDINATION_WRITES.has(kind));
    const replacedCount = Math.min(replaceableCount, coordinationWrites.length);
    replaceableCount -= replacedCount;
    bytes += Math.ceil(replacedCount * averageCoordinationBytes);
    replacedBytes += bytes;
    heap.hold(bytes);
    const isGuaranteed = replacedBytes <= heap.limitBytes * HEAP_GUARANTEED;
    if (!isGuaranteed && heap.freeBytes < 0) end(heapFull(replacedBytes));
  };
  const pause = async (): Promise<void> => {
    await yieldToEventLoop(clock);
    if (endedBy !== undefined) throw endedBy;
  };
  const close = (): Promise<void> => Promise.resolve(end(new QuorateError('CANCELED')));

  heap.hold(imageBytes);
  const unsubscribe = node.stateListeners.follow({ applied: countReplaced, discarded: () => end(stateReplaced()) });
  try {
    await image.collect(machine, pause);
    return { ...(await store.openMemoryBackup({ applied, writes: () => image.writes(), pause })), close };
  } catch (error) {
    await close();
    throw error;
  }
}

function stateReplaced(): QuorateError {
  return new QuorateError('LEADER_CHANGED', 'this member is installing a snapshot or stopping: retry the backup');
}

function heapFull(bytes: number): QuorateError {
  const detail = `writes have replaced ${bytes} bytes that the backup from memory needs, and the heap is full: pause the writers and retry`;
  return new QuorateError('TOO_MANY_REQUESTS', detail);
}
