/** History leaves room for a snapshot, which a returning member stores beside its old data. The disk is the chart's. */
import { expect, it } from 'vitest';
import { DiskSpace } from '../../../../server/bootstrap/wait-for-disk.ts';
import { silentLogger as logger } from '../../../../server/lib/logger.ts';
import { PressureCompaction } from '../../../../server/member/maintenance/pressure-compaction.ts';
import { Space } from '../../../../server/member/maintenance/space.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { VirtualClock } from '../../node/virtual-clock.ts';
import { put } from '../../state/commands.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const size = 8 * GIB;
const VALUE = 'x'.repeat(MIB);

/** Overwrites `keys` values of 1 MiB until 12 GiB are written. Returns the largest size of the store. */
async function largestStore({
  memberCount = 3,
  keys = 100,
  leader = 1n,
  hasStalledFeed = false,
} = {}): Promise<number> {
  const member = (id: number) => ({ id: BigInt(id), name: `m${id}`, peerUrls: [], clientUrls: [], isLearner: false });
  const machine = StateMachine.create({
    members: Array.from({ length: memberCount }, (_, index) => member(index + 1)),
  });
  const done = async (): Promise<void> => undefined;
  const log = { status: () => ({ logBytes: 0 }), trimTail: done };
  const node = { id: 1n, leader, isServing: true, machine, ...log } as never;
  const disk = async () => ({ size, free: size - machine.bytes });
  const space = new Space({ node, quotaBytes: 0, disk, store: { reclaim: done } });
  const compact = async (command: Command): Promise<void> => {
    machine.apply(command, 0, 0);
    while (!machine.compactionStep(10_000).done);
  };
  const clock = new VirtualClock();
  const compaction = new PressureCompaction({
    node,
    space,
    clock,
    logger,
    resources: ['disk'],
    member: { compact } as never,
  });
  if (hasStalledFeed) machine.apply(put('feed/f/cursor', '{"revision":2,"synced":true}'), 0, 0);
  let largest = 0;
  for (let written = 0; written < 12 * 1_024; written += 1) {
    machine.apply(put(`key ${written % keys}`, VALUE), 0, 0);
    largest = Math.max(largest, machine.bytes);
    if (written % 16 > 0) continue;
    await space.check();
    compaction.check();
    await clock.advance(1_000);
    expect(space.isDiskFull).toBe(false);
  }
  return largest;
}

it('a member that left with the longest history has room for the largest snapshot', async () => {
  const bytes = await largestStore();
  let received = 0;
  const readSpace = async () => ({ size, free: size - bytes - received });
  const space = new DiskSpace('/data', { logger, signal: new AbortController().signal }, 1, readSpace);
  for (; received < bytes; received += MIB) await space.enoughForState(received);
  expect(bytes).toBeGreaterThan(3.5 * GIB);
});

it.each([
  ['the member has no peers', { memberCount: 1 }],
  ['the live keys alone leave no room for a snapshot', { keys: 4_500 }],
  ['a feed has not read it', { hasStalledFeed: true }],
  ['only a follower lacks the room, as while it installs a snapshot', { leader: 2n }],
])('history may fill most of the disk if %s', async (_, options) => {
  expect(await largestStore(options)).toBeGreaterThan(6.5 * GIB);
});
