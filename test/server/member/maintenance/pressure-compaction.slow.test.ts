/** Members compact the oldest history before it would raise the NOSPACE alarm. */
import { afterEach, describe, expect, it } from 'vitest';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { RESOURCES } from '../../../../server/member/maintenance/space.ts';
import { SpaceAlarm, type SpaceAlarmDeps } from '../../../../server/member/maintenance/space-alarm.ts';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { del, put } from '../../node/requests.ts';

const QUOTA = 100_000;
const VALUE = 'x'.repeat(200);

let cluster: NodeCluster;
let leader: RunningMember;
/** How often an alarm was raised or cleared since `start`. */
let alarmChanges = 0;
afterEach(() => expect(cluster.fatals).toEqual([]));

async function start(members: number): Promise<void> {
  cluster = new NodeCluster(members);
  await cluster.startAll();
  leader = await cluster.untilLeader();
  alarmChanges = 0;
  leader.node.stateListeners.onApplied(['changeAlarm'], () => (alarmChanges += 1));
  await cluster.quiet();
}

function watchSpace(member: RunningMember, deps: Partial<SpaceAlarmDeps> = { quotaBytes: QUOTA }): SpaceAlarm {
  const { node, store, kv, process: clock } = member;
  const pressure = { resources: RESOURCES, member: kv };
  const space = new SpaceAlarm({
    node,
    store,
    member: kv.admin,
    clock,
    logger: silentLogger,
    quotaBytes: 0,
    pressure,
    ...deps,
  });
  space.start();
  return space;
}

/** Creates and deletes `count` keys, as a queue does. Rejects if a write is refused. */
async function churn(count: number, afterEach: () => unknown = () => undefined): Promise<void> {
  for (let n = 0; n < count; n += 1) {
    await cluster.run(leader.kv.put(put(`job ${leader.node.machine.revision}`, VALUE)));
    await cluster.run(leader.kv.deleteRange(del('job', 'joc')));
    await cluster.clock.advance(100);
    await afterEach();
  }
}

const setCursor = (revision: number) =>
  cluster.run(leader.kv.put(put('feed/f/cursor', `{"revision":${revision},"synced":true}`)));
const countOf = (space: SpaceAlarm): number =>
  Object.values(space.compaction?.counts ?? {}).reduce((sum, n) => sum + n);
const usedOf = (space: SpaceAlarm): number => Math.max(...space.uses().map(({ usedRatio }) => usedRatio));

