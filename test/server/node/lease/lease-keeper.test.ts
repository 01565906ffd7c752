/** Tests LeaseKeeper alone, with a lease table and a log that the test controls. */
import { describe, expect, it } from 'vitest';
import { LeaseKeeper } from '../../../../server/node/lease/lease-keeper.ts';
import { LIMITS } from '../../../../server/node/limits.ts';
import type { LeaseBinding, LeaseTime } from '../../../../server/node/ports.ts';
import type { ReadWaiter } from '../../../../server/node/read/revision-waits.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { grant, put, revoke } from '../../state/commands.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { Outages } from '../../../../server/node/lease/outages.ts';

const TERM = 3;
const CHECKPOINT_MS = 10_000;

class KeeperFixture {
  readonly clock = new VirtualClock();
  readonly machine = StateMachine.create({ members: [] });
  readonly log: Command[] = [];
  reads: ReadWaiter[] = [];
  #applied = 0;
  isRefusing = false;
  keeper: LeaseKeeper | undefined;

  becomeLeader(): LeaseKeeper {
    this.keeper = new LeaseKeeper({
      outages: new Outages(),
      term: TERM,
      leases: this.machine.leases,
      clock: this.clock,
      propose: (command) => {
        if (this.isRefusing) return { ok: false, reason: 'tooManyUncommitted' };
        this.log.push(command);
        return { ok: true, id: { term: TERM, index: this.log.length } };
      },
      read: (waiter) => this.reads.push(waiter),
      requestTimeoutMs: 7000,
      checkpointMs: CHECKPOINT_MS,
      staleMs: 1000,
    });
    return this.keeper;
  }

