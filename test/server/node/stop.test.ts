import { afterEach, describe, expect, it } from 'vitest';
import { EngineError } from '../../../server/storage/engine/engine.ts';
import { codeOf } from '../../harness/error-codes.ts';
import { NodeCluster, type RunningMember } from './node-cluster.ts';
import { get, getAll, put } from './requests.ts';

let cluster: NodeCluster;
let expectedFatals: readonly string[] = [];
afterEach(() => {
  expect(cluster.fatals.map(({ cause }) => cause)).toEqual(expectedFatals);
  expectedFatals = [];
});

async function three(): Promise<RunningMember> {
  cluster = new NodeCluster(3);
  await cluster.startAll();
  return cluster.untilLeader();
}

describe('graceful shutdown of a leader', () => {
  it('transfers leadership and completes all accepted requests', async () => {
    const leader = await three();
    const writes = Array.from({ length: 50 }, (_, i) => codeOf(leader.kv.put(put(`k${i}`, 'v'))));
    const reads = Array.from({ length: 10 }, () => codeOf(leader.kv.range(get('k1'))));
    const [follower] = cluster.followers();
    const forwarded = Array.from({ length: 20 }, (_, i) =>
      codeOf(follower?.kv.put(put(`f${i}`, 'v')) ?? Promise.reject()),
    );
    const before = cluster.clock.now();
    const stopped = leader.node.stop();
    // From now on the member accepts no new requests.
    expect(await codeOf(leader.kv.put(put('late', 'v')))).toBe('STOPPED');
    expect(await codeOf(leader.kv.range(get('late')))).toBe('STOPPED');
    await cluster.run(stopped);
    expect(new Set(await Promise.all([...writes, ...reads]))).toEqual(new Set(['ok']));
    expect(new Set(await cluster.run(Promise.all(forwarded)))).toEqual(new Set(['ok']));
    expect(cluster.clock.now() - before).toBeLessThan(200);
    const { count } = await cluster.run(follower?.kv.range(getAll()) ?? Promise.reject());
    expect(count).toBe(70);
  });

  it('finds a transfer target even right after CheckQuorum has reset peer activity', async () => {
    for (let offset = 0; offset < 120; offset += 10) {
      const leader = await three();
      // The leader clears its peers' `recentActive` flags once per election timeout.
      await cluster.until(() => leader.node.status().peers.every(({ recentActive }) => !recentActive));
      await cluster.clock.advance(offset);
      const before = cluster.clock.now();
      await cluster.stop(leader.node.id);
      expect(cluster.clock.now() - before).toBeLessThan(300);
      expect(cluster.leader()).toBeDefined();
    }
  });

  it('finishes within two election timeouts if all followers are down', async () => {
    const leader = await three();
    for (const { node } of cluster.followers()) cluster.crash(node.id);
    const code = codeOf(leader.kv.put(put('k', 'v')));
    await cluster.clock.settle();
    await cluster.run(leader.node.stop(), 2200);
    expect(await code).toBe('OUTCOME_UNKNOWN');
  });

  it('completes pending writes promptly in a single-member cluster', async () => {
    cluster = new NodeCluster(1);
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    const code = codeOf(leader.kv.put(put('k', 'v')));
    await cluster.run(leader.node.stop(), 500);
    expect(await code).toBe('ok');
  });
});

describe('graceful shutdown of a member', () => {
  it('resolves concurrent stop() calls only after the member has stopped', async () => {
    const leader = await three();
    const held = Promise.withResolvers<void>();
    cluster.probe(leader.node.id).beforeWrite = () => held.promise;
    const write = codeOf(leader.kv.put(put('k', 'v')));
    await cluster.clock.settle();
    let stopped = 0;
    const both = [leader.node.stop(), leader.node.stop()].map((stop) =>
      stop.then(() => {
        stopped += 1;
      }),
    );
    await cluster.clock.advance(3000);
    expect(stopped).toBe(0);
    held.resolve();
    await cluster.run(Promise.all(both));
    await cluster.run(leader.node.stop());
    expect(['OUTCOME_UNKNOWN', 'ok']).toContain(await cluster.run(write));
  });

  it('fails pending requests with STOPPED if there is no leader', async () => {
    cluster = new NodeCluster(3);
    const { kv, node } = await cluster.start(1n);
    const codes = [codeOf(kv.put(put('k', 'v'))), codeOf(kv.range(get('k')))];
    await cluster.clock.advance(50);
    await cluster.run(node.stop(), 1500);
    expect(await Promise.all(codes)).toEqual(['STOPPED', 'STOPPED']);
  });

  it("completes a follower's pending write durably", async () => {
    const leader = await three();
    const [one, other] = cluster.followers();
    if (one === undefined || other === undefined) throw new Error('no followers');
    cluster.crash(other.node.id);
    const code = codeOf(one.kv.put(put('k', 'v')));
    await cluster.run(one.node.stop());
    // The write was acknowledged, so it was on both disks and survives a power failure of all members.
    expect(await code).toBe('ok');
    cluster.crash(leader.node.id);
    cluster.crash(one.node.id);
    await cluster.startAll();
    await cluster.untilLeader();
    const { count } = await cluster.run(cluster.member(1n).kv.range(get('k')));
    expect(count).toBe(1);
  });

  it('allows a restart with the same data', async () => {
    const leader = await three();
    await cluster.run(leader.kv.put(put('k', 'v')));
    await cluster.stop(leader.node.id);
    await cluster.start(leader.node.id);
    await cluster.quiet();
    const { kvs } = await cluster.run(cluster.member(leader.node.id).kv.range(get('k', { serializable: true })));
    expect(kvs).toHaveLength(1);
  });
});

