/**
 * Compares the state machine's grants with grant-model.ts over random commands: all modes, multiple names, priorities,
 * retries, handovers, steals, forced releases, every way a lease ends, lock-delays, expiring locks, and restarts from
 * stored records. QUORATE_SEED repeats a run, and QUORATE_RUNS sets the number of runs.
 */
import { deepStrictEqual, ok } from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { type Random, seededRandom } from '../../../../server/lib/random.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import type { GrantEntry, AcquireRequest } from '../../../../server/state/model/grant-entry.ts';
import { GrantTable } from '../../../../server/state/grant/grant-table.ts';
import type { Applied, StateWrite } from '../../../../server/state/model/result.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { decodeGrant, encodeGrant } from '../../../../server/storage/codec/grant-codec.ts';
import { clusterTime, expire, grant, revoke } from '../commands.ts';
import { GrantModel, type ModelRequest, plain } from '../../../verification/checkers/grant-model.ts';
import { firstSeed, runs } from '../../../harness/seed.ts';

const RUNS = runs({ always: 100, nightly: 1_000 });
const FIRST_SEED = firstSeed();
const STEPS = 150;
const TERM = 3;
const LEASES = 5;
/** The first letter gives the kind: `m` is a mutex, `r` a read-write lock, and `s` a semaphore with three permits. */
const NAMES = ['m0', 'm1', 'm2', 'r0', 's0'] as const;
const PERMITS = 3;

/** Situations that must all occur in each execution of the test, or the random commands cover too little. */
const REQUIRED_COVERAGE = [
  'GRANT_OWNED',
  'expired',
  'extended',
  'forced',
  'forced by an old token',
  'granted at once',
  'handed over',
  'lease expired',
  'lease revoked',
  'no hand-over',
  'not elected',
  'not owned',
  'nothing to release',
  'proclaimed',
  'released',
  'released by owner',
  'retry',
  'stolen',
  'taken',
  'time',
  'waits',
];

