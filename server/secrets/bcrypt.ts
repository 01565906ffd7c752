/**
 * Passwords of users that come from a backup of etcd. Node.js does not know bcrypt, and the library computes in JavaScript: so it gets a
 * thread of its own, and no other request waits for it.
 */
import { createRequire } from 'node:module';
import { Worker } from 'node:worker_threads';

const CHECK = `
  const { parentPort, workerData } = require('node:worker_threads');
  const { library, password, hash } = workerData;
  // It begins with the priority of the thread that answers requests. Elsewhere this would count for the whole process.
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
