/**
 * The file with the last known IP address of each peer. In a rolling update on Kubernetes, DNS can be stale in both
 * directions: a restarted member then reaches its peers only at the addresses that its previous process saw. The file
 * is a cache, so it is not synced, and a missing or damaged file counts as empty.
 *
 * A copy of the data directory has the addresses of the original cluster, whose members would accept the copy as their
 * peer. A member therefore uses a stored address only if its own DNS assigns that address to a pod of its Service.
 */
import { randomBytes } from 'node:crypto';
import { isIP } from 'node:net';
import { join } from 'node:path';
import type { ServerConfig } from '../config/config.ts';
import type { Logger } from '../lib/logger.ts';
import type { AddressHint } from '../rpc/peer/address-hints.ts';
import { CacheFile } from '../storage/data-dir/cache-file.ts';
import { isServicePod } from './service-pods.ts';

const FILE_NAME = 'peer-addresses';
/** One line per peer: its member ID, its IP address and its directory ID. IDs are hexadecimal. */
const LINE = /^([0-9a-f]{1,16}) ([0-9a-f.:]+) ([1-9a-f][0-9a-f]{0,15})\n/gim;

export class PeerAddresses {
  /** This member's directory ID is not stored, so that a copy of the data directory never has the same one. */
  readonly directoryId: bigint = randomBytes(8).readBigUInt64BE();
  readonly #file: CacheFile;
  readonly #addresses = new Map<bigint, AddressHint>();

  private constructor(path: string, logger: Logger) {
    this.#file = new CacheFile(path, 'the addresses of the peers', logger);
  }

  /** Returns undefined for a member that stores no addresses: one without `--peer-service` or without a disk. */
  static async load(config: ServerConfig, logger: Logger, isPod = isServicePod): Promise<PeerAddresses | undefined> {
    const [own] = config.initialAdvertisePeerUrls;
    if (!config.joinsByItself || config.dataDir === ':memory:' || own === undefined) return undefined;
    const loaded = new PeerAddresses(join(config.dataDir, FILE_NAME), logger);
    const text = await loaded.#file.read();
    const checks = [...text.matchAll(LINE)].map(async ([, id = '', ip = '', directory = '']) => {
      if (isIP(ip) === 0) return;
      const peer = BigInt(`0x${id}`);
      const directoryId = BigInt(`0x${directory}`);
      if (await isPod(ip, own.host)) loaded.#addresses.set(peer, { ip, directoryId });
      else logger.info('ignoring a stored peer address that reverse DNS does not confirm', { peer, ip });
    });
    await Promise.all(checks);
    return loaded;
  }

  get(peer: bigint): AddressHint | undefined {
    return this.#addresses.get(peer);
  }

  set(peer: bigint, address: AddressHint): void {
    const known = this.#addresses.get(peer);
    if (known?.ip === address.ip && known.directoryId === address.directoryId) return;
    this.#addresses.set(peer, address);
    this.#save();
  }

  delete(peer: bigint): void {
    if (this.#addresses.delete(peer)) this.#save();
  }

  #save(): void {
    const lines = [...this.#addresses].map(
      ([id, { ip, directoryId }]) => `${id.toString(16)} ${ip} ${directoryId.toString(16)}\n`,
    );
    void this.#file.save(lines.join(''));
  }
}
