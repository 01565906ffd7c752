/** Values that a start leaves on the disk: whoever needs one gets it, and the member decides as if it had been there. */
import { describe, expect, it } from 'vitest';
import { reasonOf } from '../../../server/wiring/exit-mapping.js';
import { createDeferred } from '../../../server/lib/deferred.js';
import { LIMITS } from '../../../server/node/limits.js';
import type { Compare } from '../../../server/state/model/command.js';
import { spec } from '../watch/hub-kit.js';
import { NodeCluster, type RunningMember } from './node-cluster.js';
import { compact, del, get, getAll, put, txn } from './requests.js';
import { Watching } from './watching.js';

const LARGE = 'x'.repeat(5_000);
const SMALL = 'y'.repeat(4_000);

/** Restarted with two large values and a small one. */
async function restarted(size = 1, readsAhead = false): Promise<{ cluster: NodeCluster; member: RunningMember }> {
  const cluster = new NodeCluster(size);
  await cluster.startAll();
  const { kv, leases } = await cluster.untilLeader();
  await cluster.run(leases.grant({ id: 5n, ttl: 600n }));
  for (const [key, value, lease] of [
    ['a', LARGE, 0n],
    ['b', `${LARGE}b`, 5n],
    ['c', SMALL, 0n],
  ] as const)
    await cluster.run(kv.put(put(key, value, { lease })));
  return { cluster, member: await restart(cluster, readsAhead) };
}

/** Returns the leader. */
async function restart(cluster: NodeCluster, readsAhead = false): Promise<RunningMember> {
  await cluster.quiet();
  await cluster.run(Promise.all(cluster.running.map(({ node }) => node.written())));
  await cluster.stopAll();
  await cluster.startAll();
  if (!readsAhead) for (const { store } of cluster.running) failOnce(store);
  return cluster.untilLeader();
}

/** Whoever reads ahead gives up then. */
function failOnce(store: RunningMember['store']): void {
  const read = store.readRevisions.bind(store);
  store.readRevisions = async () => {
    store.readRevisions = read;
    throw new Error('unreadable for once');
  };
}

function compare(key: string, operand: string, rangeEnd = ''): Compare {
  return { key, rangeEnd, target: 'value', result: 'equal', operand };
}

/** Whatever reads values waits until the returned function is called, and fails with `error`. */
function holdReads({ store }: RunningMember): (error?: Error) => void {
  const gate = createDeferred<void>();
  const read = store.readRevisions.bind(store);
  store.readRevisions = async (revisions) => {
    await gate.promise;
    return read(revisions);
  };
  return (error) => (error === undefined ? gate.resolve() : gate.reject(error));
}

