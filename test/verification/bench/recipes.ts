/**
 * Benchmarks the primitives against plain puts, and `kv.add` against a compare-and-swap loop on etcd. One SDK client in
 * this process has 64 callers, and the loads take turns in every round.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, connect, type KeyValue } from 'quorate';
import { type Spread, spreadOf } from '../../integration/e2e/figures.ts';
import type { Schedule } from './compare.ts';
import type { Contender } from './contender.ts';
import { aligned } from './report.ts';

export const CALLERS = 64;
/** As long as the values of a counter, so that the loads write equally much. */
export const VALUE = '100000';
const LIMITER = { limit: 10_000, window: 1_000 };
const LIMITER_SECONDS = 5;

export async function runRecipes(quorate: Contender, etcd: Contender, schedule: Schedule): Promise<string> {
  const ours = await connect(quorate.target.endpoint, { timeout: 60_000 });
  const theirs = await connect(etcd.target.endpoint, { timeout: 60_000 });
  const loads = {
    put: loadOf((caller) => ours.kv.put(`plain/${caller}`, VALUE)),
    ttl: loadOf((caller) => ours.kv.put(`expiring/${caller}`, VALUE, { ttl: 60_000 })),
    add: loadOf(() => ours.kv.add('sum', 1)),
    swap: loadOf(() => addBySwapping(theirs)),
  };
  const table = await measureInTurns(loads, schedule, 6 * schedule.seconds);
  for (const [client, { calls }] of [
    [ours, loads.add],
    [theirs, loads.swap],
  ] as const) {
    const sum = (await client.kv.get('sum'))?.text();
    if (sum !== String(calls)) throw new Error(`the sum of ${calls} additions is ${sum}`);
  }
  const limiter = await limiterLine(ours);
  await Promise.all([quorate.assertSameLeader(), etcd.assertSameLeader(), ours.close(), theirs.close()]);
  return [
    table,
    ratioLine('add on one key / put', loads.add, loads.put, 0.5),
    ratioLine('add on one key / compare-and-swap on etcd', loads.add, loads.swap, 10),
    ratioLine('put with ttl / put', loads.ttl, loads.put, 0.6),
    limiter,
  ].join('\n');
}

export interface RecipeLoad {
  readonly call: (caller: number) => Promise<unknown>;
  /** Calls per second in each round. */
  readonly rates: number[];
  calls: number;
}

export function loadOf(call: RecipeLoad['call']): RecipeLoad {
  return { call, rates: [], calls: 0 };
}

/** Warms up the loads, records their rates in each round, and returns a table of the medians. */
export async function measureInTurns(
  loads: Readonly<Record<string, RecipeLoad>>,
  { rounds, seconds }: Schedule,
  warmUpSeconds: number,
): Promise<string> {
  for (const load of Object.values(loads)) await measure(load, warmUpSeconds);
  for (let round = 0; round < rounds; round += 1) {
    const order = round % 2 === 0 ? Object.values(loads) : Object.values(loads).toReversed();
    for (const load of order) load.rates.push(await measure(load, seconds));
  }
  const rates = Object.entries(loads).map(([name, load]) => [name, spreadOf(load.rates).median.toFixed(0)]);
  return aligned([['load', 'per second'], ...rates]);
}

async function measure(load: RecipeLoad, seconds: number): Promise<number> {
  const [startedAt, callsBefore] = [performance.now(), load.calls];
  const repeat = async (_: unknown, caller: number): Promise<void> => {
    while (performance.now() < startedAt + seconds * 1_000) {
      await load.call(caller);
      load.calls += 1;
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, repeat));
  return (load.calls - callsBefore) / ((performance.now() - startedAt) / 1_000);
}

/** Retries at once with the value that the failed attempt returned, as independent processes would. */
async function addBySwapping({ kv }: Client): Promise<void> {
  let current: KeyValue | null = await kv.get('sum');
  for (;;) {
    const expected = current === null ? 'absent' : { modRevision: current.modRevision };
    const result = await kv.compareAndSwap('sum', expected, String(Number(current?.text() ?? 0) + 1));
    if (result.ok) return;
    ({ current } = result);
  }
}

export function ratioOf(ours: RecipeLoad, base: RecipeLoad): Spread {
  return spreadOf(ours.rates.map((rate, round) => rate / (base.rates[round] ?? NaN)));
}

export function spreadText({ median, min, max }: Spread): string {
  return `${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`;
}

export function verdictLine(isReached: boolean, target: string, spread: Spread): string {
  return `${isReached ? 'reached' : 'MISSED '}  ${target}: ${spreadText(spread)}`;
}

export function ratioLine(name: string, ours: RecipeLoad, base: RecipeLoad, least: number): string {
  const ratio = ratioOf(ours, base);
  return verdictLine(ratio.median >= least, `${name}: at least ${least}`, ratio);
}

/** Sends requests at the rate of the limit, and counts all requests to the cluster, each of which is at most one entry. */
async function limiterLine(client: Client): Promise<string> {
  const limiter = client.rateLimiter('bench', LIMITER);
  const [startedAt, sentBefore] = [performance.now(), client.stats().sent];
  const decisions = [];
  while (decisions.length < LIMITER.limit * LIMITER_SECONDS) {
    const due = Math.min(LIMITER_SECONDS, (performance.now() - startedAt) / 1_000) * LIMITER.limit;
    while (decisions.length < due) decisions.push(limiter.take());
    await delay(1);
  }
  const granted = (await Promise.all(decisions)).filter(({ ok }) => ok).length;
  const perEntry = decisions.length / (client.stats().sent - sentBefore);
  return `${perEntry >= 20 ? 'reached' : 'MISSED '}  limiter requests per log entry: at least 20: ${perEntry.toFixed(0)} (${granted} of ${decisions.length} granted)`;
}
