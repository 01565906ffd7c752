/** Events, log lines and former holders of locks that end without a release, on a virtual clock. */
import { describe, expect, it } from 'vitest';
import type { LogFields } from '../../../../server/lib/logger.ts';
import { ClusterEvents, EVENTS_MAX, LOCK_EVENTS_MAX } from '../../../../server/member/diagnosis/cluster-events.ts';
import { LostLocks, NAMED_PER_GROUP_MAX } from '../../../../server/member/diagnosis/lost-locks.ts';
import { lossCause } from '../../../../server/member/diagnosis/loss-cause.ts';
import { GrantStats } from '../../../../server/metrics/grant-stats.ts';
import { levelOf } from '../../../../server/state/command-level.ts';
import { NOBODY } from '../../../../server/state/model/caller.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import { type GrantEntry, newEntry } from '../../../../server/state/model/grant-entry.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { NodeCluster, type RunningMember } from '../../node/node-cluster.ts';
import { acquire, release } from '../../state/grant-commands.ts';

describe('the events of a cluster', () => {
  async function start(size: number) {
    const cluster = new NodeCluster(size, {});
    await cluster.startAll();
    const leader = await cluster.untilLeader();
    const hold = async (id: bigint, name: string, ttl = 600n): Promise<number> => {
      await cluster.run(leader.leases.grant({ id, ttl }));
      const request = acquire(`a${id}`, id, { names: [name], metadata: `client-${id}`, lockDelayMs: 1_000 });
      return (await cluster.run(leader.grants.acquire(request))).token;
    };
    const force = async (id: bigint, name: string): Promise<unknown> =>
      cluster.run(leader.grants.force({ kind: 'grantForce', name, token: await hold(id, name) }));
    return { cluster, leader, hold, force };
  }
  const eventsOf = ({ diagnosis }: RunningMember, kinds = /^grant/) =>
    diagnosis.events(0, Infinity, NOBODY).filter(({ kind }) => kinds.test(kind));

  it('name each holder that loses a lock, but no waiter and no release, with the same index on every member', async () => {
    const { cluster, leader, hold, force } = await start(3);
    await hold(1n, 'released');
    await cluster.run(leader.grants.release(release('a1')));
    await force(2n, 'forced');
    await hold(3n, 'revoked');
    await hold(4n, 'revoked', 5n);
    await hold(5n, 'expired', 5n);
    await cluster.clock.advance(10_000);
    await cluster.run(leader.leases.revoke(3n));
    await cluster.quiet();
    for (const member of cluster.running) {
      expect(eventsOf(member).map(({ kind, lock, client }) => [kind, lock, client])).toEqual([
        ['grant-forced', 'forced', 'client-2'],
        ['grant-expired', 'expired', 'client-5'],
        ['grant-revoked', 'revoked', 'client-3'],
      ]);
    }
    const [first, ...others] = cluster.running.map((member) => eventsOf(member).map(({ logIndex }) => logIndex));
    expect(new Set(first).size).toBe(3);
    expect(others).toEqual([first, first]);
  });

  it('report a steal once, as a forced release with its own text', async () => {
    const { cluster, leader, hold } = await start(1);
    await hold(1n, 'n');
    for (const _ of ['first', 'retry']) await cluster.run(leader.grants.acquire(acquire('b', 1n, { steals: true })));
    expect(eventsOf(leader)).toMatchObject([
      { kind: 'grant-forced', client: 'client-1', text: 'a client stole a lock from its holder' },
    ]);
  });

  it('omit the entries that a member replays after a crash', async () => {
    const { cluster, leader, force } = await start(1);
    await force(1n, 'before');
    cluster.crash(leader.node.id);
    const back = await cluster.start(leader.node.id);
    expect(back.loaded.applied.index).toBeLessThan(eventsOf(leader)[0]?.logIndex ?? 0);
    await cluster.untilLeader();
    await cluster.quiet();
    expect(eventsOf(back)).toEqual([]);
  });

  it.each(['restart', 'partition'])('omit the entries that a member catches up on after a %s', async (outage) => {
    const { cluster, leader, force } = await start(3);
    await cluster.quiet();
    const id = cluster.followers()[0]?.node.id ?? 0n;
    if (outage === 'restart') cluster.crash(id);
    else cluster.isolate(id);
    await force(1n, 'missed');
    await cluster.clock.advance(10_000);
    cluster.heal();
    await cluster.startAll();
    await cluster.clock.advance(5_000);
    await force(2n, 'observed');
    await cluster.quiet();
    const locksOf = (member: RunningMember) => eventsOf(member).map(({ lock }) => lock);
    expect(cluster.running.filter(({ node }) => node.id === id).map(locksOf)).toEqual([['observed']]);
    expect(locksOf(leader)).toEqual(['missed', 'observed']);
  });

  it('omit a membership change that a member catches up on', async () => {
    const { cluster, leader } = await start(3);
    await cluster.quiet();
    const id = cluster.followers()[0]?.node.id ?? 0n;
    await cluster.run(leader.kv.admin.changeMember({ change: 'addLearner', id: 9n, peerUrls: ['http://m9:1'] }));
    await cluster.clock.advance(5_000);
    cluster.crash(id);
    await cluster.run(leader.kv.admin.changeMember({ change: 'remove', id: 9n, peerUrls: [] }));
    await cluster.clock.advance(10_000);
    const back = await cluster.start(id);
    await cluster.until(() => back.node.machine.removedMembers.has(9n));
    await cluster.clock.advance(1_000);
    expect([leader, back].map((member) => eventsOf(member, /member-changed/).length)).toEqual([2, 0]);
  });
});