describe('a large value that a start has left on the disk', () => {
  it('comes into memory with the first who reads it, and not for its key alone', async () => {
    const { cluster, member } = await restarted();
    const { kv, node } = member;
    expect(node.machine.unreadBytes).toBe(2 * LARGE.length + 1);
    const named = await cluster.run(kv.range(getAll({ keysOnly: true })));
    expect(named.kvs.map(({ key, value, version }) => [key, value, version])).toEqual([
      ['a', '', 1],
      ['b', '', 1],
      ['c', '', 1],
    ]);
    expect(node.machine.unreadBytes).toBe(2 * LARGE.length + 1);
    expect((await cluster.run(kv.range(get('a')))).kvs[0]?.value).toBe(LARGE);
    expect(node.machine.unreadBytes).toBe(LARGE.length + 1);
    expect((await cluster.run(kv.range(getAll()))).kvs.map(({ value }) => value)).toEqual([LARGE, `${LARGE}b`, SMALL]);
    expect(node.machine.unreadBytes).toBe(0);
  });

  it('comes into memory by itself once the member serves', async () => {
    const { cluster, member } = await restarted(3, true);
    await cluster.until(() => cluster.running.every(({ node }) => node.machine.unreadBytes === 0));
    expect((await cluster.run(member.kv.range(getAll()))).kvs.map(({ value }) => value)).toEqual([
      LARGE,
      `${LARGE}b`,
      SMALL,
    ]);
  });

  it('comes into memory a minute later when the disk could not be read at first', async () => {
    const { cluster, member } = await restarted();
    await cluster.clock.advance(50_000);
    expect(member.node.machine.unreadBytes).toBeGreaterThan(0);
    await cluster.clock.advance(15_000);
    expect(member.node.machine.unreadBytes).toBe(0);
  });

  it('is there for every request that looks at it', async () => {
    const { cluster, member } = await restarted();
    const { kv } = member;
    const replaced = await cluster.run(kv.put(put('a', 'new', { prevKv: true })));
    expect(replaced.prevKv?.value).toBe(LARGE);
    await cluster.run(kv.put(put('b', '', { ignoreValue: true })));
    const deleted = await cluster.run(kv.deleteRange({ ...del('a', 'c'), prevKv: true }));
    expect(deleted.prevKvs.map(({ value, version }) => [value, version])).toEqual([
      ['new', 2],
      [`${LARGE}b`, 2],
    ]);
  });

  it.each([
    ['equal', LARGE, true],
    ['another one', `${LARGE}c`, false],
  ])('is compared by a transaction: %s', async (_, operand, succeeded) => {
    const written = await restarted();
    const write = txn({ compares: [compare('a', operand)], success: [put('new', 'v')], failure: [del('b')] });
    expect((await written.cluster.run(written.member.kv.txn(write))).succeeded).toBe(succeeded);
    const read = await restarted();
    const look = txn({ compares: [compare('a', operand)], success: [get('a')] });
    expect(await read.cluster.run(read.member.kv.txn(look))).toMatchObject({
      succeeded,
      results: succeeded ? [{ kvs: [{ key: 'a', value: LARGE }] }] : [],
    });
  });

  it('is told to a watcher that wants to know what was before, and to no other one', async () => {
    const { cluster, member } = await restarted();
    const [curious, plain] = [new Watching(member.kv), new Watching(member.kv)];
    curious.create(spec('\0', { rangeEnd: '\0', prevKv: true }));
    plain.create(spec('\0', { rangeEnd: '\0' }));
    await cluster.run(member.kv.deleteRange(del('a', 'd')));
    await cluster.until(() => curious.events().length === 3);
    expect(curious.events().map(({ prevKv }) => prevKv)).toMatchObject([
      { value: LARGE },
      { value: `${LARGE}b` },
      { value: SMALL },
    ]);
    expect(plain.events().map(({ kv }) => kv.key)).toEqual(['a', 'b', 'c']);
    await cluster.run(member.kv.put(put('a', 'again', { prevKv: true })));
    await cluster.until(() => curious.events().length === 4);
  });

  it('may be read while a write waits for it', async () => {
    const { cluster, member } = await restarted();
    const release = holdReads(member);
    const write = member.kv.put(put('a', 'new', { prevKv: true }));
    const read = member.kv.range(get('a', { serializable: true }));
    await cluster.clock.advance(50);
    release();
    expect((await cluster.run(read)).kvs[0]?.value).toBe(LARGE);
    expect((await cluster.run(write)).prevKv?.value).toBe(LARGE);
  });
});

it('gives up the office of a leader whose disk does not answer what the next entry needs', async () => {
  const { cluster, member } = await restarted(3);
  const release = holdReads(member);
  const { kv, node } = member;
  const write = kv.put(put('a', 'new', { prevKv: true })).catch((error: unknown) => error);
  await cluster.until(() => cluster.leader() !== undefined && cluster.leader() !== member);
  const next = await cluster.untilLeader();
  expect((await cluster.run(next.kv.range(get('a')))).kvs[0]?.value).toBe('new');
  release();
  await cluster.run(write);
  await cluster.quiet();
  expect((await cluster.run(kv.range(get('a', { serializable: true })))).kvs[0]).toMatchObject({
    value: 'new',
    version: 2,
  });
  expect([node.machine.revision, cluster.fatals]).toEqual([next.node.machine.revision, []]);
});