const BREAKS: readonly (readonly [string, (member: RunningMember) => void])[] = [
  ['write of the state', ({ node }) => cluster.disk(node.id).failNext('write', new EngineError('IO', 'EIO'))],
  ['append to the log', ({ node }) => cluster.disk(node.id).failNext('append', new EngineError('NO_SPACE', 'ENOSPC'))],
];

describe('a member whose disk fails', () => {
  for (const [what, breakDisk] of BREAKS) {
    it(`stops as leader after a failed ${what} and acknowledges nothing more, and another member takes over`, async () => {
      expectedFatals = ['storage'];
      const leader = await three();
      await cluster.run(leader.kv.put(put('before', 'v')));
      breakDisk(leader);
      const codes = Array.from({ length: 10 }, (_, i) => codeOf(leader.kv.put(put(`k${i}`, 'v'))));
      const sent: string[] = [];
      const { id } = leader.node;
      let isBroken = false;
      void leader.node.fatal.then(() => {
        isBroken = true;
      });
      cluster.network = ({ from, message }) => {
        if (from === id && isBroken) sent.push(message.kind);
        return [1];
      };
      await cluster.until(() => isBroken);
      expect(leader.node.isServing).toBe(false);
      expect(new Set(await cluster.run(Promise.all(codes)))).toEqual(new Set(['OUTCOME_UNKNOWN']));
      expect(await codeOf(leader.kv.put(put('k', 'v')))).toBe('STOPPED');
      expect(await codeOf(leader.kv.range(get('before')))).toBe('STOPPED');
      await cluster.until(() => cluster.leader() !== undefined);
      const next = await cluster.untilLeader();
      expect(next).not.toBe(leader);
      await cluster.run(next.kv.put(put('after', 'v')));
      expect(sent).toEqual([]);
      // The process calls `stop` next, which must complete.
      await cluster.run(leader.node.stop(), 1000);
      cluster.crash(id);
      await cluster.start(id);
      await cluster.quiet();
      const { kvs } = await cluster.run(cluster.member(id).kv.range(get('after', { serializable: true })));
      expect(kvs).toHaveLength(1);
    });

    it(`stops as follower after a failed ${what} without causing an election`, async () => {
      expectedFatals = ['storage'];
      const leader = await three();
      const [follower] = cluster.followers();
      if (follower === undefined) throw new Error('no follower');
      const { term } = leader.node.core;
      breakDisk(follower);
      const own = codeOf(follower.kv.put(put('own', 'v')));
      for (let i = 0; i < 10; i += 1) await cluster.run(leader.kv.put(put(`k${i}`, 'v')));
      expect((await follower.node.fatal).cause).toBe('storage');
      expect(await own).toBe('OUTCOME_UNKNOWN');
      await cluster.clock.advance(3000);
      expect(leader.node.core.term).toBe(term);
      await cluster.run(follower.node.stop(), 1000);
    });
  }
});

describe('a leader whose disk is stuck', () => {
  it('steps down after an election timeout, and its replicated writes still succeed', async () => {
    const leader = await three();
    const held = Promise.withResolvers<void>();
    cluster.probe(leader.node.id).beforeSync = () => held.promise;
    const codes = Array.from({ length: 5 }, (_, i) => codeOf(leader.kv.put(put(`k${i}`, 'v'))));
    await cluster.clock.advance(900);
    expect(leader.node.status().role).toBe('leader');
    await cluster.clock.advance(200);
    expect(leader.node.status().role).not.toBe('leader');
    await cluster.until(() => cluster.leader() !== undefined);
    const next = await cluster.untilLeader();
    expect(next).not.toBe(leader);
    await cluster.run(next.kv.put(put('after', 'v')));
    held.resolve();
    // The followers had the entries, so the next leader committed them.
    expect(new Set(await cluster.run(Promise.all(codes)))).toEqual(new Set(['ok']));
    await cluster.quiet();
  });

  it('is re-elected in a single-member cluster when the disk recovers', async () => {
    cluster = new NodeCluster(1);
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    const held = Promise.withResolvers<void>();
    cluster.probe(1n).beforeSync = () => held.promise;
    const code = codeOf(leader.kv.put(put('k', 'v')));
    await cluster.clock.advance(9000);
    expect(leader.node.status().role).toBe('leader');
    await cluster.clock.advance(1200);
    expect(leader.node.status().role).not.toBe('leader');
    cluster.probe(1n).beforeSync = () => undefined;
    held.resolve();
    await cluster.untilLeader();
    expect(await cluster.run(code)).toBe('OUTCOME_UNKNOWN');
    await cluster.run(leader.kv.put(put('k', 'w')));
  });
});
