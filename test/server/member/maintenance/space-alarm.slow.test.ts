/** Tests clusters that run out of space and recover automatically. */
import { afterEach, expect, it } from 'vitest';
import { connect } from '../../../../client/index.ts';
import { createConfig, startServer } from '../../../../server/index.ts';
import { HeapAccount } from '../../../../server/lib/heap-account.ts';
import type { Logger } from '../../../../server/lib/logger.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { SpaceAlarm } from '../../../../server/member/maintenance/space-alarm.ts';
import { codeOf } from '../../../harness/error-codes.ts';
import { type ClusterOptions, NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { compact, del, get, getAll, put } from '../../node/requests.ts';
import { ANY_PORTS } from '../../../harness/ports.ts';

const QUOTA = 10_000;
const SECOND = 1_000;
const MIB = 1024 * 1024;

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

function watchSpace(member: RunningMember, quotaBytes = QUOTA, logger: Logger = silentLogger): SpaceAlarm {
  const { node, store, kv, process: clock } = member;
  const space = new SpaceAlarm({ node, store, member: kv.admin, clock, logger, quotaBytes });
  space.start();
  return space;
}

async function start(members: number, options: ClusterOptions = {}): Promise<RunningMember> {
  cluster = new NodeCluster(members, options);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  return leader;
}

/** Writes until a put is rejected, and returns the number of successful puts. */
async function fill({ kv }: RunningMember, pauseMs = 0): Promise<number> {
  for (let taken = 0; taken < 1_000; taken += 1) {
    const code = await cluster.run(codeOf(kv.put(put(`key ${taken}`, 'x'.repeat(200)))));
    if (code === 'NO_SPACE') return taken;
    expect(code).toBe('ok');
    await cluster.clock.advance(pauseMs);
  }
  throw new Error('nothing is refused');
}

async function makeRoom({ kv }: RunningMember): Promise<void> {
  const { header } = await cluster.run(kv.deleteRange(del('key', 'kez')));
  await cluster.run(kv.compact(compact(header.revision), false));
}

it('the NOSPACE alarm rejects puts on every member at the quota, and clears once space is freed', async () => {
  const leader = await start(3);
  cluster.running.forEach((member) => watchSpace(member));
  expect(await fill(leader)).toBeGreaterThan(30);
  await cluster.clock.advance(SECOND);
  for (const member of cluster.running) {
    expect(await cluster.run(codeOf(member.kv.put(put('k', 'v'))))).toBe('NO_SPACE');
    expect(await cluster.run(codeOf(member.kv.range(get('k'))))).toBe('ok');
    expect(await cluster.run(codeOf(member.leases.grant({ id: 0n, ttl: 60n })))).toBe('ok');
  }
  const { alarms } = await cluster.run(leader.kv.admin.alarms());
  expect(alarms.map(({ member, type }) => [member, type])).toEqual(cluster.ids.map((id) => [id, 'noSpace']));
  await makeRoom(leader);
  await cluster.clock.advance(SECOND);
  for (const member of cluster.running) expect(await cluster.run(codeOf(member.kv.put(put('k', 'v'))))).toBe('ok');
  expect((await cluster.run(leader.kv.admin.alarms())).alarms).toEqual([]);
});

it('a put that the NOSPACE alarm rejects is not appended to the Raft log', async () => {
  const leader = await start(1);
  watchSpace(leader);
  await fill(leader);
  const { lastIndex } = leader.node.status();
  for (let time = 0; time < 20; time += 1) await cluster.run(codeOf(leader.kv.put(put('k', 'x'.repeat(1_000)))));
  expect(leader.node.status().lastIndex).toBe(lastIndex);
});

it('the NOSPACE alarm stays raised while usage is only slightly below the quota', async () => {
  const leader = await start(1);
  watchSpace(leader);
  await fill(leader);
  const { header } = await cluster.run(leader.kv.deleteRange(del('key 0')));
  await cluster.run(leader.kv.compact(compact(header.revision), false));
  await cluster.clock.advance(SECOND);
  expect(leader.node.machine.bytes).toBeLessThan(QUOTA);
  expect(await cluster.run(codeOf(leader.kv.put(put('k', 'v'))))).toBe('NO_SPACE');
});

it('a small heap that keeps seeming full is collected once per second, and raises the alarm only if it is full', async () => {
  const { node, store, kv, process: clock } = await start(1);
  const heap = new HeapAccount(64 * MIB);
  expect(heap.tryRetain(20 * MIB)).toBe(true);
  let [collections, keptBytes] = [0, 48 * MIB];
  const measureHeap = (): void => {
    collections += 1;
    heap.measured(keptBytes);
  };
  new SpaceAlarm({
    node,
    store,
    member: kv.admin,
    clock,
    logger: silentLogger,
    quotaBytes: 0,
    heap,
    measureHeap,
  }).start();
  const measureWithGarbage = async (durationMs: number): Promise<void> => {
    for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs += 50) {
      heap.measured(55 * MIB);
      await cluster.clock.advance(50);
    }
  };
  await measureWithGarbage(10 * SECOND);
  expect([collections, node.machine.alarms.all()]).toEqual([10, []]);
  keptBytes = 53 * MIB;
  await measureWithGarbage(SECOND);
  expect(await cluster.run(codeOf(kv.put(put('k', 'v'))))).toBe('NO_SPACE');
});