it('ends the member as damage does where the disk has lost it, because the next start can say what to do', async () => {
  const { cluster, member } = await restarted();
  const read = member.store.readRevisions.bind(member.store);
  member.store.readRevisions = async (revisions) => (await read(revisions)).map(() => undefined);
  const write = member.kv.put(put('a', 'new', { prevKv: true })).catch((error: unknown) => error);
  await cluster.until(() => cluster.fatals.length > 0);
  await cluster.run(write);
  const [fatal] = cluster.fatals;
  expect([fatal && reasonOf(fatal), String(fatal?.error)]).toEqual([
    'badDataDir',
    'StorageCorruptionError: revision 2.0 is missing from the state: it is what a key is now',
  ]);
});

it('counts as memory that a start needs only where Node.js keeps it in its heap', async () => {
  const { cluster, member } = await restarted();
  await cluster.run(member.kv.put(put('huge', LARGE.repeat(220))));
  const { kv, node } = await restart(cluster);
  const left = 2 * LARGE.length + 1;
  expect([node.machine.unreadBytes, node.machine.unreadHeapBytes]).toEqual([220 * LARGE.length + left, left]);
  await cluster.run(kv.range(getAll()));
  expect([node.machine.unreadBytes, node.machine.unreadHeapBytes]).toEqual([0, 0]);
});

it('costs no leader its office because a large write stands before it, which may take long', async () => {
  const { cluster, member: leader } = await restarted(3);
  const { kv, node, store } = leader;
  const { clock } = cluster;
  const { term } = node.core;
  const delay = (ms: number): Promise<void> => new Promise((resolve) => void clock.setTimer(resolve, ms));
  const { slowWriteBytesPerMs } = LIMITS;
  Object.assign(LIMITS, { slowWriteBytesPerMs: 1 });
  const read = store.readRevisions.bind(store);
  store.readRevisions = async (revisions) => {
    const records = await read(revisions);
    await delay(30);
    return records;
  };
  const probe = cluster.probe(node.id);
  try {
    // The large one is applied, and the next one is not: the others confirm it late.
    const { lastIndex } = node.status();
    cluster.network = ({ message }) => {
      if (message.kind !== 'raft' || message.message.type !== 'appendResponse') return [1];
      return [message.message.index > lastIndex + 1 ? 120 : 20];
    };
    const large = kv.put(put('c', LARGE));
    await clock.advance(2);
    const write = kv.put(put('a', 'new', { prevKv: true }));
    await cluster.run(large);
    probe.beforeWrite = () => delay(3_000);
    const written = node.written();
    await clock.advance(200);
    expect(node.core.appliedIndex).toBeLessThan(node.core.commitIndex);
    probe.beforeWrite = () => undefined;
    const next = kv.put(put('d', 'next'));
    await cluster.run(Promise.all([write, written, next]));
    expect([cluster.leader()?.node.id, node.core.term]).toEqual([node.id, term]);
  } finally {
    Object.assign(LIMITS, { slowWriteBytesPerMs });
  }
});

it.each([
  ['is found', undefined],
  ['cannot be read', new Error('unreadable')],
])('is looked for no longer once a snapshot has taken the place of the state: it %s', async (_, error) => {
  const { cluster, member: leader } = await restarted(3);
  const [behind] = cluster.followers();
  if (behind === undefined) throw new Error('no follower');
  const release = holdReads(behind);
  await cluster.run(leader.kv.put(put('a', 'new', { prevKv: true })));
  await cluster.until(() => behind.node.core.commitIndex === leader.node.core.commitIndex);
  cluster.isolate(behind.node.id);
  const { header } = await cluster.run(leader.kv.put(put('a', 'newer')));
  await cluster.run(leader.kv.compact(compact(header.revision), false));
  await cluster.run(leader.node.compacted(header.revision));
  await cluster.clock.advance(5_000);
  leader.node.trimTail();
  await cluster.clock.advance(100);
  cluster.heal();
  await cluster.until(() => behind.node.machine.revision === header.revision);
  // The disk may never answer: the new state does not wait for that.
  await cluster.run(leader.kv.put(put('a', 'newest', { prevKv: true })));
  await cluster.until(() => behind.node.machine.revision === header.revision + 1);
  release(error);
  await cluster.quiet();
  await cluster.run(leader.kv.put(put('a', 'last', { prevKv: true })));
  await cluster.quiet();
  expect([behind.node.machine.revision, cluster.fatals]).toEqual([header.revision + 2, []]);
});

