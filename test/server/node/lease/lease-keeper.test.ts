/** Tests LeaseKeeper alone, with a lease table and a log that the test controls. */
import { describe, expect, it } from 'vitest';
import { LeaseKeeper } from '../../../../server/node/lease/lease-keeper.js';
import { LIMITS } from '../../../../server/node/limits.js';
import type { LeaseBinding, LeaseTime } from '../../../../server/node/ports.js';
import type { ReadWaiter } from '../../../../server/node/read/revision-waits.js';
import type { Command } from '../../../../server/state/model/command.js';
import { StateMachine } from '../../../../server/state/state-machine.js';
import { grant, put, revoke } from '../../state/commands.js';
import { VirtualClock } from '../virtual-clock.js';

const TERM = 3;
const CHECKPOINT_MS = 10_000;

class Scene {
  readonly clock = new VirtualClock();
  readonly machine = StateMachine.create({ members: [] });
  readonly log: Command[] = [];
  reads: ReadWaiter[] = [];
  #applied = 0;
  isRefusing = false;
  keeper: LeaseKeeper | undefined;

  takeOffice(): LeaseKeeper {
    this.keeper = new LeaseKeeper({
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

  ask(id: bigint, renew = true, binding?: LeaseBinding): (LeaseTime | 'refused')[] {
    const answers: (LeaseTime | 'refused')[] = [];
    this.keeper?.submit({
      id,
      renew,
      binding,
      answered: (time) => answers.push(time),
      refused: () => answers.push('refused'),
    });
    return answers;
  }
}

const full = { ttlMs: 5000, leftMs: 5000 };
const gone = { ttlMs: 0, leftMs: 0 };

describe('LeaseKeeper on a new leader', () => {
  it('loads 100,000 leases incrementally in less than a second of CPU time', () => {
    const scene = new Scene();
    for (let id = 1n; id <= 100_000n; id += 1n) scene.machine.apply(grant(id, 5000), TERM);
    const before = process.cpuUsage();
    const keeper = scene.takeOffice();
    let turns = 0;
    for (; keeper.isTiming; turns += 1) scene.step();
    const cpuMs = process.cpuUsage(before).user / 1_000;
    expect(turns).toBe(Math.floor(100_000 / LIMITS.leaseSlice) + 1);
    expect(cpuMs).toBeLessThan(1000);
    expect(keeper.timed(100_000n)?.deadline).toBe(5000);
  });

  it('measures every lease deadline from the election, even for leases loaded later', async () => {
    const scene = new Scene();
    for (let id = 1n; id <= BigInt(LIMITS.leaseSlice) + 1n; id += 1n) scene.machine.apply(grant(id, 5000), TERM);
    await scene.clock.advance(100);
    const keeper = scene.takeOffice();
    scene.step();
    await scene.clock.advance(300);
    scene.step();
    expect(keeper.timed(1n)?.deadline).toBe(5100);
    expect(keeper.timed(BigInt(LIMITS.leaseSlice) + 1n)?.deadline).toBe(5100);
  });
});

describe('a lease renewal at the leader', () => {
  it('completes only after a ReadIndex round that started after it arrived', () => {
    const scene = new Scene();
    scene.takeOffice();
    scene.apply(grant(1n, 5000));
    const first = scene.ask(1n);
    scene.step();
    const second = scene.ask(1n);
    scene.confirm();
    expect([first, second]).toEqual([[full], []]);
    scene.step();
    scene.confirm();
    expect(second).toEqual([full]);
    expect(scene.log).toHaveLength(1);
  });

  it('is rejected if ReadIndex took so long that the leader may have changed', async () => {
    const scene = new Scene();
    scene.takeOffice();
    scene.apply(grant(1n, 5000));
    const [inTime, late] = [scene.ask(1n), [] as unknown[]];
    scene.step();
    await scene.clock.advance(1000);
    scene.confirm();
    late.push(scene.ask(1n));
    scene.step();
    await scene.clock.advance(1001);
    scene.confirm();
    expect([inTime, late]).toEqual([[full], [['refused']]]);
  });

  it('is rejected exactly once when leadership is lost', () => {
    const scene = new Scene();
    const keeper = scene.takeOffice();
    scene.apply(grant(1n, 5000));
    const answers = scene.ask(1n);
    scene.step();
    keeper.close();
    scene.confirm();
    expect(answers).toEqual(['refused']);
  });
});

describe('lease expiry at the leader', () => {
  it('is proposed once, and a concurrent renewal waits for the result', async () => {
    const scene = new Scene();
    scene.takeOffice();
    scene.apply(grant(1n, 5000));
    await scene.clock.advance(4999);
    scene.step();
    expect(scene.log).toHaveLength(1);
    await scene.clock.advance(1);
    scene.step();
    scene.step();
    expect(scene.log.slice(1)).toEqual([{ kind: 'leaseExpire', term: TERM, leases: [{ id: 1n, grantedIndex: 1 }] }]);
    const renewal = scene.ask(1n);
    const question = scene.ask(1n, false);
    scene.step();
    scene.confirm();
    expect([renewal, question]).toEqual([[], [{ ttlMs: 5000, leftMs: 0 }]]);
    scene.apply();
    expect(renewal).toEqual([gone]);
  });

  it('is retried if Raft rejects the proposal', async () => {
    const scene = new Scene();
    const keeper = scene.takeOffice();
    scene.apply(grant(1n, 5000));
    await scene.clock.advance(6000);
    scene.isRefusing = true;
    scene.step();
    expect(keeper.hasWork(scene.clock.now())).toBe(true);
    scene.isRefusing = false;
    scene.step();
    expect(scene.log).toHaveLength(2);
  });

  it(`is proposed in batches of at most ${LIMITS.leasesPerExpiry} leases, one batch at a time`, async () => {
    const scene = new Scene();
    const keeper = scene.takeOffice();
    const count = 2 * LIMITS.leasesPerExpiry + 1;
    for (let id = 1; id <= count; id += 1) scene.apply(grant(BigInt(id), 5000));
    await scene.clock.advance(5000);
    for (let round = 0; round < 3; round += 1) {
      scene.step();
      scene.step();
      expect(scene.log).toHaveLength(count + round + 1);
      scene.apply();
    }
    const sizes = scene.log.slice(count).map((command) => command.kind === 'leaseExpire' && command.leases.length);
    expect(sizes).toEqual([LIMITS.leasesPerExpiry, LIMITS.leasesPerExpiry, 1]);
    expect(keeper.hasWork(scene.clock.now())).toBe(false);
  });

  it('is proposed again for leases whose keys did not fit into one log entry', async () => {
    const scene = new Scene();
    scene.takeOffice();
    for (const id of [1n, 2n, 3n]) scene.apply(grant(id, 5000 + Number(id)));
    for (let key = 0; key < 4500; key += 1) scene.apply(put(`k${key}`, '', { lease: BigInt((key % 3) + 1) }));
    const leases = [1n, 2n, 3n].map((id) => ({ id, grantedIndex: Number(id) }));
    const before = scene.log.length;
    await scene.clock.advance(5003);
    for (let round = 0; round < 3; round += 1) {
      scene.step();
      scene.apply();
    }
    expect(scene.log.slice(before)).toEqual([
      { kind: 'leaseExpire', term: TERM, leases: leases.slice(0) },
      { kind: 'leaseExpire', term: TERM, leases: leases.slice(1) },
      { kind: 'leaseExpire', term: TERM, leases: leases.slice(2) },
    ]);
    expect(scene.machine.leases.size).toBe(0);
  });

  it('spares a new lease that reuses the ID while the proposal is in flight', async () => {
    const scene = new Scene();
    const keeper = scene.takeOffice();
    scene.apply(grant(1n, 5000));
    await scene.clock.advance(5000);
    // Both commands are in the log, but not applied yet.
    scene.log.push(revoke(1n), grant(1n, 9000));
    scene.step();
    expect(scene.log.at(-1)?.kind).toBe('leaseExpire');
    scene.apply();
    expect(scene.machine.leases.get(1n)?.ttlMs).toBe(9000);
    expect(keeper.timed(1n)?.deadline).toBe(14_000);
    await scene.clock.advance(8999);
    scene.step();
    expect(scene.log).toHaveLength(4);
    await scene.clock.advance(1);
    scene.step();
    scene.apply();
    expect(scene.machine.leases.size).toBe(0);
    expect(scene.log).toHaveLength(5);
  });

  it('reports TTL 0 to a waiting renewal if a revoke is applied first', async () => {
    const scene = new Scene();
    scene.takeOffice();
    scene.apply(grant(1n, 5000));
    await scene.clock.advance(5000);
    scene.step();
    const renewal = scene.ask(1n);
    scene.step();
    scene.confirm();
    // The revoke precedes the expiry in the log.
    const expire = scene.log.pop();
    scene.apply(revoke(1n));
    expect(renewal).toEqual([gone]);
    expect(expire?.kind).toBe('leaseExpire');
  });
});

describe('a lease checkpoint', () => {
  it('is proposed only for long leases without a recent renewal', async () => {
    const scene = new Scene();
    scene.takeOffice();
    scene.apply(grant(1n, 100_000), grant(2n, 9000), grant(3n, 100_000));
    await scene.clock.advance(8000);
    const renewal = scene.ask(3n);
    scene.step();
    scene.confirm();
    expect(renewal).toEqual([{ ttlMs: 100_000, leftMs: 100_000 }]);
    await scene.clock.advance(2000);
    scene.step();
    const notes = scene.log.filter(({ kind }) => kind === 'leaseCheckpoint');
    const leases = [{ id: 1n, grantedIndex: 1, remainingMs: 90_000 }];
    expect(notes).toEqual([{ kind: 'leaseCheckpoint', term: TERM, leases }]);
  });

  it('is retried if Raft rejects the proposal', async () => {
    const scene = new Scene();
    const keeper = scene.takeOffice();
    scene.apply(grant(1n, 100_000), grant(2n, 100_000));
    await scene.clock.advance(10_000);
    scene.isRefusing = true;
    scene.step();
    expect(scene.log).toHaveLength(2);
    expect(keeper.hasWork(scene.clock.now())).toBe(true);
    scene.apply(revoke(2n), grant(2n, 100_000));
    scene.isRefusing = false;
    await scene.clock.advance(100);
    scene.step();
    const leases = [{ id: 1n, grantedIndex: 1, remainingMs: 89_900 }];
    expect(scene.log.at(-1)).toEqual({ kind: 'leaseCheckpoint', term: TERM, leases });
    scene.apply();
    expect(keeper.hasWork(scene.clock.now())).toBe(false);
  });

  it.each(['applied', 'in flight'])(
    'that is %s is cleared through the log before a renewal completes',
    async (state) => {
      const scene = new Scene();
      const keeper = scene.takeOffice();
      scene.apply(grant(1n, 100_000));
      await scene.clock.advance(10_000);
      scene.step();
      if (state === 'applied') scene.apply();
      const renewals = [scene.ask(1n), scene.ask(1n)];
      scene.step();
      scene.confirm();
      scene.step();
      expect(renewals).toEqual([[], []]);
      expect(scene.log.at(-1)).toEqual({
        kind: 'leaseCheckpoint',
        term: TERM,
        leases: [{ id: 1n, grantedIndex: 1, remainingMs: 0 }],
      });
      await scene.clock.advance(50);
      scene.apply();
      expect(renewals).toEqual([[{ ttlMs: 100_000, leftMs: 100_000 }], [{ ttlMs: 100_000, leftMs: 100_000 }]]);
      expect(keeper.timed(1n)?.deadline).toBe(110_050);
      expect(scene.machine.leases.get(1n)?.remainingMs).toBe(0);
    },
  );
});

describe('a lease request queued on a busy leader', () => {
  async function waiting(renew: boolean, askedAt: number) {
    const scene = new Scene();
    scene.takeOffice();
    scene.apply(grant(1n, 5000));
    await scene.clock.advance(askedAt);
    const answers = scene.ask(1n, renew);
    await scene.clock.advance(5100 - askedAt);
    scene.step();
    return { scene, answers, ends: () => scene.log.filter(({ kind }) => kind === 'leaseExpire').length };
  }

  it('keeps the lease alive if it is a renewal that arrived before the deadline', async () => {
    const { scene, answers, ends } = await waiting(true, 4500);
    expect(ends()).toBe(0);
    scene.confirm();
    expect(answers).toEqual([full]);
  });

  it('does not raise the reported time to live before it is confirmed', async () => {
    const scene = new Scene();
    scene.takeOffice();
    scene.apply(grant(1n, 5000));
    await scene.clock.advance(4500);
    const answers = scene.ask(1n, false);
    scene.step();
    scene.ask(1n);
    scene.confirm();
    expect(answers).toEqual([{ ttlMs: 5000, leftMs: 500 }]);
  });

  it('postpones expiry by at most one TTL from its arrival', async () => {
    const { scene, ends } = await waiting(true, 4500);
    await scene.clock.advance(4399);
    scene.step();
    expect(ends()).toBe(0);
    await scene.clock.advance(1);
    scene.step();
    expect(ends()).toBe(1);
  });

  it.each([
    ['arrived after the deadline', true, 5050],
    ['only queries the TTL', false, 4500],
  ])('does not prevent expiry if it %s', async (_, renew, askedAt) => {
    expect((await waiting(renew, askedAt)).ends()).toBe(1);
  });
});

describe('a lease that is bound to a connection', () => {
  const binding = (sequence: bigint, epoch = `${TERM}.1`): LeaseBinding => ({ graceMs: 500, sequence, epoch });

  /** Runs the leader with a quorum for `ms`, and returns whether the lease still exists. */
  async function survives(scene: Scene, ms: number): Promise<boolean> {
    for (let left = ms; left > 0; left -= 10) {
      scene.step();
      scene.confirm();
      scene.apply();
      await scene.clock.advance(10);
    }
    return scene.machine.leases.get(1n) !== undefined;
  }

  function bound(): Scene {
    const scene = new Scene();
    scene.takeOffice();
    scene.apply(grant(1n, 60_000));
    const answers = scene.ask(1n, true, binding(2n));
    scene.step();
    scene.confirm();
    expect(answers).toMatchObject([{ epoch: `${TERM}.1` }]);
    return scene;
  }

  it('expires one grace period after the first disconnect report, even if a renewal is reordered', async () => {
    const scene = bound();
    scene.ask(1n, false, binding(3n));
    expect(await survives(scene, 500)).toBe(true);
    scene.ask(1n, true, binding(3n));
    scene.ask(1n, false, binding(3n));
    expect(await survives(scene, 40)).toBe(false);
    expect(scene.keeper?.hasWork(scene.clock.now())).toBe(false);
  });

  it.each([
    ['a newer renewal', binding(3n, '')],
    ['a renewal through an older member', undefined],
  ])('survives after %s, even if the old renewal and disconnect report are duplicated', async (_, newer) => {
    const scene = bound();
    scene.ask(1n, false, binding(2n));
    await survives(scene, 400);
    scene.ask(1n, true, newer);
    await survives(scene, 10);
    scene.ask(1n, true, binding(2n));
    scene.ask(1n, false, binding(2n));
    expect(await survives(scene, 1_000)).toBe(true);
  });

  it('ignores a renewal and a disconnect report addressed to an earlier leader', async () => {
    const scene = bound();
    for (const renew of [true, false]) scene.ask(1n, renew, binding(5n, `${TERM - 1}.1`));
    expect(await survives(scene, 1_000)).toBe(true);
  });

  it('does not use up its grace period without a quorum, and is checkpointed with its normal TTL', async () => {
    const scene = bound();
    scene.ask(1n, false, binding(2n));
    scene.step();
    await scene.clock.advance(CHECKPOINT_MS);
    expect(await survives(scene, 400)).toBe(true);
    expect(scene.machine.leases.get(1n)?.remainingMs).toBe(50_000);
    expect(await survives(scene, 140)).toBe(false);
  });
});