it('a follower that exceeds its own quota raises the NOSPACE alarm for the whole cluster', async () => {
  const leader = await start(3);
  const [small] = cluster.followers();
  if (small === undefined) throw new Error('no follower');
  watchSpace(small);
  await fill(leader);
  const { alarms } = await cluster.run(leader.kv.admin.alarms());
  expect(alarms).toEqual([{ member: small.node.id, type: 'noSpace', isOwn: true }]);
});

it('the NOSPACE alarm of a full member clears a minute after that member crashes, and returns when it restarts', async () => {
  const leader = await start(3);
  const [small] = cluster.followers();
  if (small === undefined) throw new Error('no follower');
  watchSpace(leader, 0);
  watchSpace(small);
  await fill(leader);
  const { id } = small.node;
  cluster.crash(id);
  await cluster.clock.advance(30 * SECOND);
  expect(await cluster.run(codeOf(leader.kv.put(put('k', 'v'))))).toBe('NO_SPACE');
  await cluster.clock.advance(40 * SECOND);
  expect(await cluster.run(codeOf(leader.kv.put(put('k', 'v'))))).toBe('ok');
  watchSpace(await cluster.start(id));
  await cluster.quiet();
  await cluster.clock.advance(SECOND);
  expect(await cluster.run(codeOf(leader.kv.put(put('k', 'v'))))).toBe('NO_SPACE');
});

it('a follower receives the NOSPACE alarm through a snapshot', async () => {
  const leader = await start(3, { snapshotCount: 10, snapshotCatchUpEntries: 0 });
  const [away] = cluster.followers();
  if (away === undefined) throw new Error('no follower');
  const { id } = away.node;
  await cluster.run(
    leader.kv.admin.changeAlarm({ change: 'raise', alarm: { member: 9n, type: 'noSpace', isOwn: false } }),
  );
  await cluster.run(
    leader.kv.admin.changeAlarm({ change: 'clear', alarm: { member: 9n, type: 'noSpace', isOwn: false } }),
  );
  await cluster.quiet();
  cluster.isolate(id);
  // Wait until the leader considers the follower inactive. It keeps the log for an active one.
  await cluster.clock.advance(2.5 * SECOND);
  await cluster.run(
    leader.kv.admin.changeAlarm({ change: 'raise', alarm: { member: 8n, type: 'noSpace', isOwn: false } }),
  );
  for (let time = 0; time < 40; time += 1) await cluster.run(leader.kv.deleteRange(del('nothing')));
  expect(leader.node.status().startIndex).toBeGreaterThan(away.node.status().lastIndex);
  cluster.heal();
  await cluster.quiet();
  expect(away.node.machine.alarms.all()).toEqual(leader.node.machine.alarms.all());
  expect(await cluster.run(codeOf(away.kv.put(put('k', 'v'))))).toBe('NO_SPACE');
});

it('an exactly-once put that the NOSPACE alarm rejects leaves its sequence number free for the next write', async () => {
  const leader = await start(3);
  cluster.running.forEach((member) => watchSpace(member));
  await fill(leader);
  const { id } = await cluster.run(leader.sessions.register('it'));
  const write = (sequence: number, command: ReturnType<typeof put> | ReturnType<typeof del>): Promise<string> =>
    cluster.run(codeOf(leader.sessions.write({ command, stamp: { session: id, sequence, settled: 0 } }).answer));
  expect(await write(1, put('k', 'v'))).toBe('NO_SPACE');
  expect(await write(1, del('k'))).toBe('ok');
});