it('is read once, however many entries of a batch look at it', async () => {
  const { cluster, member } = await restarted();
  const revisions: unknown[] = [];
  const read = member.store.readRevisions.bind(member.store);
  member.store.readRevisions = async (asked) => {
    revisions.push(...asked);
    return read(asked);
  };
  await cluster.run(Promise.all([1, 2, 3].map(() => member.kv.put(put('a', '', { ignoreValue: true })))));
  expect(revisions).toHaveLength(1);
});

it('takes no room of old versions, however many read it at once', async () => {
  const { cluster, member } = await restarted();
  const { fetchedBytesMax } = LIMITS;
  Object.assign(LIMITS, { fetchedBytesMax: LARGE.length });
  try {
    const answers = await cluster.run(Promise.all([1, 2, 3].map(() => member.kv.range(getAll()))));
    expect(answers.map(({ kvs }) => kvs.length)).toEqual([3, 3, 3]);
  } finally {
    Object.assign(LIMITS, { fetchedBytesMax });
  }
});

it('is told to a watcher that was up to date, whatever is compacted meanwhile', async () => {
  const { cluster, member } = await restarted();
  const { kv, leases, node } = member;
  const watching = new Watching(kv);
  watching.create(spec('\0', { rangeEnd: '\0', prevKv: true }));
  const { revision } = node.machine;
  const changes = [kv.put(put('a', 'new')), leases.revoke(5n), kv.deleteRange(del('c'))];
  await cluster.run(Promise.all([...changes, kv.compact(compact(revision + 3), false)]));
  await cluster.until(() => watching.events().length === 3);
  expect(watching.events().map(({ prevKv }) => prevKv)).toMatchObject([
    { value: LARGE },
    { value: `${LARGE}b` },
    { value: SMALL },
  ]);
});

it('does not cost a slow watcher of other keys what those were before', async () => {
  const { cluster, member } = await restarted();
  const { kv } = member;
  const watching = new Watching(kv);
  watching.create(spec('c', { rangeEnd: 'e', prevKv: true }));
  await cluster.run(kv.put(put('d', 'before')));
  watching.isReading = false;
  for (const letter of ['1', '2']) await cluster.run(kv.put(put('c', letter.repeat(1_400_000))));
  const { header } = await cluster.run(kv.put(put('d', 'after')));
  await cluster.run(kv.put(put('a', 'new')));
  expect(kv.watchersBehind).toBe(1);
  // From here on the disk does not say any more what was before.
  await cluster.run(kv.compact(compact(header.revision), false));
  watching.read();
  await cluster.clock.advance(10);
  watching.read();
  expect(watching.events().at(-1)).toMatchObject({ kv: { value: 'after' }, prevKv: { value: 'before' } });
});

it('is read with few others at a time where a transaction compares many: the disk has more to do', async () => {
  const { cluster, member } = await restarted();
  const keys = Array.from({ length: 3 * LIMITS.fetchedVersions }, (_, place) => `k${place}`);
  await cluster.run(Promise.all(keys.map((key) => member.kv.put(put(key, LARGE)))));
  const { kv, store } = await restart(cluster);
  const read = store.readRevisions.bind(store);
  let underWay = 0;
  let most = 0;
  store.readRevisions = async (revisions) => {
    underWay += 1;
    most = Math.max(most, underWay);
    return read(revisions).finally(() => {
      underWay -= 1;
    });
  };
  const compares = [compare('k', LARGE, 'l')];
  expect((await cluster.run(kv.txn(txn({ compares })))).succeeded).toBe(true);
  expect(most).toBeLessThanOrEqual(LIMITS.fetchedVersions);
});

it('is not taken for the older one that somebody reads', async () => {
  const { cluster, member } = await restarted();
  const { header } = await cluster.run(member.kv.put(put('a', `${LARGE}2`)));
  const { kv } = await restart(cluster);
  const old = await cluster.run(kv.range(get('a', { revision: header.revision - 1 })));
  const now = await cluster.run(kv.range(get('a')));
  expect([old, now].map(({ kvs }) => kvs[0]?.value)).toEqual([LARGE, `${LARGE}2`]);
});
