/**
 * Starts worker threads that can end safely. Before version 24, Node.js aborts the process if a background compilation
 * starts a garbage collection in a worker that is ending, as after a canceled backup. So these workers compile on their own
 * thread. V8 reads the flag for that only when it creates a worker, so the main thread is not affected.
 */
import { setFlagsFromString } from 'node:v8';
import { Worker, type WorkerOptions } from 'node:worker_threads';

const IS_AFFECTED = Number.parseInt(process.versions.node, 10) < 24;
const starting = new Set<Worker>();

export function startWorker(script: string | URL, options: WorkerOptions): Worker {
  if (!IS_AFFECTED) return new Worker(script, options);
  setFlagsFromString('--no-concurrent-recompilation');
  const worker = new Worker(script, options);
  starting.add(worker);
  const started = (): void => {
    if (starting.delete(worker) && starting.size === 0) setFlagsFromString('--concurrent-recompilation');
  };
  return worker.once('online', started).once('exit', started);
}