it('a warning that old revisions take more space than the live keys is logged once, and a compaction clears it', {
  tags: 'expensive',
}, async () => {
  const leader = await start(1);
  const lines: string[] = [];
  const log = (text: string): number => lines.push(text);
  const space = watchSpace(leader, 0, { debug: log, info: log, warn: log, error: log });
  for (let version = 0; version < 66; version += 1) {
    expect(await cluster.run(codeOf(leader.kv.put(put('k', `${version}`.padEnd(1024 * 1024)))))).toBe('ok');
  }
  await cluster.clock.advance(SECOND);
  expect(space.warnings()).toEqual([
    expect.stringMatching(/^old revisions take 681\d{5} bytes, and the keys 10\d{5}: see/),
  ]);
  expect(lines.filter((line) => line.startsWith('old revisions take more space'))).toHaveLength(1);
  await cluster.run(leader.kv.compact(compact(67), false));
  await cluster.clock.advance(SECOND);
  expect(space.warnings()).toEqual([]);
});

it('a member logs warnings as usage nears the quota, and logs when the NOSPACE alarm is raised and cleared', async () => {
  const leader = await start(1);
  const logged: string[] = [];
  const log = (message: string): void => void logged.push(message);
  const space = watchSpace(leader, QUOTA, { debug: log, info: log, warn: log, error: log });
  expect(space.warnings()).toEqual([]);
  await fill(leader, SECOND);
  expect(logged).toEqual([
    'running out of space: run quoratectl doctor',
    'running out of space: run quoratectl doctor',
    'out of space: NOSPACE alarm raised',
  ]);
  expect(space.warnings()).toEqual([expect.stringMatching(/^keys and history take 1\d\d % of 10000 bytes$/)]);
  await makeRoom(leader);
  await cluster.clock.advance(SECOND);
  expect(logged.slice(3)).toEqual(['NOSPACE alarm cleared']);
  expect(space.warnings()).toEqual([]);
  expect((await cluster.run(leader.kv.range(getAll()))).kvs).toEqual([]);
});

it('on a nearly full disk, a member reclaims unused storage space before it raises the NOSPACE alarm', async () => {
  const leader = await start(1);
  const { node, kv, process: clock } = leader;
  const disk = { free: 1_000_000, size: 1_000_000 };
  let reclaims = 0;
  const store = {
    reclaim: async () => {
      reclaims += 1;
    },
  };
  const room = async (): Promise<typeof disk> => ({ ...disk });
  const space = new SpaceAlarm({
    node,
    store,
    member: kv.admin,
    clock,
    logger: silentLogger,
    quotaBytes: 0,
    disk: room,
  });
  space.start();
  for (let time = 0; time < 100; time += 1) await cluster.run(kv.put(put(`key ${time}`, 'x'.repeat(1_000))));
  await cluster.clock.advance(SECOND);
  expect([await cluster.run(codeOf(kv.put(put('k', 'v')))), space.warnings(), reclaims]).toEqual(['ok', [], 0]);
  // The engine needs room to rewrite the data and the log, so trimming the log helps.
  disk.free = 150_000;
  await cluster.clock.advance(SECOND);
  expect([await cluster.run(codeOf(kv.put(put('k', 'v')))), reclaims]).toEqual(['ok', 1]);
  expect(node.status().logBytes).toBeLessThan(10_000);
  disk.free = 90_000;
  await cluster.clock.advance(SECOND);
  const warning = /^the disk has 90000 bytes left, and at 1\d{5} puts are refused$/;
  expect(space.warnings()).toEqual([expect.stringMatching(warning)]);
  expect([await cluster.run(codeOf(kv.put(put('k', 'v')))), reclaims]).toEqual(['NO_SPACE', 1]);
  await makeRoom(leader);
  await cluster.clock.advance(SECOND);
  expect([await cluster.run(codeOf(kv.put(put('k', 'v')))), reclaims]).toEqual(['ok', 1]);
});

