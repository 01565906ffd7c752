/**
 * The thread of a backup. It answers first with what is known of it, then with a piece for each message, and with none at the end. A message is
 * memory that it may use again. When it cannot read the files beside the engine, it ends with an error.
 */
import { on } from 'node:events';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../lib/assert.js';
import { stateRange } from '../storage/codec/keys.js';
import { EngineError } from '../storage/engine/engine.js';
import { openLiveFiles } from '../storage/engine/files/live-files.js';
import { loadedValue } from '../storage/engine/rocksdb-values.js';
import { type BackupSource, openBackup } from '../storage/etcd-snapshot/backup.js';
import type { BackupReader } from '../storage/member-store.js';
import { letOthersGoFirst } from '../host/thread-priority.js';

export type BackupHead =
  | Pick<BackupReader, 'revision' | 'bytes'>
  /** A table does not read back. The engine would not notice. */
  | { readonly damage: string };

async function run({ engine, location, generation }: BackupSource, port: MessagePort): Promise<void> {
  letOthersGoFirst();
  const asked = on(port, 'message');
  const iterators = await openLiveFiles({
    path: location,
    range: stateRange(generation),
    readers: 2,
    loadedValue: engine === 'rocksdb' ? loadedValue : (stored) => stored,
  });
  const spare: Buffer[] = [];
  const tell = (head: BackupHead): void => port.postMessage(head);
  let backup: BackupReader;
  try {
    backup = await openBackup(iterators, spare);
  } catch (error: unknown) {
    if (!(error instanceof EngineError)) throw error;
    return tell({ damage: error.message });
  }
  tell({ revision: backup.revision, bytes: backup.bytes });
  for await (const piece of backup.pieces) {
    const { value } = (await asked.next()) as IteratorResult<[ArrayBuffer], [ArrayBuffer]>;
    spare.push(Buffer.from(value[0]));
    port.postMessage(piece, [piece.buffer as ArrayBuffer]);
  }
  port.postMessage(undefined);
}

assert(parentPort !== null, 'this is no thread');
run(workerData as BackupSource, parentPort).catch((error: unknown) => {
  // It ends the thread, and whoever started it hears of that, whatever the process does with promises that nobody waits for.
  setImmediate(() => {
    throw error;
  });
});
