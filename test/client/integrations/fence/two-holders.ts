/**
 * Checks that fencing prevents lost updates. Two holders, which may be stale, increment an external register by read,
 * pause and write. Every acknowledged increment must be in the final value. The test issues the rising tokens itself,
 * and its `assertHeld` never throws, because a process can pause right after that check.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { isQuorateError } from '../../../../client/index.ts';
import type { FencingGrant } from '../../../../client/integrations/fence/index.ts';
import { seededRandom } from '../../../../server/lib/random.ts';

/** The number of random interleavings. The full run uses 500. */
const seeds = Number(process.env['QUORATE_FENCE_SEEDS'] ?? 30);
const holders = 2;

export interface Register {
  /** Stores the token in the fence, then reads the register. */
  claimAndRead(token: number): Promise<number>;
  /** Reads without storing a token, as a client would that fences only its writes. */
  readUnclaimed(): Promise<number>;
  /** Checks the token and writes atomically. */
  write(token: number, value: number): Promise<void>;
}

/** A register in a database that supports transactions. */
export interface TransactionalRegister extends Register {
  /** Claims, reads, awaits `think` and writes, all in one transaction. */
  increment(token: number, think: () => Promise<void>): Promise<void>;
}

export interface Tally {
  readonly acknowledged: number;
  readonly fenced: number;
  /** The number of acknowledged increments that are missing from the register. */
  readonly lost: number;
}

export const unheld = (token: number): FencingGrant => ({ token, assertHeld: () => undefined });

/**
 * Asserts that no interleaving loses an update, and that updates are lost when reads are not fenced. `open` returns a
 * new register with the value 0. A `slow` register runs a third of the interleavings.
 */
export function testNoLostUpdates(open: () => Promise<Register>, speed: 'fast' | 'slow' = 'fast'): void {
  const schedules = speed === 'fast' ? seeds : Math.ceil(seeds / 3);

  it(`loses no update if two lock holders store their token before reading, in ${schedules} interleavings`, async () => {
    let fenced = 0;
    for (let seed = 1; seed <= schedules; seed += 1) {
      const tally = await anySchedule(await open(), seed, true);
      expect(tally.lost, `lost updates, seed ${seed}`).toBe(0);
      fenced += tally.fenced;
    }
    // Otherwise the interleavings had too few stale holders to prove anything.
    expect(fenced).toBeGreaterThan(schedules);
  });

  it('loses updates if the holders read before they store their token (control)', async () => {
    let lost = 0;
    for (let seed = 1; seed <= schedules; seed += 1) lost += (await anySchedule(await open(), seed, false)).lost;
    console.info(`without the claim before the read: ${lost} updates lost over ${schedules} schedules`);
    expect(lost).toBeGreaterThan(schedules / 20);
  });
}

/** Asserts that no update is lost when holders really run concurrently and block each other until they commit. */
export function testNoLostUpdatesInTransactions(open: () => Promise<TransactionalRegister>): void {
  const rounds = Math.ceil(seeds / 10);

  it(`loses no update within transactions, over ${rounds} rounds`, async () => {
    for (let seed = 1; seed <= rounds; seed += 1) {
      const tally = await atOnce(await open(), seed, true);
      expect(tally.lost, `lost updates, seed ${seed}`).toBe(0);
      expect(tally.acknowledged).toBeGreaterThan(0);
    }
  });

  it('loses updates when the read comes before the transaction', async () => {
    // The interleaving depends on real time, so the rounds continue until one loses an update.
    let seed = 0;
    await expect.poll(async () => (await atOnce(await open(), ++seed, false)).lost).toBeGreaterThan(0);
  });
}

/** The remaining work of a holder under one token. `value` is set between its read and its write. */
interface Work {
  readonly token: number;
  left: number;
  value: number | undefined;
}

/**
 * Runs one random interleaving. Each step either issues a token or advances any unfinished increment, however old. A
 * write can thus arrive after any number of later grants, and in any order relative to other writes.
 */
async function anySchedule(register: Register, seed: number, claimsFirst: boolean): Promise<Tally> {
  const random = seededRandom(seed);
  const underWay: Work[] = [];
  let newest = 0;
  let acknowledged = 0;
  let fenced = 0;
  const step = async (work: Work): Promise<void> => {
    try {
      if (work.value === undefined) {
        work.value = await (claimsFirst ? register.claimAndRead(work.token) : register.readUnclaimed());
        return;
      }
      await register.write(work.token, work.value + 1);
      acknowledged += 1;
      work.value = undefined;
      work.left -= 1;
    } catch (error) {
      if (!isQuorateError(error, 'FENCED') || error.outcome !== 'notApplied') throw error;
      if (work.token === newest) throw new Error('the newest token was refused', { cause: error });
      fenced += 1;
      work.left = 0;
    }
  };
  for (let turn = 0; turn < 30 || underWay.length > 0; turn += 1) {
    const place = random.below(underWay.length + 1);
    const work = underWay[place];
    if (work === undefined) {
      if (turn < 30 && underWay.length < 2 * holders) {
        newest += 1 + random.below(3);
        underWay.push({ token: newest, left: 1 + random.below(3), value: undefined });
      }
      continue;
    }
    await step(work);
    if (work.left === 0) underWay.splice(place, 1);
  }
  return { acknowledged, fenced, lost: acknowledged - (await register.readUnclaimed()) };
}

async function atOnce(register: TransactionalRegister, seed: number, claimsFirst: boolean): Promise<Tally> {
  const random = seededRandom(seed);
  const pause = (): Promise<void> => delay(random.below(6));
  let newest = 0;
  let acknowledged = 0;
  let fenced = 0;
  const holder = async (): Promise<void> => {
    for (let turn = 0; turn < 8; turn += 1) {
      newest += 1;
      const token = newest;
      await pause();
      try {
        if (claimsFirst) await register.increment(token, pause);
        else {
          const value = await register.readUnclaimed();
          await pause();
          await register.write(token, value + 1);
        }
        acknowledged += 1;
      } catch (error) {
        if (!isQuorateError(error, 'FENCED') && !isConflict(error)) throw error;
        fenced += 1;
      }
    }
  };
  await Promise.all(Array.from({ length: holders }, holder));
  return { acknowledged, fenced, lost: acknowledged - (await register.readUnclaimed()) };
}

/** Returns whether the database rolled the transaction back because of a conflict, so that it had no effect. */
function isConflict(error: unknown): boolean {
  if (isQuorateError(error, 'ROLLED_BACK')) return true;
  if (!(error instanceof Error)) return false;
  const { code, sqlState } = error as { readonly code?: unknown; readonly sqlState?: unknown };
  return code === '40001' || code === '40P01' || sqlState === '40001';
}