describe('automatic compaction when space runs low', () => {
  it('keeps all history while usage is below the threshold', async () => {
    await start(1);
    const space = watchSpace(leader);
    await churn(280);
    expect(usedOf(space)).toBeGreaterThan(0.85);
    expect([leader.node.machine.compactedRevision, space.warnings()]).toEqual([-1, []]);
  });

  it('keeps storage usage a little below the quota under continuous overwrites', { tags: 'expensive' }, async () => {
    await start(3);
    const spaces = cluster.running.map((member) => watchSpace(member));
    const used: number[] = [];
    await churn(1_000, () => used.push(leader.node.machine.bytes / QUOTA));
    expect(Math.max(...used)).toBeLessThan(0.92);
    expect(Math.min(...used.slice(300))).toBeGreaterThan(0.74);
    expect(spaces.map((space) => countOf(space) > 0)).toEqual(cluster.running.map((member) => member === leader));
    expect(Math.max(...spaces.map(countOf))).toBeLessThan(16);
    expect(alarmChanges).toBe(0);
  });

  it('is proposed by a follower if only that follower is short of heap memory', { tags: 'expensive' }, async () => {
    await start(3);
    const [small = leader] = cluster.followers();
    const heap = new HeapAccount(100_000);
    heap.track(() => small.node.machine);
    const space = watchSpace(small, { heap });
    const events: unknown[] = [];
    Object.assign(space.compaction ?? {}, { onCompacted: (event: unknown) => events.push(event) });
    await churn(600);
    expect(events).toHaveLength(space.compaction?.counts.memory ?? 0);
    expect(events.at(-1)).toEqual({
      resource: 'memory',
      share: expect.closeTo(0.92, 1),
      revision: leader.node.machine.compactedRevision,
    });
    expect(alarmChanges).toBe(0);
  });

  it('does not discard more history than needed while the storage engine is slow to release disk space', {
    tags: 'expensive',
  }, async () => {
    await start(1);
    const { node, process: clock } = leader;
    let deadBytes = 0;
    let lastBytes = 0;
    const disk = async () => {
      deadBytes += Math.max(0, lastBytes - node.machine.bytes);
      lastBytes = node.machine.bytes;
      return { size: 400_000, free: 400_000 - node.machine.bytes - deadBytes };
    };
    const reclaim = async (): Promise<void> => {
      const returned = deadBytes;
      await new Promise<void>((resolve) => clock.setTimer(resolve, 2_000));
      deadBytes -= returned;
    };
    const space = watchSpace(leader, { disk, store: { reclaim } });
    const kept: number[] = [];
    await churn(1_500, () => kept.push(node.machine.bytes));
    expect(space.compaction?.counts.disk).toBeGreaterThan(2);
    expect(Math.min(...kept.slice(700))).toBeGreaterThan(140_000);
    expect(alarmChanges).toBe(0);
  });

  it('keeps the history and raises an alarm if the disk is out of inodes', async () => {
    await start(1);
    await churn(50);
    watchSpace(leader, { disk: async () => ({ size: 1e9, free: 0, freeFiles: 3 }) });
    await cluster.clock.advance(20_000);
    expect([leader.node.machine.compactedRevision, leader.node.machine.alarms.all().length]).toEqual([-1, 1]);
  });

  it("keeps a change feed's unread revisions until the quota is almost exhausted", async () => {
    await start(1);
    const space = watchSpace(leader);
    await setCursor(60);
    let usedAtCursor = 0;
    await churn(400, () => (usedAtCursor = leader.node.machine.compactedRevision <= 60 ? usedOf(space) : usedAtCursor));
    expect(usedAtCursor).toBeGreaterThan(0.95);
    expect(leader.node.machine.compactedRevision).toBeGreaterThan(60);
    expect(alarmChanges).toBe(0);
  });

  it('discards unread revisions of a stalled change feed, but not those of a feed that is further ahead', async () => {
    await start(1);
    watchSpace(leader);
    await cluster.run(leader.kv.put(put('feed/stalled/cursor', '{"revision":3,"synced":true}')));
    await setCursor(80);
    await churn(320);
    expect(leader.node.machine.compactedRevision).toBeGreaterThan(70);
    expect(leader.node.machine.compactedRevision).toBeLessThanOrEqual(80);
  });

  it('prevents a NOSPACE alarm during a burst of large overwrites', async () => {
    await start(3);
    for (const member of cluster.running) watchSpace(member);
    for (let n = 0; n < 50; n += 1) await cluster.run(leader.kv.put(put('large', 'x'.repeat(QUOTA / 4))));
    await cluster.clock.advance(10_000);
    expect([alarmChanges, leader.node.machine.bytes < 0.9 * QUOTA]).toEqual([0, true]);
  });

  it('does not run while live keys fill the quota, so puts fail until keys are deleted', async () => {
    await start(1);
    watchSpace(leader);
    const write = (n: number) =>
      cluster.run(
        leader.kv.put(put(`${n}`.padEnd(500, 'k'), '')).then(
          () => 'ok',
          ({ code }) => code,
        ),
      );
    let n = 0;
    while ((await write(n)) === 'ok') n += 1;
    expect([await write(n), leader.node.machine.compactedRevision]).toEqual(['NO_SPACE', -1]);
    await cluster.run(leader.kv.deleteRange(del('0', ':')));
    await cluster.clock.advance(2_000);
    expect(await write(0)).toBe('ok');
    await cluster.clock.advance(2_000);
    expect([await write(1), leader.node.machine.keyCount]).toEqual(['ok', 2]);
  });

  it('is not triggered by the storage quota if only the disk and memory triggers are enabled', async () => {
    await start(1);
    watchSpace(leader, { quotaBytes: QUOTA, pressure: { resources: ['disk', 'memory'], member: leader.kv } });
    await expect(churn(400)).rejects.toMatchObject({ code: 'NO_SPACE' });
    expect(leader.node.machine.compactedRevision).toBe(-1);
  });
});
