/**
 * Makes a backup in a thread of its own, which reads the files of the engine beside it: a backup of 1 GB takes seconds of processor time,
 * and requests do not wait for them.
 */
import { on } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { BackupHead } from './worker.js';
import type { Logger } from '../lib/logger.js';
import { QuorateError } from '../lib/quorate-error.js';
import { EngineError } from '../storage/engine/engine.js';
import type { BackupSource } from '../storage/etcd-snapshot/backup.js';
import type { BackupReader } from '../storage/member-store.js';

/** Pieces that the thread makes before they are asked for. */
const AHEAD = 4;

/**
 * Undefined where no thread can read them: whoever asks reads through the engine then. Throws CORRUPT where a table does not read back, which
 * `damageFound` hears first.
 */
export async function openThreadedBackup(
  source: BackupSource,
  logger: Logger,
  damageFound: (damage: Error) => void = () => undefined,
): Promise<BackupReader | undefined> {
  const file = new URL('./worker.js', import.meta.url);
  const worker = new Worker(file, { workerData: source, execArgv: [] });
  worker.unref();
  const messages = on(worker, 'message');
  const next = async <T>(): Promise<T> => {
    const { value } = (await messages.next()) as IteratorResult<[T], [T]>;
    return value[0];
  };
  async function* pieces(): AsyncGenerator<Buffer> {
    for (let count = 0; count < AHEAD; count += 1) worker.postMessage(new ArrayBuffer());
    for (;;) {
      const piece = await next<Uint8Array | undefined>();
      if (piece === undefined) return;
      yield Buffer.from(piece.buffer, piece.byteOffset, piece.length);
      worker.postMessage(piece.buffer, [piece.buffer as ArrayBuffer]);
    }
  }
  const close = async (): Promise<void> => {
    await worker.terminate();
  };
  const head = await next<BackupHead>().catch((error: unknown) => {
    // Where the whole program is one file, that of the thread may be missing.
    logger.warn('no thread can make the backup: requests wait for it', { reason: String(error) });
  });
  if (head !== undefined && 'revision' in head) return { ...head, pieces: pieces(), close };
  await close();
  if (head === undefined) return undefined;
  damageFound(new EngineError('CORRUPTION', head.damage));
  throw new QuorateError('CORRUPT', head.damage);
}
