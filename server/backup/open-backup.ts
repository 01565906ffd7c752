/**
 * Produces a backup in a worker thread. A 1 GB backup takes seconds of CPU time,
 * which would otherwise delay requests.
 */
import { on } from 'node:events';
import { Worker } from 'node:worker_threads';
import { startThread } from '../../common/platform/start-thread.ts';
import type { BackupHead } from './worker.ts';
import type { Logger } from '../lib/logger.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import { EngineError } from '../storage/engine/engine.ts';
import type { BackupReader } from '../storage/member-store.ts';
import type { BackupSource } from '../storage/store-host.ts';

/** The number of chunks that the worker produces ahead of the reader. */
const AHEAD = 4;

/**
 * Starts a worker thread that produces a backup. Returns undefined if the thread cannot start; the caller then makes
 * the backup on the main thread. If an SST file is corrupt, calls `onCorruption` and throws CORRUPT.
 */
export async function openThreadedBackup(
  source: BackupSource,
  logger: Logger,
  onCorruption: (corruption: Error) => void = () => undefined,
): Promise<BackupReader | undefined> {
  const file = new URL('./worker.ts', import.meta.url);
  const worker = startThread(() => new Worker(file, { workerData: source, transferList: [source.port], execArgv: [] }));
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
    // The worker script may be missing when an application bundles the server into one file.
    logger.warn('cannot start the backup worker: the backup runs on the main thread and delays requests', {
      reason: String(error),
    });
  });
  if (head !== undefined && 'revision' in head) return { ...head, pieces: pieces(), close };
  await close();
  if (head === undefined) return undefined;
  onCorruption(new EngineError('CORRUPTION', head.corruption));
  throw new QuorateError('CORRUPT', head.corruption);
}
