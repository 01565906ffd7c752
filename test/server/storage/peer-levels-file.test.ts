import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../server/lib/logger.js';
import { openPeerLevels } from '../../../server/storage/data-dir/peer-levels-file.js';

describe('the file peer-levels', () => {
  let folder = '';
  const open = (boot: number, clusterId = 0xcn) =>
    openPeerLevels(folder, { clusterId, memberId: 1n, boot }, silentLogger);

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-peer-levels-'));
    const levels = await open(1);
    await Promise.all([levels.set(0xan, 7), levels.set(0xbn, 7), levels.set(0xbn, 0)]);
  });
  afterEach(() => rm(folder, { recursive: true }));

  it('keeps the last level of each peer across restarts in which no peer connects', async () => {
    await open(2);
    const levels = await open(3);
    expect([0xan, 0xbn, 0xdn].map((peer) => levels.get(peer))).toEqual([7, 0, undefined]);
  });

  it('is ignored after a run of a release that does not update it', async () => {
    expect((await open(3)).get(0xan)).toBeUndefined();
  });

  it('is ignored in another cluster, as after a restore', async () => {
    expect((await open(2, 0xdn)).get(0xan)).toBeUndefined();
  });

  it('takes the levels of the peers from their disk IDs at the first boot only, and stores them', async () => {
    const disks = new Map([
      [1n, 'seed-0d+level8@17'],
      [0xan, 'seed-1f+level8+small@17'],
      [0xbn, 'seed-2e@17'],
    ]);
    const levelsAt = async (boot: number) => {
      const levels = await openPeerLevels(folder, { clusterId: 0xdn, memberId: 1n, boot }, silentLogger, disks);
      expect(levels.get(1n)).toBeUndefined();
      return [levels.get(0xan), levels.get(0xbn)];
    };
    await rm(join(folder, 'peer-levels'));
    expect(await levelsAt(1)).toEqual([8, undefined]);
    expect(await levelsAt(2)).toEqual([8, undefined]);
    expect(await levelsAt(4)).toEqual([undefined, undefined]);
  });

  it('yields no level from a truncated line', async () => {
    await writeFile(join(folder, 'peer-levels'), 'cluster c boot 1\na 7\nb 1');
    const levels = await open(2);
    expect([levels.get(0xan), levels.get(0xbn)]).toEqual([7, undefined]);
  });
});
