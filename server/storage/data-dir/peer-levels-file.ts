/**
 * The file `peer-levels`, with the feature level that each peer supported when it was last connected. It is valid only
 * for the next boot in the same cluster: an older release that runs in between would not record a peer's downgrade.
 */
import { join } from 'node:path';
import type { Logger } from '../../lib/logger.js';
import type { LoadedMember } from '../member-store.js';
import { type BootstrapDisks, bootstrapLevels } from './bootstrap-disks.js';
import { CacheFile } from './cache-file.js';

/** A hexadecimal member ID and its level. */
const LINE = /^([0-9a-f]{1,16}) (\d{1,9})\n/gm;

/** The first boot starts with the levels in `bootstrapDisks`, so that a new cluster need not wait for a late member. */
export async function openPeerLevels(
  dataDir: string,
  { clusterId, memberId, boot }: Pick<LoadedMember, 'clusterId' | 'memberId' | 'boot'>,
  logger: Logger,
  bootstrapDisks: BootstrapDisks = new Map(),
): Promise<{ get(peer: bigint): number | undefined; set(peer: bigint, level: number): unknown }> {
  const file = new CacheFile(join(dataDir, 'peer-levels'), 'the feature levels of the peers', logger);
  const heading = (count: number): string => `cluster ${clusterId.toString(16)} boot ${count}\n`;
  const text = await file.read();
  const lines = text.startsWith(heading(boot - 1)) ? [...text.matchAll(LINE)] : [];
  const levels = new Map(lines.map(([, id, level]) => [BigInt(`0x${id}`), Number(level)]));
  if (boot === 1) for (const [id, level] of bootstrapLevels(bootstrapDisks)) levels.set(id, level);
  levels.delete(memberId);
  const save = () => file.save(heading(boot) + [...levels].map(([id, at]) => `${id.toString(16)} ${at}\n`).join(''));
  if (text !== '' || levels.size > 0) await save();
  return {
    get: (peer) => levels.get(peer),
    set(peer, level) {
      levels.set(peer, level);
      return save();
    },
  };
}