/** `reclaim` returns the free space after a reclaim. By default the engine frees nothing. */
function onDisk(
  { node, kv, process: clock }: RunningMember,
  { free, reclaim }: { free: number; reclaim?: () => Promise<number> },
) {
  const disk = { free, size: 1_000_000 };
  const logged: string[] = [];
  const log = (text: string): void => void logged.push(text);
  const logger = { debug: log, info: log, warn: log, error: log };
  const store = {
    async reclaim() {
      disk.free = (await reclaim?.()) ?? disk.free;
    },
  };
  const room = async (): Promise<typeof disk> => ({ ...disk });
  const begin = (): SpaceAlarm => {
    const space = new SpaceAlarm({ node, store, member: kv.admin, clock, logger, quotaBytes: 0, disk: room });
    space.start();
    return space;
  };
  return { logged, begin };
}

async function putMany({ kv }: RunningMember, count: number): Promise<void> {
  for (let key = 0; key < count; key += 1) await cluster.run(kv.put(put(`key ${key}`, 'x'.repeat(1_000))));
}

async function deleteMany({ kv }: RunningMember, count: number): Promise<void> {
  for (let key = 0; key < count; key += 1) await cluster.run(kv.deleteRange(del(`key ${key}`)));
  const { header } = await cluster.run(kv.range(get('key')));
  await cluster.run(kv.compact(compact(header.revision), false));
}

it('the NOSPACE alarm stays raised when space monitoring restarts on a full disk', async () => {
  const leader = await start(1);
  const { logged, begin } = onDisk(leader, { free: 50_000 });
  await putMany(leader, 100);
  const former = begin();
  await cluster.clock.advance(SECOND);
  former.stop();
  const raised = 'out of space: NOSPACE alarm raised';
  expect(logged.filter((text) => text === raised)).toHaveLength(1);
  begin();
  await cluster.clock.advance(SECOND);
  expect(logged).not.toContain('NOSPACE alarm cleared');
});

it('the NOSPACE alarm clears if keys are deleted while the storage engine is reclaiming space', async () => {
  const leader = await start(1);
  const { node, process: clock } = leader;
  const reclaim = async (): Promise<number> => {
    const left = 300_000 - node.machine.bytes;
    await new Promise<void>((resolve) => clock.setTimer(resolve, 10 * SECOND));
    return left;
  };
  const { begin } = onDisk(leader, { free: 90_000, reclaim });
  await putMany(leader, 200);
  begin();
  await cluster.clock.advance(SECOND);
  expect(await cluster.run(codeOf(leader.kv.put(put('k', 'v'))))).toBe('NO_SPACE');
  await deleteMany(leader, 150);
  await cluster.clock.advance(60 * SECOND);
  expect(await cluster.run(codeOf(leader.kv.put(put('k', 'v'))))).toBe('ok');
});

it('a member raises no NOSPACE alarm if the free disk space cannot be read', async () => {
  const { node, store, kv, process: clock } = await start(1);
  const disk = (): Promise<never> => Promise.reject(new Error('EIO'));
  const space = new SpaceAlarm({ node, store, member: kv.admin, clock, logger: silentLogger, quotaBytes: 0, disk });
  space.start();
  await cluster.clock.advance(SECOND);
  expect([await cluster.run(codeOf(kv.put(put('k', 'v')))), space.warnings()]).toEqual(['ok', []]);
});

it('during a NOSPACE alarm, SDK puts fail with NO_SPACE and mutexes keep working', async () => {
  const server = await startServer(
    createConfig({ 'data-dir': ':memory:', 'quota-backend-bytes': 20_000, ...ANY_PORTS }),
  );
  const client = await connect(server);
  const write = (): Promise<unknown> => client.kv.put('large', 'x'.repeat(3_000)).catch((error: unknown) => error);
  await expect.poll(write, { interval: 1 }).toMatchObject({ code: 'NO_SPACE', outcome: 'notApplied' });
  expect(await client.mutex('m').run(async () => 'done')).toBe('done');
  const over = await connect(server.clientUrls);
  await expect(over.kv.put('k', 'v')).rejects.toMatchObject({ code: 'NO_SPACE', outcome: 'notApplied' });
  const { revision } = await client.kv.delete('large');
  await client.kv.compact(revision);
  const again = (): Promise<unknown> => over.kv.put('k', 'v').catch((error: unknown) => error);
  await expect.poll(again).toMatchObject({ revision: revision + 1 });
  await client.close();
  await over.close();
  await server.stop();
}, 30_000);