class Run {
  readonly machine = StateMachine.create({ members: [] });
  readonly model = new GrantModel();
  readonly counts = new Map<string, number>();
  readonly #random: Random;
  readonly #records = new Map<number, GrantEntry>();
  #clock: Extract<StateWrite, { kind: 'grantClock' }>['clock'] | undefined;
  #attempts = 0;
  #lastToken = 0;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    for (let id = 1; id <= LEASES; id += 1) this.machine.apply(grant(BigInt(id), 60_000));
  }

  step(): void {
    const roll = this.#random.below(125);
    if (roll < 45) this.#acquire();
    else if (roll < 52) this.#retry();
    else if (roll < 75) this.#release();
    else if (roll < 80) this.#force();
    else if (roll < 85) this.#proclaim();
    else if (roll < 93) this.#endLease();
    else if (roll < 103) this.#changeOwned();
    else this.#pass();
    this.#compare();
  }

  #acquire(): void {
    const drawn = this.#randomRequest();
    const steals = drawn.mode === 'exclusive' && drawn.names.length === 1 && this.#random.below(5) === 0;
    const mayWait = steals || this.#random.below(4) > 0;
    const request: ModelRequest = steals ? { ...drawn, priority: 0, steals } : this.#mayExpire(drawn, mayWait);
    if (steals) this.#count('stolen');
    const { outcome } = this.#apply({ kind: 'grantAcquire', ...request, mayWait });
    if (!outcome.ok) {
      this.#count(outcome.code);
      deepStrictEqual(outcome.code, this.#mustBeRefused(request));
      return;
    }
    deepStrictEqual(this.#mustBeRefused(request), undefined);
    const expected = this.model.acquire(request, mayWait);
    this.#count(expected === 'taken' ? 'taken' : expected.token > 0 ? 'granted at once' : 'waits');
    const { place, token, slots } = expected === 'taken' ? { place: 0, token: 0, slots: [] } : expected;
    const change = this.machine.grants.clock.changes;
    deepStrictEqual(outcome.result, { kind: 'grantAcquire', place, token, slots, change });
  }

  #mayExpire(request: AcquireRequest, mayWait: boolean): AcquireRequest {
    const random = this.#random;
    if (request.mode === 'shared' || random.below(2) === 0) return request;
    const lease = mayWait ? request.lease : 0n;
    return { ...request, lease, owner: `o${random.below(5)}`, tokens: 1, durationMs: 1 + random.below(3000) };
  }

  /** Extends or releases a lock by the owner ID of any holder or waiter. */
  #changeOwned(): void {
    const random = this.#random;
    const entries = this.model.entries.filter(({ request }) => request.owner !== '');
    const entry = this.#pick(random.below(2) === 0 ? entries : entries.filter(({ token }) => token > 0));
    if (entry === undefined) return;
    const lock = { name: this.#pick(entry.request.names) ?? '', owner: entry.request.owner };
    if (random.below(3) === 0) {
      const released = this.model.releaseOwned(lock);
      this.#count(released ? 'released by owner' : 'not owned');
      const { outcome } = this.#apply({ kind: 'grantReleaseOwned', ...lock });
      deepStrictEqual(outcome, { ok: true, result: { kind: 'grantRelease', released } });
      return;
    }
    const guard = random.below(3) === 0 && { token: Math.max(1, entry.token - random.below(2)) };
    const extension = { ...lock, durationMs: 1 + random.below(3000), ...guard };
    const token = this.model.extend(extension)?.token ?? 0;
    this.#count(token > 0 ? 'extended' : 'not owned');
    const { outcome } = this.#apply({ kind: 'grantExtend', ...extension });
    deepStrictEqual(outcome.ok && 'token' in outcome.result && outcome.result.token, token);
  }

  /** Repeats an acquire request, which must return the existing entry and change nothing. */
  #retry(): void {
    const entry = this.#pick(this.model.entries.filter(({ barsUntilMs }) => barsUntilMs === 0));
    if (entry === undefined) return;
    this.#count('retry');
    const applied = this.#apply({ kind: 'grantAcquire', ...entry.request, mayWait: entry.request.lease !== 0n });
    const { place, token, slots } = entry;
    const change = this.machine.grants.clock.changes;
    deepStrictEqual(applied.outcome, { ok: true, result: { kind: 'grantAcquire', place, token, slots, change } });
    deepStrictEqual([applied.grantNames, applied.writes], [undefined, []]);
  }

  #release(): void {
    const { entries } = this.model;
    const attempt = this.#random.below(10) === 0 ? 'nobody' : (this.#pick(entries)?.request.attempt ?? 'nobody');
    const to = this.#random.below(4) === 0 ? (this.#pick(entries)?.request.attempt ?? '') : '';
    const from = this.model.living(attempt);
    const next = this.model.living(to);
    const mayFollow =
      to === '' || from === undefined || (from.token > 0 && next?.token === 0 && sameNames(from.request, next.request));
    const { outcome } = this.#apply({ kind: 'grantRelease', attempt, to });
    if (!mayFollow) {
      this.#count('no hand-over');
      ok(!outcome.ok && outcome.code === 'GRANT_NOT_FOUND');
      return;
    }
    const released = this.model.release(attempt, to);
    this.#count(released ? (to === '' ? 'released' : 'handed over') : 'nothing to release');
    deepStrictEqual(outcome, { ok: true, result: { kind: 'grantRelease', released } });
  }

  #force(): void {
    const held = this.model.entries.filter(({ token, barsUntilMs }) => token > 0 && barsUntilMs === 0);
    const entry = this.#pick(held);
    if (entry === undefined) return;
    const [name = ''] = entry.request.names;
    const isStale = this.#random.below(4) === 0;
    const token = entry.token + (isStale ? 1000 : this.#random.below(entry.request.tokens));
    const { outcome } = this.#apply({ kind: 'grantForce', name, token });
    this.#count(isStale ? 'forced by an old token' : 'forced');
    deepStrictEqual(outcome.ok, !isStale);
    if (!isStale) this.model.force(token);
  }

  #proclaim(): void {
    const entry = this.#pick(this.model.entries.filter(({ barsUntilMs }) => barsUntilMs === 0));
    if (entry === undefined) return;
    const value = `v${this.#random.below(1000)}`;
    const { attempt } = entry.request;
    const { outcome } = this.#apply({ kind: 'grantProclaim', attempt, token: entry.token, value });
    this.#count(outcome.ok ? 'proclaimed' : 'not elected');
    deepStrictEqual(outcome.ok, entry.token > 0);
    if (outcome.ok) entry.value = value;
  }

  #endLease(): void {
    const id = BigInt(1 + this.#random.below(LEASES));
    const isLoss = this.#random.below(2) === 0;
    this.#count(isLoss ? 'lease expired' : 'lease revoked');
    this.#apply(isLoss ? expire(TERM, id) : revoke(id));
    this.model.endLeases([id], isLoss);
    this.#apply(grant(id, 60_000));
  }

  #pass(): void {
    const ms = this.machine.sessions.timeMs + 1 + this.#random.below(3000);
    this.#count('time');
    this.#apply(clusterTime(TERM, ms));
    const expiring = this.model.entries.filter(({ expiry }) => expiry !== undefined);
    this.model.advance(ms);
    if (expiring.some(({ expiry }) => expiry === undefined)) this.#count('expired');
  }

  #apply(command: Command): Applied {
    const applied = this.machine.apply(command, TERM);
    for (const write of applied.writes) {
      if (write.kind === 'putGrant')
        this.#records.set(write.entry.place, decodeGrant(Buffer.from(encodeGrant(write.entry))));
      else if (write.kind === 'deleteGrant') this.#records.delete(write.place);
      else if (write.kind === 'grantClock') this.#clock = write.clock;
    }
    return applied;
  }

  #compare(): void {
    const table = this.machine.grants;
    const restored = this.#restored();
    for (const one of [table, restored]) {
      for (const name of NAMES) {
        const queue = one.queue(name);
        const entries = [...(queue?.granted ?? []), ...(queue?.waiting ?? [])];
        const expected = this.model.of(name);
        deepStrictEqual(byPlace(entries.map(plain)), byPlace(expected.map(plain)), name);
      }
      deepStrictEqual([one.clock.lastPlace, one.clock.lastToken], [this.model.lastPlace, this.model.lastToken]);
      deepStrictEqual(one.size, this.model.entries.length);
      const expiring = this.model.entries.filter(({ request }) => request.durationMs);
      deepStrictEqual(one.expiringOwners.total.count, expiring.flatMap(({ request }) => request.names).length);
      deepStrictEqual(
        one.hasExpiringHolders,
        expiring.some(({ token, barsUntilMs }) => token > 0 && barsUntilMs === 0),
      );
    }
    this.#checkInvariants();
  }

  /** Checks the guarantees of every lock directly, without the model. */
  #checkInvariants(): void {
    const { grants, leases } = this.machine;
    ok(grants.clock.lastToken >= this.#lastToken, 'tokens rise');
    this.#lastToken = grants.clock.lastToken;
    for (const name of NAMES) {
      const granted = [...(grants.queue(name)?.granted ?? [])];
      const held = granted.filter(({ barsUntilMs }) => barsUntilMs === 0);
      for (const { lease, token, tokens, durationMs } of held) {
        if (durationMs === undefined) ok(leases.get(lease) !== undefined, 'no grant on a dead lease');
        else deepStrictEqual(lease, 0n);
        ok(grants.isCurrent(name, token) && grants.isCurrent(name, token + tokens - 1));
        const other = held.some((one) => one.token === token + tokens);
        deepStrictEqual(grants.isCurrent(name, token + tokens), other, 'no token but its own');
      }
      if (granted.some(({ mode }) => mode === 'exclusive')) deepStrictEqual(granted.length, 1);
      const slots = granted.flatMap((entry) => entry.slots);
      deepStrictEqual(new Set(slots).size, slots.length, 'no slot twice');
      if (name.startsWith('s')) ok(slots.length <= PERMITS && slots.every((slot) => slot < PERMITS));
    }
  }

  #restored(): GrantTable {
    const table = new GrantTable();
    if (this.#clock !== undefined) table.restore({ kind: 'grantClock', clock: this.#clock });
    for (const entry of this.#records.values()) table.restore({ kind: 'putGrant', entry });
    return table;
  }

  #randomRequest(): AcquireRequest {
    this.#attempts += 1;
    const random = this.#random;
    const first = this.#pick(NAMES) ?? 'm0';
    const isShared = first.startsWith('s') || (first.startsWith('r') && random.below(3) > 0);
    const names =
      isShared || random.below(4) > 0 ? [first] : NAMES.filter((name) => name[0] !== 's' && random.below(2) > 0);
    return {
      attempt: `a${this.#attempts}`,
      names: names.length === 0 ? [first] : names,
      owner: random.below(3) === 0 ? `o${random.below(3)}` : '',
      lease: BigInt(1 + random.below(LEASES)),
      mode: isShared ? 'shared' : 'exclusive',
      weight: first.startsWith('s') ? 1 + random.below(PERMITS) : 1,
      capacity: first.startsWith('s') ? PERMITS : 0,
      priority: random.below(3) === 0 ? random.below(3) - 1 : 0,
      lockDelayMs: random.below(4) === 0 ? random.below(3000) : 0,
      tokens: isShared ? 1 : 1 + random.below(3),
      metadata: '',
      value: 'v',
    };
  }

  #mustBeRefused({ names, owner, mode, steals }: ModelRequest): string | undefined {
    if (steals === true) return undefined;
    const own = this.model.entries.filter(
      ({ request, barsUntilMs }) =>
        request.owner === owner && barsUntilMs === 0 && request.names.some((name) => names.includes(name)),
    );
    const isInItsWay = owner !== '' && own.some(({ request }) => mode === 'exclusive' || request.mode === 'exclusive');
    return isInItsWay ? 'GRANT_OWNED' : undefined;
  }

  #pick<T>(all: readonly T[]): T | undefined {
    return all.length === 0 ? undefined : all[this.#random.below(all.length)];
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }
}

