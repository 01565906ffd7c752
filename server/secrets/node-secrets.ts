/** Hashes passwords with scrypt and signs tokens with HMAC-SHA-256, using node:crypto. */
import { createHmac, randomBytes, scrypt, type ScryptOptions, timingSafeEqual } from 'node:crypto';
import { createRequire } from 'node:module';
import { Worker } from 'node:worker_threads';
import { startThread } from '../../common/platform/start-thread.ts';
import { isBcrypt } from '../lib/bcrypt-hash.ts';
import { type ByteString, byteStringFrom, bytesFrom } from '../lib/bytes.ts';
import type { Secrets } from '../member/auth/secrets.ts';

/** scrypt parameters: about 60 ms and 32 MiB per password. Each hash stores them, so they can be raised later. */
const COST = { log2: 15, blockSize: 8, parallelization: 1 } as const;
const SALT_BYTES = 16;
const HASH_BYTES = 32;
const KEY_BYTES = 32;
/** Maximum log2 of scrypt's cost N. A stored hash with a higher N is not computed and never matches. */
const LOG2_MAX = 20;
const SCHEME = 'scrypt';

export const nodeSecrets: Secrets = {
  async hash(password) {
    const { log2, blockSize, parallelization } = COST;
    const salt = randomBytes(SALT_BYTES);
    const hash = await deriveKey(password, salt, COST);
    return [SCHEME, log2, blockSize, parallelization, salt.toString('base64url'), hash.toString('base64url')].join(':');
  },

  async matches(password, hash) {
    if (isBcrypt(hash)) return matchesBcrypt(password, hash);
    const [scheme, log2 = '', blockSize = '', parallelization = '', salt = '', wanted = ''] = hash.split(':');
    const cost = { log2: Number(log2), blockSize: Number(blockSize), parallelization: Number(parallelization) };
    const isCost = cost.log2 > 0 && cost.log2 <= LOG2_MAX && cost.blockSize > 0 && cost.parallelization > 0;
    if (scheme !== SCHEME || !isCost) return false;
    const found = await deriveKey(password, Buffer.from(salt, 'base64url'), cost);
    return isSame(found, Buffer.from(wanted, 'base64url'));
  },

  sign,

  isSigned: (key, text, signature) => isSame(Buffer.from(sign(key, text)), Buffer.from(signature)),

  newKey: () => byteStringFrom(randomBytes(KEY_BYTES)),
};

function sign(key: ByteString, text: string): string {
  return createHmac('sha256', bytesFrom(key)).update(text).digest('base64url');
}

function isSame(a: Buffer, b: Buffer): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}

interface Cost {
  readonly log2: number;
  readonly blockSize: number;
  readonly parallelization: number;
}

function deriveKey(password: string, salt: Buffer, { log2, blockSize, parallelization }: Cost): Promise<Buffer> {
  const options: ScryptOptions = {
    N: 2 ** log2,
    r: blockSize,
    p: parallelization,
    // Twice the memory that scrypt needs (128 * N * r).
    maxmem: 2 ** log2 * blockSize * 256,
  };
  return new Promise((resolve, reject) => {
    scrypt(password, salt, HASH_BYTES, options, (error, hash) => (error === null ? resolve(hash) : reject(error)));
  });
}

const BCRYPT_SCRIPT = `
  const { parentPort, workerData } = require('node:worker_threads');
  const { library, password, hash } = workerData;
  // Drop the priority inherited from the main thread. Only Linux sets it per thread, not per process.
  if (process.platform === 'linux') try { require('node:os').setPriority(0); } catch {}
  parentPort.postMessage(require(library).compareSync(password, hash));
`;

/**
 * Verifies bcrypt password hashes, such as those of users imported from etcd. Node.js has no native bcrypt, and
 * bcryptjs is pure JavaScript, so it runs in a worker thread and does not block other requests.
 */
function matchesBcrypt(password: string, hash: string): Promise<boolean> {
  const library = createRequire(import.meta.url).resolve('bcryptjs');
  return new Promise((resolve, reject) => {
    const workerData = { library, password, hash };
    const worker = startThread(() => new Worker(BCRYPT_SCRIPT, { eval: true, execArgv: [], workerData }));
    worker.once('message', resolve);
    worker.once('error', reject);
  });
}
