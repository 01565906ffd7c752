/**
 * Tests that cluster time follows the leader's clock, advances at most one period at a time, and stops without a
 * leader.
 */
import { describe, expect, it } from 'vitest';
import { ClusterTime } from '../../../../server/node/propose/cluster-time.ts';
import type { ProposeResult } from '../../../../server/raft/raft.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../../../../server/state/session/session-limits.ts';
import type { ClusterTimeCommand, Command } from '../../../../server/state/model/command.ts';
import { grant, sessionOpen } from '../../state/commands.ts';
import { acquire } from '../../state/grant-commands.ts';

class ClusterTimeFixture {
  readonly machine = StateMachine.create({ members: [] });
  readonly proposed: ClusterTimeCommand[] = [];
  readonly raft = { role: 'leader' as 'leader' | 'follower', term: 3, proposeOwn: () => this.#propose() };
  applied = { index: 5, term: 3 };
  takesProposals = true;
  /** Entries that this leader appended and has not applied. */
  readonly #log: Command[] = [];
  #encoded: Command | undefined;
  readonly time = new ClusterTime({
    raft: this.raft,
    state: () => ({ machine: this.machine, applied: this.applied }),
    encode: (command) => {
      this.#encoded = command;
      return new Uint8Array(0);
    },
  });

  constructor(sessions = 1) {
    for (let count = 0; count < sessions; count += 1) this.machine.apply(sessionOpen('', 30_000), 3);
  }

  /** Ticks every 100 ms, from `from` to `to`. */
  tick(from: number, to: number): void {
    for (let now = from; now <= to; now += 100) this.time.tick(now);
  }

  /** Applies all proposed commands. */
  apply(): void {
    for (const command of this.#log.splice(0)) {
      this.applied = { index: this.applied.index + 1, term: this.raft.term };
      this.machine.apply(command, this.raft.term);
    }
  }

  get timeMs(): number {
    return this.machine.sessions.timeMs;
  }

  #propose(): ProposeResult {
    const command = this.#encoded;
    if (!this.takesProposals || command?.kind !== 'clusterTime') return { ok: false, reason: 'tooManyUncommitted' };
    this.proposed.push(command);
    this.#log.push(command);
    return { ok: true, id: { term: this.raft.term, index: this.applied.index + this.#log.length } };
  }
}

const PERIOD = CLUSTER_TIME_PERIOD_MS;

describe('ClusterTime (the replicated clock)', () => {
  it('does not propose another clock update until the previous update is applied', () => {
    const fixture = new ClusterTimeFixture();
    fixture.tick(1_000, 1_000 + PERIOD - 100);
    expect(fixture.proposed).toEqual([]);
    fixture.tick(1_000 + PERIOD, 1_000 + 3 * PERIOD);
    expect(fixture.proposed).toEqual([{ kind: 'clusterTime', term: 3, ms: PERIOD }]);
    fixture.apply();
    fixture.tick(1_100 + 3 * PERIOD, 1_100 + 3 * PERIOD);
    fixture.apply();
    // Time that passed while the first command was in flight counts for at most one period.
    expect(fixture.timeMs).toBe(2 * PERIOD);
  });

  it('writes no clock updates to the Raft log until a client session needs the clock', () => {
    const fixture = new ClusterTimeFixture(0);
    fixture.tick(0, 5 * PERIOD);
    expect(fixture.proposed).toEqual([]);
    fixture.machine.apply(sessionOpen('', 30_000), 3);
    fixture.tick(5 * PERIOD, 6 * PERIOD - 100);
    expect(fixture.proposed).toEqual([]);
    fixture.tick(6 * PERIOD, 6 * PERIOD);
    expect(fixture.proposed).toEqual([{ kind: 'clusterTime', term: 3, ms: PERIOD }]);
  });

  it('is advanced only by a leader that has applied an entry of its own term', () => {
    const fixture = new ClusterTimeFixture();
    fixture.raft.role = 'follower';
    fixture.tick(0, 2 * PERIOD);
    fixture.raft.role = 'leader';
    fixture.applied = { index: 5, term: 2 };
    fixture.tick(2 * PERIOD, 4 * PERIOD);
    expect(fixture.proposed).toEqual([]);
    fixture.applied = { index: 6, term: 3 };
    fixture.tick(4 * PERIOD, 5 * PERIOD - 100);
    expect(fixture.proposed).toEqual([]);
    fixture.tick(5 * PERIOD, 5 * PERIOD);
    expect(fixture.proposed).toHaveLength(1);
  });

  it('does not count time that elapsed in an earlier term', () => {
    const fixture = new ClusterTimeFixture();
    fixture.tick(0, PERIOD - 100);
    fixture.raft.term = 5;
    fixture.applied = { index: 9, term: 5 };
    fixture.tick(PERIOD, 2 * PERIOD - 100);
    expect(fixture.proposed).toEqual([]);
    fixture.tick(2 * PERIOD, 2 * PERIOD);
    expect(fixture.proposed).toEqual([{ kind: 'clusterTime', term: 5, ms: PERIOD }]);
  });

  it('does not jump ahead to make up for the time during which Raft rejected its updates', () => {
    const fixture = new ClusterTimeFixture();
    fixture.takesProposals = false;
    fixture.tick(0, 3 * PERIOD);
    fixture.takesProposals = true;
    fixture.tick(3 * PERIOD + 100, 3 * PERIOD + 100);
    expect(fixture.proposed).toEqual([{ kind: 'clusterTime', term: 3, ms: PERIOD }]);
  });

  it('proposes a clock update early if expired sessions remain, so that they are removed sooner', () => {
    const fixture = new ClusterTimeFixture();
    const sessions = { ...fixture.machine.sessions, size: 2, timeMs: 70_000, hasOverdue: true };
    const proposed: Command[] = [];
    const time = new ClusterTime({
      raft: { role: 'leader', term: 3, proposeOwn: () => ({ ok: true, id: { term: 3, index: 6 } }) },
      state: () => ({
        machine: {
          sessions: Object.assign(sessions, { get: () => undefined, all: () => [].values() }),
          grants: fixture.machine.grants,
          auth: fixture.machine.auth,
          level: 0,
        },
        applied: { index: 5, term: 3 },
      }),
      encode: (command) => {
        proposed.push(command);
        return new Uint8Array(0);
      },
    });
    time.tick(1000);
    time.tick(1100);
    expect(proposed).toEqual([{ kind: 'clusterTime', term: 3, ms: 70_000 }]);
  });
});

describe('ClusterTime with an expiring lock', () => {
  const expiring = (name: string, durationMs: number) =>
    acquire(name, 0n, { names: [name], owner: name, durationMs, mayWait: false });

  it('advances every second', () => {
    const fixture = new ClusterTimeFixture(0);
    fixture.machine.apply(expiring('a', 60_000), 3);
    for (let now = 0; now <= 3_500; now += 10) {
      fixture.time.tick(now);
      fixture.apply();
    }
    expect(fixture.proposed.map(({ ms }) => ms)).toEqual([0, 10, 1_010, 2_010, 3_010]);
  });

  it('loses no fractions of a millisecond if it advances at every tick', () => {
    const fixture = new ClusterTimeFixture(0);
    for (let tick = 0; tick <= 1_000; tick += 1) {
      fixture.machine.apply(expiring(`n${tick}`, 100), 3);
      fixture.time.tick(tick * 10.75);
      fixture.apply();
    }
    expect(fixture.timeMs).toBe(10_750);
  });

  it('does not shorten a lock-delay by such a fraction', () => {
    const fixture = new ClusterTimeFixture(0);
    const { machine } = fixture;
    for (const command of [grant(1n), acquire('lost', 1n, { lockDelayMs: 100 }), expiring('a', 60_000)])
      machine.apply(command, 3);
    machine.apply({ kind: 'grantForce', name: 'n', token: 1 }, 3);
    const isBlocked = [0, 10.75, 110.5, 110.75].map((now) => {
      fixture.time.tick(now);
      fixture.apply();
      return machine.grants.queue('n') !== undefined;
    });
    expect(isBlocked).toEqual([true, true, true, false]);
  });
});
