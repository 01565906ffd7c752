/**
 * Verifies bcrypt password hashes, such as those of users imported from etcd. Node.js has no native bcrypt, and
 * bcryptjs is pure JavaScript, so it runs in a worker thread and does not block other requests.
 */
import { createRequire } from 'node:module';
import { Worker } from 'node:worker_threads';

const CHECK = `
  const { parentPort, workerData } = require('node:worker_threads');
  const { library, password, hash } = workerData;
  // Drop the priority inherited from the main thread. Only Linux sets it per thread, not per process.
  if (process.platform === 'linux') try { require('node:os').setPriority(0); } catch {}
  parentPort.postMessage(require(library).compareSync(password, hash));
`;

export function matchesBcrypt(password: string, hash: string): Promise<boolean> {
  const library = createRequire(import.meta.url).resolve('bcryptjs');
  return new Promise((resolve, reject) => {
    const worker = new Worker(CHECK, { eval: true, execArgv: [], workerData: { library, password, hash } });
    worker.once('message', resolve);
    worker.once('error', reject);
  });
}