  /** Applies the keeper's proposals and the given client commands. */
  apply(...commands: readonly Command[]): void {
    this.log.push(...commands);
    for (; this.#applied < this.log.length; this.#applied += 1) {
      const command = this.log[this.#applied];
      if (command === undefined) continue;
      const applied = this.machine.apply(command, TERM, this.#applied + 1);
      this.keeper?.applied(this.#applied + 1, command, applied);
    }
  }

  step(): void {
    this.keeper?.step(this.clock.now());
  }

  confirm(): void {
    for (const waiter of this.reads.splice(0)) waiter.ready();
  }

  request(id: bigint, renew = true, binding?: LeaseBinding): (LeaseTime | 'refused')[] {
    const responses: (LeaseTime | 'refused')[] = [];
    this.keeper?.submit({
      id,
      renew,
      binding,
      answered: (time) => responses.push(time),
      refused: () => responses.push('refused'),
    });
    return responses;
  }
}

const full = { ttlMs: 5000, leftMs: 5000 };
const gone = { ttlMs: 0, leftMs: 0 };

describe('lease tracking on a new leader', () => {
  it('loads 100,000 leases incrementally in less than a second of CPU time', () => {
    const fixture = new KeeperFixture();
    for (let id = 1n; id <= 100_000n; id += 1n) fixture.machine.apply(grant(id, 5000), TERM);
    const before = process.cpuUsage();
    const keeper = fixture.becomeLeader();
    let iterations = 0;
    for (; keeper.isTiming; iterations += 1) fixture.step();
    const cpuMs = process.cpuUsage(before).user / 1_000;
    expect(iterations).toBe(Math.floor(100_000 / LIMITS.leaseSlice) + 1);
    expect(cpuMs).toBeLessThan(1000);
    expect(keeper.timed(100_000n)?.deadline).toBe(5000);
  });

  it('measures every lease deadline from the election, even for leases loaded later', async () => {
    const fixture = new KeeperFixture();
    for (let id = 1n; id <= BigInt(LIMITS.leaseSlice) + 1n; id += 1n) fixture.machine.apply(grant(id, 5000), TERM);
    await fixture.clock.advance(100);
    const keeper = fixture.becomeLeader();
    fixture.step();
    await fixture.clock.advance(300);
    fixture.step();
    expect(keeper.timed(1n)?.deadline).toBe(5100);
    expect(keeper.timed(BigInt(LIMITS.leaseSlice) + 1n)?.deadline).toBe(5100);
  });
});

describe('a lease renewal at the leader', () => {
  it('completes only after a ReadIndex round that started after it arrived', () => {
    const fixture = new KeeperFixture();
    fixture.becomeLeader();
    fixture.apply(grant(1n, 5000));
    const first = fixture.request(1n);
    fixture.step();
    const second = fixture.request(1n);
    fixture.confirm();
    expect([first, second]).toEqual([[full], []]);
    fixture.step();
    fixture.confirm();
    expect(second).toEqual([full]);
    expect(fixture.log).toHaveLength(1);
  });

  it('is rejected if ReadIndex took so long that the leader may have changed', async () => {
    const fixture = new KeeperFixture();
    fixture.becomeLeader();
    fixture.apply(grant(1n, 5000));
    const [inTime, late] = [fixture.request(1n), [] as unknown[]];
    fixture.step();
    await fixture.clock.advance(1000);
    fixture.confirm();
    late.push(fixture.request(1n));
    fixture.step();
    await fixture.clock.advance(1001);
    fixture.confirm();
    expect([inTime, late]).toEqual([[full], [['refused']]]);
  });

  it('is rejected exactly once when leadership is lost', () => {
    const fixture = new KeeperFixture();
    const keeper = fixture.becomeLeader();
    fixture.apply(grant(1n, 5000));
    const responses = fixture.request(1n);
    fixture.step();
    keeper.close();
    fixture.confirm();
    expect(responses).toEqual(['refused']);
  });
});

describe('lease expiry at the leader', () => {
  it('is proposed once, and a concurrent renewal waits for the result', async () => {
    const fixture = new KeeperFixture();
    fixture.becomeLeader();
    fixture.apply(grant(1n, 5000));
    await fixture.clock.advance(4999);
    fixture.step();
    expect(fixture.log).toHaveLength(1);
    await fixture.clock.advance(1);
    fixture.step();
    fixture.step();
    const leases = [{ id: 1n, grantedIndex: 1, silentMs: 5000 }];
    expect(fixture.log.slice(1)).toEqual([{ kind: 'leaseExpire', term: TERM, leases }]);
    const renewal = fixture.request(1n);
    const ttlQuery = fixture.request(1n, false);
    fixture.step();
    fixture.confirm();
    expect([renewal, ttlQuery]).toEqual([[], [{ ttlMs: 5000, leftMs: 0 }]]);
    fixture.apply();
    expect(renewal).toEqual([gone]);
  });

  it('is retried if Raft rejects the proposal', async () => {
    const fixture = new KeeperFixture();
    const keeper = fixture.becomeLeader();
    fixture.apply(grant(1n, 5000));
    await fixture.clock.advance(6000);
    fixture.isRefusing = true;
    fixture.step();
    expect(keeper.hasWork(fixture.clock.now())).toBe(true);
    fixture.isRefusing = false;
    fixture.step();
    expect(fixture.log).toHaveLength(2);
  });

  it(`is proposed in batches of at most ${LIMITS.leasesPerExpiry} leases, one batch at a time`, async () => {
    const fixture = new KeeperFixture();
    const keeper = fixture.becomeLeader();
    const count = 2 * LIMITS.leasesPerExpiry + 1;
    for (let id = 1; id <= count; id += 1) fixture.apply(grant(BigInt(id), 5000));
    await fixture.clock.advance(5000);
    for (let round = 0; round < 3; round += 1) {
      fixture.step();
      fixture.step();
      expect(fixture.log).toHaveLength(count + round + 1);
      fixture.apply();
    }
    const sizes = fixture.log.slice(count).map((command) => command.kind === 'leaseExpire' && command.leases.length);
    expect(sizes).toEqual([LIMITS.leasesPerExpiry, LIMITS.leasesPerExpiry, 1]);
    expect(keeper.hasWork(fixture.clock.now())).toBe(false);
  });

  it('is proposed again for leases whose keys did not fit into one log entry', async () => {
    const fixture = new KeeperFixture();
    fixture.becomeLeader();
    for (const id of [1n, 2n, 3n]) fixture.apply(grant(id, 5000 + Number(id)));
    for (let key = 0; key < 4500; key += 1) fixture.apply(put(`k${key}`, '', { lease: BigInt((key % 3) + 1) }));
    const leases = [1n, 2n, 3n].map((id) => ({ id, grantedIndex: Number(id) }));
    const before = fixture.log.length;
    await fixture.clock.advance(5003);
    for (let round = 0; round < 3; round += 1) {
      fixture.step();
      fixture.apply();
    }
    expect(fixture.log.slice(before)).toMatchObject([
      { kind: 'leaseExpire', term: TERM, leases: leases.slice(0) },
      { kind: 'leaseExpire', term: TERM, leases: leases.slice(1) },
      { kind: 'leaseExpire', term: TERM, leases: leases.slice(2) },
    ]);
    expect(fixture.machine.leases.size).toBe(0);
  });

  it('does not affect a new lease that reuses the ID while the expiry proposal is in flight', async () => {
    const fixture = new KeeperFixture();
    const keeper = fixture.becomeLeader();
    fixture.apply(grant(1n, 5000));
    await fixture.clock.advance(5000);
    // Both commands are in the log, but not applied yet.
    fixture.log.push(revoke(1n), grant(1n, 9000));
    fixture.step();
    expect(fixture.log.at(-1)?.kind).toBe('leaseExpire');
    fixture.apply();
    expect(fixture.machine.leases.get(1n)?.ttlMs).toBe(9000);
    expect(keeper.timed(1n)?.deadline).toBe(14_000);
    await fixture.clock.advance(8999);
    fixture.step();
    expect(fixture.log).toHaveLength(4);
    await fixture.clock.advance(1);
    fixture.step();
    fixture.apply();
    expect(fixture.machine.leases.size).toBe(0);
    expect(fixture.log).toHaveLength(5);
  });

  it('returns TTL 0 to a pending renewal if the lease is revoked before its expiry is applied', async () => {
    const fixture = new KeeperFixture();
    fixture.becomeLeader();
    fixture.apply(grant(1n, 5000));
    await fixture.clock.advance(5000);
    fixture.step();
    const renewal = fixture.request(1n);
    fixture.step();
    fixture.confirm();
    // The revoke precedes the expiry in the log.
    const expire = fixture.log.pop();
    fixture.apply(revoke(1n));
    expect(renewal).toEqual([gone]);
    expect(expire?.kind).toBe('leaseExpire');
  });
});

describe('a lease checkpoint (the remaining TTL, saved in the Raft log)', () => {
  it('is proposed only for long leases without a recent renewal', async () => {
    const fixture = new KeeperFixture();
    fixture.becomeLeader();
    fixture.apply(grant(1n, 100_000), grant(2n, 9000), grant(3n, 100_000));
    await fixture.clock.advance(8000);
    const renewal = fixture.request(3n);
    fixture.step();
    fixture.confirm();
    expect(renewal).toEqual([{ ttlMs: 100_000, leftMs: 100_000 }]);
    await fixture.clock.advance(2000);
    fixture.step();
    const checkpoints = fixture.log.filter(({ kind }) => kind === 'leaseCheckpoint');
    const leases = [{ id: 1n, grantedIndex: 1, remainingMs: 90_000 }];
    expect(checkpoints).toEqual([{ kind: 'leaseCheckpoint', term: TERM, leases }]);
  });

  it('is retried if Raft rejects the proposal', async () => {
    const fixture = new KeeperFixture();
    const keeper = fixture.becomeLeader();
    fixture.apply(grant(1n, 100_000), grant(2n, 100_000));
    await fixture.clock.advance(10_000);
    fixture.isRefusing = true;
    fixture.step();
    expect(fixture.log).toHaveLength(2);
    expect(keeper.hasWork(fixture.clock.now())).toBe(true);
    fixture.apply(revoke(2n), grant(2n, 100_000));
    fixture.isRefusing = false;
    await fixture.clock.advance(100);
    fixture.step();
    const leases = [{ id: 1n, grantedIndex: 1, remainingMs: 89_900 }];
    expect(fixture.log.at(-1)).toEqual({ kind: 'leaseCheckpoint', term: TERM, leases });
    fixture.apply();
    expect(keeper.hasWork(fixture.clock.now())).toBe(false);
  });

  it.each(['applied', 'in flight'])(
    'is cleared before a renewal completes, so that a new leader cannot restore the old TTL (checkpoint %s)',
    async (state) => {
      const fixture = new KeeperFixture();
      const keeper = fixture.becomeLeader();
      fixture.apply(grant(1n, 100_000));
      await fixture.clock.advance(10_000);
      fixture.step();
      if (state === 'applied') fixture.apply();
      const renewals = [fixture.request(1n), fixture.request(1n)];
      fixture.step();
      fixture.confirm();
      fixture.step();
      expect(renewals).toEqual([[], []]);
      expect(fixture.log.at(-1)).toEqual({
        kind: 'leaseCheckpoint',
        term: TERM,
        leases: [{ id: 1n, grantedIndex: 1, remainingMs: 0 }],
      });
      await fixture.clock.advance(50);
      fixture.apply();
      expect(renewals).toEqual([[{ ttlMs: 100_000, leftMs: 100_000 }], [{ ttlMs: 100_000, leftMs: 100_000 }]]);
      expect(keeper.timed(1n)?.deadline).toBe(110_050);
      expect(fixture.machine.leases.get(1n)?.remainingMs).toBe(0);
    },
  );
});

describe('a lease request queued on a busy leader', () => {
  async function waiting(renew: boolean, requestedAt: number) {
    const fixture = new KeeperFixture();
    fixture.becomeLeader();
    fixture.apply(grant(1n, 5000));
    await fixture.clock.advance(requestedAt);
    const responses = fixture.request(1n, renew);
    await fixture.clock.advance(5100 - requestedAt);
    fixture.step();
    return { fixture, responses, ends: () => fixture.log.filter(({ kind }) => kind === 'leaseExpire').length };
  }

  it('keeps the lease alive if it is a renewal that arrived before the deadline', async () => {
    const { fixture, responses, ends } = await waiting(true, 4500);
    expect(ends()).toBe(0);
    fixture.confirm();
    expect(responses).toEqual([full]);
  });

  it('does not raise the reported TTL if it is a renewal that no quorum has confirmed yet', async () => {
    const fixture = new KeeperFixture();
    fixture.becomeLeader();
    fixture.apply(grant(1n, 5000));
    await fixture.clock.advance(4500);
    const responses = fixture.request(1n, false);
    fixture.step();
    fixture.request(1n);
    fixture.confirm();
    expect(responses).toEqual([{ ttlMs: 5000, leftMs: 500 }]);
  });

  it('keeps the lease alive for at most one more TTL if it is a renewal that no quorum confirms', async () => {
    const { fixture, ends } = await waiting(true, 4500);
    await fixture.clock.advance(4399);
    fixture.step();
    expect(ends()).toBe(0);
    await fixture.clock.advance(1);
    fixture.step();
    expect(ends()).toBe(1);
  });

  it.each([
    ['arrived after the deadline', true, 5050],
    ['only queries the TTL', false, 4500],
  ])('does not prevent the lease from expiring if the request %s', async (_, renew, requestedAt) => {
    expect((await waiting(renew, requestedAt)).ends()).toBe(1);
  });
});

describe('a lease with the option to expire on client disconnect', () => {
  const binding = (sequence: bigint, epoch = `${TERM}.1/`): LeaseBinding => ({ graceMs: 500, sequence, epoch });

  /** Runs the leader with a quorum for `ms`, and returns whether the lease still exists. */
  async function survives(fixture: KeeperFixture, ms: number): Promise<boolean> {
    for (let left = ms; left > 0; left -= 10) {
      fixture.step();
      fixture.confirm();
      fixture.apply();
      await fixture.clock.advance(10);
    }
    return fixture.machine.leases.get(1n) !== undefined;
  }

  function bound(): KeeperFixture {
    const fixture = new KeeperFixture();
    fixture.becomeLeader();
    fixture.apply(grant(1n, 60_000));
    const responses = fixture.request(1n, true, binding(2n));
    fixture.step();
    fixture.confirm();
    expect(responses).toMatchObject([{ epoch: `${TERM}.1/` }]);
    return fixture;
  }

  it('expires on time even if a renewal that was sent before the disconnect arrives after it', async () => {
    const fixture = bound();
    fixture.request(1n, false, binding(3n));
    expect(await survives(fixture, 500)).toBe(true);
    fixture.request(1n, true, binding(3n));
    fixture.request(1n, false, binding(3n));
    expect(await survives(fixture, 40)).toBe(false);
    expect(fixture.keeper?.hasWork(fixture.clock.now())).toBe(false);
  });

  it.each([
    ['a newer renewal', binding(3n, '')],
    ['a renewal without a binding', undefined],
  ])('stays alive if %s follows the disconnect, even if the disconnect is reported twice', async (_, newer) => {
    const fixture = bound();
    fixture.request(1n, false, binding(2n));
    await survives(fixture, 400);
    fixture.request(1n, true, newer);
    await survives(fixture, 10);
    fixture.request(1n, true, binding(2n));
    fixture.request(1n, false, binding(2n));
    expect(await survives(fixture, 1_000)).toBe(true);
  });

  it.each([
    { notices: 'one stream twice', sequences: [3n, 3n], streams: [1, 1], isKept: true },
    { notices: 'both streams for different renewals', sequences: [3n, 4n], streams: [1, 2], isKept: true },
    { notices: 'both streams', sequences: [3n, 3n], streams: [2, 1], isKept: false },
  ])('bound to a pair of streams, is kept ($isKept) after notices of $notices', async (row) => {
    const fixture = bound();
    for (const [at, sequence] of row.sequences.entries())
      fixture.request(1n, false, binding(sequence, `${TERM}.1/${row.streams[at]}`));
    expect(await survives(fixture, 1_000)).toBe(row.isKept);
  });

  it('ignores a renewal and a disconnect report addressed to an earlier leader', async () => {
    const fixture = bound();
    for (const renew of [true, false]) fixture.request(1n, renew, binding(5n, `${TERM - 1}.1/`));
    expect(await survives(fixture, 1_000)).toBe(true);
  });

  it('does not use up its grace period for reconnecting while the leader has no quorum', async () => {
    const fixture = bound();
    fixture.request(1n, false, binding(2n));
    fixture.step();
    await fixture.clock.advance(CHECKPOINT_MS);
    expect(await survives(fixture, 400)).toBe(true);
    expect(fixture.machine.leases.get(1n)?.remainingMs).toBe(50_000);
    expect(await survives(fixture, 140)).toBe(false);
  });
});
