/**
 * The file with the last known IP address of each peer. In a rolling update on Kubernetes, DNS can be stale in both
 * directions: a restarted member then reaches its peers only at the addresses that its previous process saw. The file
 * is a cache, so it is not synced, and a missing or damaged file counts as empty. Its first line has this member's
 * random directory ID. If that line is lost, the member takes a new ID, which peers learn from its next connection.
 */
import { randomBytes } from 'node:crypto';
import { readFile, rename, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import type { Logger } from '../lib/logger.js';

const FILE_NAME = 'peer-addresses';
const OWN_LINE = /^self ([1-9a-f][0-9a-f]{0,15})\n/;
/** One line per peer: its member ID, its IP address and its directory ID. IDs are hexadecimal. */
const LINE = /^([0-9a-f]{1,16}) ([0-9a-f.:]+) ([1-9a-f][0-9a-f]{0,15})\n/gim;

interface PeerAddress {
  readonly ip: string;
  readonly directoryId: bigint;
}

export class PeerAddresses {
  readonly directoryId: bigint;
  readonly #path: string;
  readonly #logger: Logger;
  readonly #addresses = new Map<bigint, PeerAddress>();
  /** True until the first save of a new directory ID is queued. */
  #isNew = true;
  #isSaveQueued = false;
  #saving = Promise.resolve();

  private constructor(path: string, directoryId: bigint, logger: Logger) {
    this.directoryId = directoryId;
    this.#path = path;
    this.#logger = logger;
  }

  static async load(dataDir: string, logger: Logger): Promise<PeerAddresses> {
    const path = join(dataDir, FILE_NAME);
    const text = await readFile(path, 'utf8').catch(() => '');
    const own = OWN_LINE.exec(text)?.[1];
    if (own === undefined) return new PeerAddresses(path, randomBytes(8).readBigUInt64BE(), logger);
    const loaded = new PeerAddresses(path, BigInt(`0x${own}`), logger);
    loaded.#isNew = false;
    for (const [, id = '', ip = '', directory = ''] of text.matchAll(LINE)) {
      if (isIP(ip) !== 0) loaded.#addresses.set(BigInt(`0x${id}`), { ip, directoryId: BigInt(`0x${directory}`) });
    }
    return loaded;
  }

  get(peer: bigint): PeerAddress | undefined {
    return this.#addresses.get(peer);
  }

  set(peer: bigint, address: PeerAddress): void {
    const known = this.#addresses.get(peer);
    if (known?.ip === address.ip && known.directoryId === address.directoryId) return;
    this.#addresses.set(peer, address);
    this.#queueSave();
  }

  /** Also saves a new directory ID: a peer that has no address here may still have stored ours. */
  delete(peer: bigint): void {
    if (this.#addresses.delete(peer) || this.#isNew) this.#queueSave();
  }

  /** At most one write runs and one waits, however often the addresses change. */
  #queueSave(): void {
    this.#isNew = false;
    if (this.#isSaveQueued) return;
    this.#isSaveQueued = true;
    this.#saving = this.#saving
      .then(() => this.#save())
      .catch((error: unknown) => this.#logger.warn('cannot save the addresses of the peers', { error }));
  }

  async #save(): Promise<void> {
    this.#isSaveQueued = false;
    const lines = [...this.#addresses].map(
      ([id, { ip, directoryId }]) => `${id.toString(16)} ${ip} ${directoryId.toString(16)}\n`,
    );
    const text = `self ${this.directoryId.toString(16)}\n${lines.join('')}`;
    await writeFile(`${this.#path}.tmp`, text, { mode: 0o600 });
    await rename(`${this.#path}.tmp`, this.#path);
  }
}
