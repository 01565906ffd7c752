/**
 * The backup worker thread. It first posts a BackupHead, then one chunk for each message that it receives, then
 * undefined. Each received message is a buffer to reuse. It reads the state from the engine's thread.
 */
import { on } from 'node:events';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../../common/assert.ts';
import { sharedIterators } from '../storage/engine/rocksdb/calls.ts';
import { BACKUP_PASSES, openBackup } from '../storage/etcd-snapshot/backup.ts';
import type { BackupReader } from '../storage/member-store.ts';
import { isCorruption } from '../storage/storage-errors.ts';
import type { BackupSource } from '../storage/store-host.ts';
import { deprioritizeThread } from '../host/thread-priority.ts';

export type BackupHead =
  | Pick<BackupReader, 'revision' | 'bytes'>
  /** A table file or a record has failed its checksum. */
  | { readonly corruption: string };

async function run({ port: enginePort, clusterId }: BackupSource, port: MessagePort): Promise<void> {
  deprioritizeThread();
  const requests = on(port, 'message');
  const iterators = sharedIterators(enginePort, BACKUP_PASSES);
  const spare: Buffer[] = [];
  const post = (head: BackupHead): void => port.postMessage(head);
  let backup: BackupReader;
  try {
    backup = await openBackup(iterators, clusterId, spare);
  } catch (error: unknown) {
    if (!isCorruption(error)) throw error;
    return post({ corruption: error.message });
  }
  post({ revision: backup.revision, bytes: backup.bytes });
  for await (const piece of backup.pieces) {
    const { value } = (await requests.next()) as IteratorResult<[ArrayBuffer], [ArrayBuffer]>;
    spare.push(Buffer.from(value[0]));
    port.postMessage(piece, [piece.buffer as ArrayBuffer]);
  }
  port.postMessage(undefined);
}

assert(parentPort !== null, 'this module must run as a worker thread');
run(workerData as BackupSource, parentPort).catch((error: unknown) => {
  // Rethrow as an uncaught exception: unlike an unhandled rejection, it always ends the thread and reaches the parent.
  setImmediate(() => {
    throw error;
  });
});
