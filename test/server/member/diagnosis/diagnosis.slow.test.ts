/** Tests what members report about themselves and their peers, on a virtual clock. */
import { afterEach, describe, expect, it } from 'vitest';
import { ClusterEvents, EVENTS_MAX } from '../../../../server/member/diagnosis/cluster-events.ts';
import { type ClusterEvent, type MemberReport, RENEWALS_MAX } from '../../../../server/member/diagnosis/diagnosis.ts';
import { NOBODY } from '../../../../server/state/model/caller.ts';
import { type ClusterOptions, NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { put } from '../../node/requests.ts';
import { acquire } from '../../state/grant-commands.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

async function start(members: number, options: ClusterOptions = {}): Promise<RunningMember> {
  cluster = new NodeCluster(members, options);
  await cluster.startAll();
  for (const { diagnosis } of cluster.running) diagnosis.start();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  return leader;
}

const reportOf = ({ diagnosis }: RunningMember): Promise<MemberReport> => cluster.run(diagnosis.report(NOBODY));
const events = ({ diagnosis }: RunningMember): readonly ClusterEvent[] => diagnosis.events(0, EVENTS_MAX, NOBODY);
const eventTexts = (member: RunningMember, kind: string): readonly string[] =>
  events(member).flatMap((event) => (event.kind === kind ? event.text : []));

function follower(): RunningMember {
  const [member] = cluster.followers();
  if (member === undefined) throw new Error('no follower');
  return member;
}

describe('the diagnostic report in a healthy cluster', () => {
  it("contains the member's role and the replication progress of its peers", async () => {
    const leader = await start(3);
    await cluster.run(leader.kv.put(put('k', 'v')));
    await cluster.quiet();
    const [ofLeader, ofFollower] = [await reportOf(leader), await reportOf(follower())];
    expect(ofLeader).toMatchObject({
      name: 'm',
      version: '1.2.3',
      role: 'leader',
      leader: leader.node.id,
      vote: leader.node.id,
      leaderSilenceMs: 0,
      warnings: [],
      compactRevision: -1,
      slowRequests: [],
      sessions: 0,
      watchersBehind: 0,
    });
    expect(ofLeader.lastIndex).toBe(ofLeader.commitIndex);
    expect(ofLeader.peers.map(({ matchIndex }) => matchIndex)).toEqual([ofLeader.lastIndex, ofLeader.lastIndex]);
    expect(ofLeader.peers).toMatchObject(Array(2).fill({ isConnected: true, isLearner: false, takesSnapshot: false }));
    expect(ofFollower).toMatchObject({ role: 'follower', leader: leader.node.id, warnings: [] });
    expect(ofFollower.leaderSilenceMs).toBeLessThanOrEqual(110);
    expect(ofFollower.peers.map(({ silenceMs }) => silenceMs <= 110)).toEqual([true, true]);
    expect(ofFollower.peers.map(({ matchIndex }) => matchIndex)).toEqual([0, 0]);
  });

  it('has no failed election when the term jumps after a restart of all members', async () => {
    await start(3, { termFloor: 1_000 });
    for (const id of cluster.ids) cluster.crash(id);
    await cluster.startAll();
    for (const { diagnosis } of cluster.running) diagnosis.start();
    const leader = await cluster.untilLeader();
    expect(leader.node.core.term).toBe(1_000);
    expect(eventTexts(leader, 'election-begun')).toHaveLength(1);
    expect(eventTexts(leader, 'election-failed')).toEqual([]);
  });

  it('does not report idle followers as unreachable', async () => {
    await start(3);
    await cluster.clock.advance(30_000);
    const one = follower();
    expect((await reportOf(one)).peers.every(({ silenceMs }) => silenceMs <= 110)).toBe(true);
    expect(cluster.running.flatMap((member) => eventTexts(member, 'peer-lost'))).toEqual([]);
  });
});

describe('the diagnostic report about a frozen leader', () => {
  it('shows it as unreachable until it responds again, even after a new election', async () => {
    const leader = await start(3);
    const one = follower();
    const name = `m${leader.node.id}`;
    cluster.pause(leader.node.id);
    await cluster.until(() => one.node.leader !== 0n && one.node.leader !== leader.node.id);
    await cluster.clock.advance(10_000);
    const next = await cluster.untilLeader();
    const silence = async (member: RunningMember): Promise<number> =>
      (await reportOf(member)).peers.find(({ id }) => id === leader.node.id)?.silenceMs ?? 0;
    expect(await silence(next)).toBeGreaterThan(11_000);
    expect(eventTexts(next, 'peer-lost')).toEqual([expect.stringMatching(`^${name} has not responded for \\d+ m?s$`)]);
    expect(eventTexts(next, 'peer-found')).toEqual([]);
    cluster.resume(leader.node.id);
    await cluster.clock.advance(5_000);
    expect(eventTexts(next, 'peer-found')).toEqual([`${name} is reachable again`]);
    for (const member of cluster.running) if (member !== leader) expect(await silence(member)).toBeLessThan(200);
  });
});

describe('the diagnostic report without a quorum', () => {
  it('names the unreachable members, their downtime and why elections fail', async () => {
    const leader = await start(3);
    const last = follower();
    const others = cluster.ids.filter((id) => id !== last.node.id);
    cluster.problemOf = (_, to) => `nobody listens at ${to}`;
    for (const id of others) cluster.crash(id);
    await cluster.clock.advance(60_500);
    const { warnings, leaderSilenceMs, role, leader: known, peers } = await reportOf(last);
    expect({ role, known }).toEqual({ role: 'preCandidate', known: 0n });
    expect(Math.floor(leaderSilenceMs / 1000)).toBe(60);
    expect(peers.map(({ isConnected, problem }) => ({ isConnected, problem }))).toEqual(
      others.map((id) => ({ isConnected: false, problem: `nobody listens at ${id}` })),
    );
    const missing = others.map((id) => `m${id} has been silent for 60 s (nobody listens at ${id})`).join(', ');
    expect(warnings).toEqual([`there has been no leader for 60 s: an election needs 2 of 3 votes, and ${missing}`]);
    const name = `m${leader.node.id}`;
    expect(eventTexts(last, 'leader-lost')).toEqual([
      expect.stringMatching(new RegExp(`^${name} is no longer the leader: it has been silent for \\d+ m?s`)),
    ]);
    expect(eventTexts(last, 'election-begun')).toHaveLength(1);
    // Only one event, however many rounds fail.
    expect(eventTexts(last, 'election-failed')).toEqual([
      `this member got no majority: m${others[0]} and m${others[1]} did not respond`,
    ]);
    expect(eventTexts(last, 'peer-lost')).toHaveLength(2);
  });
});

describe('the diagnostic report during a snapshot transfer', () => {
  it('is available on both the leader and the receiving follower', async () => {
    const leader = await start(3, { snapshotCount: 10, snapshotCatchUpEntries: 0 });
    const behind = follower().node.id;
    cluster.crash(behind);
    await cluster.clock.advance(3_000);
    for (let count = 0; count < 40; count += 1) await cluster.run(leader.kv.put(put(`k${count}`, 'v')));
    const received = Promise.withResolvers<void>();
    cluster.onChunk = () => received.promise;
    cluster.onRebuild = () => new Promise(() => undefined);
    const back = await cluster.start(behind);
    const progress = (): string | undefined => leader.node.status().peers.find(({ id }) => id === behind)?.mode;
    await cluster.until(() => progress() === 'snapshot');
    const seen = (await reportOf(leader)).peers.find(({ id }) => id === behind);
    expect(seen).toMatchObject({ isConnected: true, takesSnapshot: true });
    received.resolve();
    await cluster.until(() => !back.node.isServing);
    expect(await reportOf(back)).toMatchObject({ role: 'follower', leader: leader.node.id, warnings: [] });
  });
});

describe('the cluster event log', () => {
  it("records the exit of the leader's process as the cause of an election", async () => {
    const { id } = (await start(3)).node;
    await cluster.quiet();
    cluster.crash(id);
    cluster.reportExit(id);
    expect(eventTexts(await cluster.untilLeader(), 'leader-lost')).toEqual([
      `m${id} is no longer the leader: its connections closed and a new connection was refused`,
    ]);
  });

  it('records a leadership transfer and the new leader', async () => {
    const leader = await start(3);
    const next = follower();
    const third = cluster.followers().find((member) => member !== next) ?? next;
    const name = (member: RunningMember): string => `m${member.node.id}`;
    leader.node.transferLeadership(next.node.id);
    await cluster.until(() => next.node.core.role === 'leader');
    await cluster.quiet();
    expect(eventTexts(leader, 'leader-lost')).toEqual([
      `this member is no longer the leader: it is transferring leadership to ${name(next)}`,
    ]);
    expect(eventTexts(next, 'leader-lost')).toEqual([
      `${name(leader)} is no longer the leader: it is transferring leadership to this member`,
    ]);
    expect(eventTexts(third, 'leader-lost')).toEqual([
      `${name(leader)} is no longer the leader: it is transferring leadership to ${name(next)}`,
    ]);
    expect(eventTexts(next, 'election-begun').at(-1)).toBe(
      `this member started an election, because ${name(leader)} is no longer the leader: it is transferring leadership to this member`,
    );
    expect(eventTexts(next, 'leader-known').at(-1)).toBe(`this member leads in term ${next.node.core.term}`);
    expect(eventTexts(third, 'leader-known').at(-1)).toBe(`${name(next)} leads in term ${next.node.core.term}`);
    expect(cluster.running.flatMap((member) => eventTexts(member, 'election-failed'))).toEqual([]);
  });

  it('records whether a leader stepped down because of a lost quorum or a stalled disk', async () => {
    const leader = await start(3);
    cluster.isolate(leader.node.id);
    await cluster.until(() => leader.node.core.role !== 'leader');
    expect(eventTexts(leader, 'leader-lost')).toEqual([
      'this member is no longer the leader: no majority has responded to it for 1000 ms',
    ]);
    cluster.heal();
    await cluster.quiet();
    const second = await cluster.untilLeader();
    const stuck = cluster.probe(second.node.id);
    let writingSince: number | undefined;
    cluster.diskCallMsOf = (id) =>
      id === second.node.id && writingSince !== undefined ? cluster.clock.now() - writingSince : 0;
    stuck.beforeWrite = () => {
      writingSince ??= cluster.clock.now();
      return new Promise<void>(() => undefined);
    };
    void second.kv.put(put('k', 'v')).catch(() => undefined);
    await cluster.until(() => second.node.core.role !== 'leader');
    expect(eventTexts(second, 'leader-slow').at(-1)).toMatch(
      /^m\d started a leadership transfer to m\d, because its disk did not respond for \d/,
    );
  });

  it('records added and removed members', async () => {
    const leader = await start(3);
    const gone = follower().node.id;
    await cluster.run(leader.kv.admin.changeMember({ change: 'remove', id: gone, peerUrls: [] }));
    await cluster.run(leader.kv.admin.changeMember({ change: 'addLearner', id: 9n, peerUrls: ['http://m9:1'] }));
    await cluster.clock.advance(5_000);
    expect(eventTexts(leader, 'member-changed')).toEqual([
      `m${gone} was removed from the cluster`,
      'member 9 has joined the cluster as a learner',
    ]);
    // Member 9 never started. The removed member is not reported as lost.
    expect(eventTexts(leader, 'peer-lost')).toEqual(['member 9 was not reached since this member started']);
  });

  it('attributes the loss of a removed leader to its removal, not to a timeout', async () => {
    const leader = await start(3);
    const others = cluster.followers();
    await cluster.clock.advance(20_000);
    await cluster.run(leader.kv.admin.changeMember({ change: 'remove', id: leader.node.id, peerUrls: [] }));
    await cluster.until(() => others.every(({ node }) => node.machine.removedMembers.has(leader.node.id)));
    // Drop the peer's stats, as the peer links do when a member is removed.
    for (const { stats } of others) stats.peers.forget(leader.node.id);
    for (const member of others) expect((await reportOf(member)).leaderSilenceMs).toBeLessThan(5_000);
    await cluster.until(() => others.some(({ node }) => node.core.role === 'leader'));
    await cluster.clock.advance(1_000);
    for (const member of others) {
      expect(eventTexts(member, 'leader-lost')).toEqual([
        `member ${leader.node.id} is no longer the leader: it was removed from the cluster`,
      ]);
    }
  });

  it('records forced unlocks, alarms, user changes and mass lease expiry on every member', async () => {
    const leader = await start(3);
    const ids = Array.from({ length: 12 }, (_, place) => BigInt(place + 1));
    for (const id of ids) await cluster.run(leader.leases.grant({ id, ttl: 5n }));
    const { token } = await cluster.run(leader.grants.acquire(acquire('a', 1n)));
    await cluster.run(leader.grants.force({ kind: 'grantForce', name: 'n', token }));
    const alarm = { member: leader.node.id, type: 'noSpace', isOwn: false } as const;
    await cluster.run(leader.kv.admin.changeAlarm({ change: 'raise', alarm }));
    await cluster.run(leader.kv.admin.changeAlarm({ change: 'raise', alarm }));
    await cluster.run(leader.kv.admin.changeAlarm({ change: 'clear', alarm }));
    await cluster.run(leader.auth.changePassword({ kind: 'addUser', name: 'al"ice', password: 'secret' }));
    await cluster.clock.advance(20_000);
    for (const member of cluster.running) {
      const kinds = events(member).filter(({ kind }) => !/^(member|leader|election)-/.test(kind));
      expect(kinds.map(({ kind, names }) => [kind, names])).toEqual([
        ['grant-forced', `"n", token ${token}, lease 0000000000000001`],
        ['alarm-raised', ''],
        ['alarm-cleared', ''],
        ['users-changed', '"al\\"ice"'],
        ['leases-expired', ''],
      ]);
      expect(eventTexts(member, 'leases-expired')).toEqual([expect.stringMatching(/^12 leases expired/)]);
      expect(JSON.stringify(events(member))).not.toContain('secret');
    }
  });

  it('records a snapshot transfer on the sender and the receiver', async () => {
    const leader = await start(3, { snapshotCount: 10, snapshotCatchUpEntries: 0 });
    const behind = follower().node.id;
    cluster.crash(behind);
    // The leader keeps the log for a recently active follower, so wait until it counts as inactive.
    await cluster.clock.advance(3_000);
    for (let count = 0; count < 40; count += 1) await cluster.run(leader.kv.put(put(`k${count}`, 'v')));
    const back = await cluster.start(behind);
    await cluster.quiet();
    expect(eventTexts(leader, 'snapshot-sent')).toEqual([
      expect.stringMatching(`^m${behind} was far behind and received a snapshot at index \\d+$`),
    ]);
    expect(eventTexts(back, 'snapshot-installed')).toHaveLength(1);
  });

  it('keeps only the newest events, with consecutive numbers', async () => {
    const ring = new ClusterEvents({ now: () => 0, wallTime: () => 7 });
    for (let count = 0; count < EVENTS_MAX + 5; count += 1) ring.add('warning', `${count}`);
    expect(ring.after(0)).toHaveLength(EVENTS_MAX);
    expect(ring.after(0)[0]).toMatchObject({ number: 6, wallTimeMs: 7, kind: 'warning', text: '5', names: '' });
    expect(ring.after(EVENTS_MAX + 3).map(({ number }) => number)).toEqual([EVENTS_MAX + 4, EVENTS_MAX + 5]);
    expect(ring.after(0, 1).map(({ number }) => number)).toEqual([EVENTS_MAX + 5]);
  });

  it('corrects the timestamps of past events after the wall clock is adjusted', () => {
    const clock = { at: 0, ahead: 7_000, now: () => clock.at, wallTime: () => clock.at + clock.ahead };
    const ring = new ClusterEvents(clock);
    ring.add('member-started', 'm');
    Object.assign(clock, { at: 20, ahead: 1_000 });
    expect(ring.after(0)[0]?.wallTimeMs).toBe(1_000);
  });
});

describe('the diagnostics of lease renewals', () => {
  it('name the client that last renewed each lease, only on the leader and for up to 1,000 leases', async () => {
    const leader = await start(3);
    const other = follower();
    for (const id of [1n, 2n]) await cluster.run(leader.leases.grant({ id, ttl: 60n }));
    await cluster.run(other.leases.keepAlive(2n, { address: '10.0.0.2:2\tapi' }));
    await cluster.clock.advance(1_000);
    const { isLeader, renewals } = leader.diagnosis.renewals([3n, 2n, 1n]);
    expect(isLeader).toBe(true);
    expect(renewals).toEqual([{ lease: 2n, caller: '10.0.0.2:2', client: 'api', ageMs: expect.closeTo(1_000, -2) }]);
    expect(other.diagnosis.renewals([2n])).toEqual({ isLeader: false, renewals: [] });
    const many = Array.from({ length: RENEWALS_MAX + 1 }, (_, place) => BigInt(place));
    expect(() => leader.diagnosis.renewals(many)).toThrow('INVALID_LEASE: 1001 leases, at most 1000');
  });
});

describe('the report of slow requests', () => {
  const PUT = '/etcdserverpb.KV/Put';
  const from = (port: number): { address(): string } => ({ address: () => `10.0.0.1:${port}` });
  const ended = ({ stats }: RunningMember, method: string, ms: number, bytes = 0, port = 1): void =>
    stats.calls.method(method, 'unary').end(0, ms, false, bytes, from(port));
  const reasons = async (member: RunningMember): Promise<readonly string[]> =>
    (await reportOf(member)).slowRequests.map(({ reason }) => reason);

  it('attributes a delay to an event loop stall, not to a disk sync that overlapped with the stall', async () => {
    const leader = await start(1);
    const { loopDelays, syncs } = leader.stats;
    loopDelays.start();
    await cluster.clock.advance(20_000);
    cluster.clock.skip(12_000);
    syncs.add(12_020);
    ended(leader, PUT, 12_030);
    await cluster.clock.advance(1);
    ended(leader, PUT, 12_031);
    loopDelays.stop();
    expect(await reasons(leader)).toEqual(Array(2).fill('waited because the process was busy'));
  });

  it('states the main cause of each delay', async () => {
    const leader = await start(3);
    await cluster.clock.advance(10_000);
    ended(leader, PUT, 99);
    ended(leader, PUT, 1_000);
    ended(leader, '/etcdserverpb.KV/Range', 900, 4 * 1024 * 1024);
    ended(leader, '/etcdserverpb.Maintenance/HashKV', 800);
    leader.stats.syncs.add(600);
    ended(leader, PUT, 700);
    await cluster.clock.advance(10_000);
    leader.stats.loopDelays.timings.add(500);
    ended(leader, PUT, 600);
    expect(await reasons(leader)).toEqual([
      'waited for a majority of the members',
      'built a large response',
      'read all data',
      "waited for this member's disk",
      'waited because the process was busy',
    ]);
    expect((await reportOf(leader)).slowRequests[0]).toMatchObject({ method: PUT, ms: 1_000, caller: '10.0.0.1:1' });
  });

  it('attributes a delay during an election to the missing leader', async () => {
    const leader = await start(3);
    const one = follower();
    cluster.crash(leader.node.id);
    await cluster.until(() => one.node.leader === 0n);
    await cluster.until(() => one.node.leader !== 0n);
    ended(one, PUT, 300);
    expect(await reasons(one)).toEqual(['waited for a leader']);
  });

  it('keeps the 20 slowest requests of the last hour', async () => {
    const alone = await start(1);
    for (let ms = 1_000; ms < 1_100; ms += 1) ended(alone, PUT, ms);
    const slowest = (await reportOf(alone)).slowRequests.map(({ ms }) => ms);
    expect(slowest).toEqual(Array.from({ length: 20 }, (_, place) => 1_099 - place));
    cluster.clock.skip(1_800_000);
    ended(alone, PUT, 500);
    expect((await reportOf(alone)).slowRequests.some(({ ms }) => ms === 500)).toBe(false);
    cluster.clock.skip(1_800_000);
    expect((await reportOf(alone)).slowRequests.map(({ ms }) => ms)).toEqual([500]);
  });

  it('shows client addresses only to the root user', async () => {
    const leader = await start(1);
    const { auth, diagnosis } = leader;
    for (const name of ['root', 'bob']) {
      await cluster.run(auth.changePassword({ kind: 'addUser', name, password: name }));
    }
    await cluster.run(auth.change({ kind: 'grantRole', user: 'root', role: 'root' }));
    await cluster.run(auth.enable());
    ended(leader, PUT, 1_000);
    leader.kv.countRequest(put('/secret/plans', ''));
    const seenBy = async (name: string): Promise<readonly unknown[]> => {
      const { token } = await cluster.run(auth.authenticate({ name, password: name, address: 'h:1' }));
      const caller = auth.callerOf({ token, certificateName: () => undefined, address: () => 'h:1' });
      const { slowRequests, folders } = await cluster.run(diagnosis.report(caller));
      return [
        folders[0]?.folder,
        slowRequests[0]?.caller,
        diagnosis.events(0, EVENTS_MAX, caller).find(({ names }) => names !== '')?.names,
      ];
    };
    expect(await seenBy('root')).toEqual(['/secret/', '10.0.0.1:1', '"root"']);
    expect(await seenBy('bob')).toEqual([undefined, '', undefined]);
  });
});