function sameNames(a: AcquireRequest, b: AcquireRequest): boolean {
  return a.names.join() === b.names.join();
}

function byPlace(entries: readonly object[]): readonly object[] {
  const placeOf = (entry: object): number => ('place' in entry ? Number(entry.place) : 0);
  return entries.toSorted((a, b) => placeOf(a) - placeOf(b));
}

describe('locks in the state machine', () => {
  it(`match the reference model, also when restored from disk (${RUNS} runs from seed ${FIRST_SEED})`, {
    timeout: 0,
  }, () => {
    const counts = new Map<string, number>();
    for (let seed = FIRST_SEED; seed < FIRST_SEED + RUNS; seed += 1) {
      const run = new Run(seed);
      try {
        for (let step = 0; step < STEPS; step += 1) run.step();
      } catch (error) {
        throw new Error(`QUORATE_SEED=${seed} QUORATE_RUNS=1 repeats this`, { cause: error });
      }
      for (const [what, count] of run.counts) counts.set(what, (counts.get(what) ?? 0) + count);
    }
    const rare = [...counts].filter(([, count]) => count < RUNS / 20).map(([what]) => what);
    expect(rare).toEqual([]);
    expect([...counts.keys()].sort()).toEqual(REQUIRED_COVERAGE);
  });
});
