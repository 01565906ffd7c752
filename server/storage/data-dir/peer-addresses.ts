/**
 * The file with the last known IP address of each peer. In a rolling update on Kubernetes, DNS can be stale in both
 * directions: a restarted member then reaches its peers only at the addresses that its previous process saw. The file
 * is a cache, so it is not synced, and a missing or damaged file counts as empty.
 */
import { readFile, rename, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import type { Logger } from '../../lib/logger.js';

const FILE_NAME = 'peer-addresses';
/** One line per peer: its member ID in hexadecimal, and its IP address. */
const LINE = /^([0-9a-f]{1,16}) ([0-9a-f.:]+)\n/gim;

export class PeerAddresses {
  readonly #path: string;
  readonly #logger: Logger;
  readonly #addresses = new Map<bigint, string>();
  #isSaveQueued = false;
  #saving = Promise.resolve();

  private constructor(path: string, logger: Logger) {
    this.#path = path;
    this.#logger = logger;
  }

  static async load(dataDir: string, logger: Logger): Promise<PeerAddresses> {
    const loaded = new PeerAddresses(join(dataDir, FILE_NAME), logger);
    const text = await readFile(loaded.#path, 'utf8').catch(() => '');
    for (const [, id = '', ip = ''] of text.matchAll(LINE)) {
      if (isIP(ip) !== 0) loaded.#addresses.set(BigInt(`0x${id}`), ip);
    }
    return loaded;
  }

  get(peer: bigint): string | undefined {
    return this.#addresses.get(peer);
  }

  set(peer: bigint, ip: string): void {
    if (this.#addresses.get(peer) === ip) return;
    this.#addresses.set(peer, ip);
    this.#queueSave();
  }

  delete(peer: bigint): void {
    if (this.#addresses.delete(peer)) this.#queueSave();
  }

  /** At most one write runs and one waits, however often the addresses change. */
  #queueSave(): void {
    if (this.#isSaveQueued) return;
    this.#isSaveQueued = true;
    this.#saving = this.#saving
      .then(() => this.#save())
      .catch((error: unknown) => this.#logger.warn('cannot save the addresses of the peers', { error }));
  }

  async #save(): Promise<void> {
    this.#isSaveQueued = false;
    const text = [...this.#addresses].map(([id, ip]) => `${id.toString(16)} ${ip}\n`).join('');
    await writeFile(`${this.#path}.tmp`, text, { mode: 0o600 });
    await rename(`${this.#path}.tmp`, this.#path);
  }
}