describe('LostLocks', () => {
  function create() {
    const clock = { at: 0, now: () => clock.at, wallTime: () => clock.at };
    const events = new ClusterEvents(clock);
    const lines: [string, LogFields | undefined][] = [];
    const lost = new LostLocks({ events, clock, logger: { warn: (message, fields) => lines.push([message, fields]) } });
    const holder = (name: string): GrantEntry => ({
      ...newEntry(acquire('a', 1n, { names: [name], metadata: 'worker' }), 1, 0),
      token: 7,
    });
    const expire = (names: readonly string[]): void =>
      lost.add(names.map(holder), 'expired', { logIndex: 1, user: '' });
    return { clock, events, lines, lost, holder, expire };
  }
  const letters = (number: number): string => `${number}`.replace(/\d/g, (digit) => 'abcdefghij'.charAt(+digit));
  const many = (count: number, nameOf: (place: number) => string): string[] =>
    Array.from({ length: count }, (_, place) => nameOf(place));

  it('logs the lock, the client and the user, and cuts long names', () => {
    const { events, lines, lost, holder } = create();
    lost.add([holder('mutex/a'), holder('x'.repeat(1_000))], 'forced', { logIndex: 1, user: 'ann' });
    expect(lines[0]).toEqual([
      'lock lost',
      { lock: 'mutex/a', client: 'worker', token: 7, cause: 'forced', user: 'ann' },
    ]);
    expect(events.after(0)[0]?.names).toBe('"mutex/a", token 7, client "worker", lease 0000000000000001, by "ann"');
    expect(lines[1]?.[1]?.['lock']).toBe(`${'x'.repeat(200)}...`);
  });

  it('summarizes a storm with its count, at most once a minute', () => {
    const { clock, events, lines, lost, expire } = create();
    const summaries = () =>
      lines.filter(([message]) => message === 'more locks lost').map(([, fields]) => fields?.['count']);
    for (; clock.at <= 59_000; clock.at += 1_000) {
      expire(many(100, (place) => `mutex/order-${place}`));
      lost.check();
    }
    expect(lines).toHaveLength(NAMED_PER_GROUP_MAX + 1);
    clock.at = 65_000;
    lost.check();
    expect(summaries()).toEqual([600 - NAMED_PER_GROUP_MAX, 5_400]);
    expect(events.after(0).at(-1)).toMatchObject({ kind: 'grants-lost', text: expect.stringMatching(/^5400 more/) });
  });

  it.each([
    ['numbers', (place: number) => `mutex/order-${place}`],
    ['hexadecimal IDs', (place: number) => `mutex/${letters(place)}0-4c1d`],
    ['words in a folder', (place: number) => `mutex/user/${letters(place)}/profile`],
  ])('keeps a rare lock and an election through hours of a storm of names with %s', (_, nameOf) => {
    const { clock, events, lost, expire } = create();
    events.add('leader-lost', 'a is no longer the leader');
    expire([...many(500, nameOf), 'mutex/db-migration']);
    for (let minute = 1; minute <= 120; minute += 1) {
      clock.at += 60_000;
      expire(many(40, (place) => nameOf(minute * 500 + place)));
      lost.check();
    }
    const kept = events.after(0);
    expect(kept.length).toBeLessThanOrEqual(LOCK_EVENTS_MAX + 1);
    expect(kept[0]?.kind).toBe('leader-lost');
    for (let count = 0; count < EVENTS_MAX; count += 1) events.add('warning', '');
    expect(events.after(0).map(({ lock }) => lock)).toContain('mutex/db-migration');
  });
});

