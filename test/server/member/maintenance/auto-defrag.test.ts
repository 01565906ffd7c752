import { expect, it } from 'vitest';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { seededRandom } from '../../../../server/lib/random.ts';
import { AutoDefrag } from '../../../../server/member/maintenance/auto-defrag.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';

const MIB = 1024 * 1024;

/** `freed` is the space that a defragmentation reclaims. */
function setup(used: number, allocated: number, freed: number) {
  const clock = new VirtualClock();
  const files = { used: used * MIB, allocated: allocated * MIB, defragCount: 0 };
  const machine = {
    hasCompactionWork: false,
    get bytes() {
      return files.used;
    },
  };
  const defrag = new AutoDefrag({
    node: { machine: machine as never, status: () => ({ logBytes: 0 }) as never },
    store: { allocatedBytes: async () => files.allocated },
    member: {
      async defragment() {
        files.defragCount += 1;
        files.allocated -= freed * MIB;
      },
    },
    clock,
    random: seededRandom(1),
    logger: silentLogger,
  });
  defrag.start();
  return { clock, files, defrag };
}

it('automatic defragmentation runs before the files reach twice the size of the live data', async () => {
  const { clock, files, defrag } = setup(100, 190, 70);
  await clock.advance(10 * 60_000);
  expect(files).toMatchObject({ defragCount: 1, allocated: 120 * MIB });
  files.allocated = 300 * MIB;
  await clock.advance(10 * 60_000);
  defrag.stop();
  expect(files.defragCount).toBeGreaterThan(1);
  const { defragCount } = files;
  files.allocated = 900 * MIB;
  await clock.advance(10 * 60_000);
  expect(files.defragCount).toBe(defragCount);
});

it('automatic defragmentation is not repeated after a run that freed nothing', async () => {
  const { clock, files } = setup(100, 250, 0);
  await clock.advance(60 * 60_000);
  expect(files.defragCount).toBe(1);
});

it.each([
  ['a small store', 10, 200],
  ['files with little free space', 100, 150],
])('automatic defragmentation is skipped if there is little to gain: %s', async (_, used, allocated) => {
  const { clock, files } = setup(used, allocated, 10);
  await clock.advance(60 * 60_000);
  expect(files.defragCount).toBe(0);
});
