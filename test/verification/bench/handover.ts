/** Measures whether a client's unrelated waiters delay the handover of a lock to that client. */
import { once } from 'node:events';
import type { Client, Grant } from 'quorate';
import { percentile, spreadOf } from '../../integration/e2e/figures.ts';
import { importSdk } from './clients.ts';
import type { Schedule } from './compare.ts';
import type { Contender } from './contender.ts';
import { invalidResult } from './lineup.ts';
import { verdict } from './report.ts';

const WAITERS = 5_000;
const RATIO_MAX = 2;
const WARM_UP_SECONDS = 3;
/** Unmeasured handovers before each round, while the members finish the burst that added or removed the waiters. */
const SETTLE_SECONDS = 1;
const PATIENT = { timeout: 120_000 };

/** Alternates between rounds with and without the waiters, and compares their median handover times. */
export async function handoverReport(contender: Contender, { seconds, rounds }: Schedule): Promise<string> {
  const { name, target } = contender;
  const { connect } = await importSdk(target);
  const open = (): Promise<Client> => connect(target.endpoint, PATIENT);
  const clients = await Promise.all([open(), open(), open()]);
  const [holder, waiter, blocker] = clients;
  const measure = async (): Promise<number> => {
    await handoverMs(holder, waiter, SETTLE_SECONDS);
    return handoverMs(holder, waiter, seconds);
  };
  const alone: number[] = [];
  const beside: number[] = [];
  try {
    await handoverMs(holder, waiter, WARM_UP_SECONDS);
    for (let round = 0; round < rounds; round += 1) {
      if (round % 2 === 0) alone.push(await measure());
      beside.push(await withWaiters(blocker, waiter, measure));
      if (round % 2 === 1) alone.push(await measure());
    }
    await contender.assertSameLeader();
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
  const { median, min, max } = spreadOf(beside.map((ms, round) => ms / (alone[round] ?? NaN)));
  const what = `a handover beside ${WAITERS.toLocaleString('en-US')} unrelated waiters of the same client / alone`;
  const times = [beside, alone].map((all) => `${spreadOf(all).median.toFixed(2)} ms`).join(' / ');
  const ratio = `${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`;
  return verdict(median <= RATIO_MAX, `${name}, ${what}: at most ${RATIO_MAX}: ${ratio}, ${times}`);
}

/** Returns the median time from the holder's `release` call until the queued waiter has the lock. */
async function handoverMs(holder: Client, waiter: Client, seconds: number): Promise<number> {
  const times: number[] = [];
  for (const endAt = performance.now() + seconds * 1_000; performance.now() < endAt;) {
    const held = await holder.mutex('handover').acquire(PATIENT);
    const granted = waiter.mutex('handover').acquire(PATIENT);
    await untilWanted(held);
    const startedAt = performance.now();
    const released = held.release();
    const next = await granted;
    times.push(performance.now() - startedAt);
    await Promise.all([released, next.release()]);
  }
  return percentile(times, 0.5);
}

/** Runs `measure` while `waiter` is queued for WAITERS locks that `blocker` holds. */
async function withWaiters(blocker: Client, waiter: Client, measure: () => Promise<number>): Promise<number> {
  const names = Array.from({ length: WAITERS }, (_, index) => `unrelated-${index}`);
  const held = await Promise.all(names.map((name) => blocker.mutex(name).acquire(PATIENT)));
  const granted = Promise.all(names.map((name) => waiter.mutex(name).acquire(PATIENT)));
  await Promise.all(held.map(untilWanted));
  const result = await measure();
  if (held.some(({ state }) => state === 'lost')) throw invalidResult('handover', 'an unrelated lock was lost');
  await Promise.all(held.map((lock) => lock.release()));
  await Promise.all((await granted).map((lock) => lock.release()));
  return result;
}

async function untilWanted({ wantedSignal }: Grant): Promise<void> {
  if (!wantedSignal.aborted) await once(wantedSignal, 'abort');
}