it('the former holders of a lock keep a loss through routine releases and a storm of other losses', () => {
  const machine = StateMachine.create({ members: [] });
  const stats = new GrantStats({ now: () => 0, wallTime: () => 0 });
  const apply = (command: Command): void => {
    const applied = machine.apply(command);
    stats.applied({ kind: 'void' }, lossCause(command, applied, undefined), applied.writes, true);
  };
  const hold = (id: bigint, name: string): void => {
    apply({ kind: 'leaseGrant', id, ttlMs: 1_000 });
    apply(acquire(`a${id}`, id, { names: [name], metadata: `client-${id}` }));
  };
  hold(1n, 'mutex/db-migration');
  apply({ kind: 'leaseRevoke', id: 1n });
  for (let id = 2n; id < 5_000n; id += 2n) {
    hold(id, 'mutex/db-migration');
    apply(release(`a${id}`));
    hold(id + 1n, `mutex/order-${id}`);
    apply({ kind: 'leaseRevoke', id: id + 1n });
  }
  const holders = stats.formerHolders('mutex/db-migration');
  expect(holders).toHaveLength(1_001);
  expect(holders[0]).toMatchObject({ metadata: 'client-1', end: 'revoked' });
  expect([2, 4_998].map((id) => stats.formerHolders(`mutex/order-${id}`).length)).toEqual([0, 1]);
});

it.each([
  { kind: 'leaseRevoke', id: 1n },
  { kind: 'grantRelease', attempt: 'a1', to: '' },
] as const)('isLost in a $kind changes the former holder, but not the state that older members share', (end) => {
  const run = (last: Command) => {
    const machine = StateMachine.create({ members: [] });
    const stats = new GrantStats({ now: () => 0, wallTime: () => 0 });
    const setup = [1n, 2n].flatMap((id): Command[] => [
      { kind: 'leaseGrant', id, ttlMs: 1_000 },
      acquire(`a${id}`, id, { lockDelayMs: 1_000 }),
    ]);
    const effects = [...setup, last].map((command) => {
      const applied = machine.apply(command);
      stats.applied({ kind: 'void' }, lossCause(command, applied, undefined), applied.writes, true);
      return { ...applied, lostGrants: undefined, level: levelOf(command) };
    });
    return { effects, ends: stats.formerHolders('n').map((holder) => holder.end) };
  };
  expect(run({ ...end, isLost: true })).toEqual({ effects: run(end).effects, ends: ['expired'] });
});
