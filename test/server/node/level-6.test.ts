/** The reserve and the freeing of closed sessions need feature level 6, which the cluster reaches only when it must. */
import { afterEach, describe, expect, it } from 'vitest';
import { HeapAccount } from '../../../server/lib/heap-account.js';
import { AS_MEMBER } from '../../../server/member/member.js';
import { FEATURES } from '../../../server/node/options.js';
import { SETTLED_WHEN_CLOSED } from '../../../server/state/session/session-limits.js';
import { put, VOID } from '../state/commands.js';
import { NodeCluster, type RunningMember } from './node-cluster.js';

const HEAP_BYTES = 1024 * 1024;
const { closedSessionsMax } = new HeapAccount(HEAP_BYTES).budget;

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

/** Starts three members, of which member 1 leads and member 3 supports `level`. */
async function start(level: number): Promise<RunningMember> {
  cluster = new NodeCluster(3);
  cluster.heapOf = () => new HeapAccount(HEAP_BYTES);
  cluster.releaseOf = (id) => (id === 3n ? { ...FEATURES, known: level } : FEATURES);
  await cluster.startAll();
  cluster.member(1n).node.campaign();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  return leader;
}

const codeOf = (work: Promise<unknown>): Promise<string> =>
  cluster.run(
    work.then(
      () => 'ok',
      ({ code }) => code,
    ),
  );
const levels = (): number[] => cluster.running.map(({ node }) => node.machine.level);

describe('the records of closed client sessions', () => {
  async function connectAndClose({ sessions }: RunningMember, count: number): Promise<number> {
    let session = 0;
    for (let n = 0; n < count; n += 1) {
      ({ id: session } = await cluster.run(sessions.register('script')));
      await cluster.run(sessions.write({ command: put('k'), stamp: { session, sequence: 1, settled: 0 } }).answer);
      await codeOf(
        sessions.write({ command: VOID, stamp: { session, sequence: 1, settled: SETTLED_WHEN_CLOSED } }).answer,
      );
    }
    await cluster.clock.advance(100);
    return session;
  }

  it('are deleted by an automatic cluster version upgrade once their number reaches a limit', async () => {
    const leader = await start(6);
    await cluster.run(leader.sessions.register('open'));
    await connectAndClose(leader, closedSessionsMax - 1);
    expect([levels(), leader.node.machine.sessions.size]).toEqual([[0, 0, 0], closedSessionsMax]);
    await connectAndClose(leader, 1);
    expect([levels(), leader.node.machine.sessions.size]).toEqual([[6, 6, 6], 1]);
    const session = await connectAndClose(cluster.member(2n), 3);
    const { revision } = leader.node.machine;
    const duplicate = leader.sessions.write({ command: put('k'), stamp: { session, sequence: 1, settled: 0 } });
    expect([await codeOf(duplicate.answer), leader.node.machine.revision]).toEqual(['SESSION_EXPIRED', revision]);
    await cluster.quiet();
    cluster.crash(3n);
    const { node } = await cluster.start(3n);
    await cluster.quiet();
    expect([node.machine.sessions.size, node.machine.sessions.openCount]).toEqual([1, 1]);
  });

  it('are not deleted while a member runs an older release that would keep them', async () => {
    const leader = await start(5);
    await connectAndClose(leader, 3 * closedSessionsMax);
    expect([levels(), leader.node.machine.sessions.closedCount]).toEqual([[0, 0, 0], 3 * closedSessionsMax]);
  });

  it('are deleted even while a member is down, once their number reaches twice the usual limit', async () => {
    const leader = await start(6);
    cluster.crash(3n);
    // With a known release, the member would not delay the deletion at all.
    for (const known of cluster.peerLevels.values()) known.delete(3n);
    await connectAndClose(leader, 2 * closedSessionsMax - 1);
    expect(levels()).toEqual([0, 0]);
    await connectAndClose(leader, 1);
    expect([levels(), leader.node.machine.sessions.size]).toEqual([[6, 6], 0]);
  });
});

describe('a write that is exempt from the NOSPACE alarm in newer releases', () => {
  const commitCursor = (id: bigint) =>
    codeOf(cluster.member(id).kv.put(put('feed/f/cursor', '{"revision":5,"synced":true}')));
  async function raiseAlarm({ kv }: RunningMember): Promise<void> {
    await cluster.run(
      kv.admin.changeAlarm({ change: 'raise', alarm: { member: 1n, type: 'noSpace', isOwn: false } }, AS_MEMBER),
    );
    await cluster.quiet();
  }

  it('succeeds during the alarm by upgrading the cluster version on demand, even if a member is down', async () => {
    const leader = await start(6);
    expect([await commitCursor(2n), levels()]).toEqual(['ok', [0, 0, 0]]);
    await raiseAlarm(leader);
    cluster.crash(3n);
    expect([await commitCursor(2n), levels()]).toEqual(['ok', [6, 6]]);
  });

  it('fails with NO_SPACE on leader and follower while any member runs an older release', async () => {
    await raiseAlarm(await start(5));
    expect([await commitCursor(1n), await commitCursor(2n), levels()]).toEqual(['NO_SPACE', 'NO_SPACE', [4, 4, 4]]);
  });
});
