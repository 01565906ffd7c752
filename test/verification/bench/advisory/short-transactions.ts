/** Measures the rate of short transactions that each take a lock. */
import type { Schedule } from '../compare.ts';
import type { Holder } from './holder.ts';
import { ACCOUNTS, assertNoLostUpdate, formatCount, formatSpread, resetAccounts } from './testbed.ts';
import type { Row, Testbed } from './testbed.ts';

interface Load {
  readonly title: string;
  readonly processes: number;
  readonly callersPerProcess: number;
  readonly accounts: number;
}

interface System {
  readonly form: 'advisory' | 'quorate';
  readonly holders: readonly Holder[];
}

const CONCURRENT: Load = {
  title: `16 callers, ${formatCount(ACCOUNTS)} locks`,
  processes: 2,
  callersPerProcess: 8,
  accounts: ACCOUNTS,
};
const LOADS: readonly Load[] = [
  { title: '1 caller', processes: 1, callersPerProcess: 1, accounts: ACCOUNTS },
  CONCURRENT,
  { ...CONCURRENT, title: '16 callers, 1 lock', accounts: 1 },
];

export async function measureShortTransactions(
  testbed: Testbed,
  { seconds, rounds }: Schedule,
  warmUpSeconds: number,
): Promise<readonly Row[]> {
  const systems: System[] = [];
  for (const form of ['advisory', 'quorate'] as const) {
    const holders = await Promise.all(Array.from({ length: CONCURRENT.processes }, () => testbed.holders.start(form)));
    systems.push({ form, holders });
  }
  for (const system of systems) {
    for (let second = 0; second < warmUpSeconds; second += 1) await rateOf(testbed, system, CONCURRENT, 1);
  }

  const rows: Row[] = [];
  for (const load of LOADS) {
    const rates = { advisory: [] as number[], quorate: [] as number[] };
    for (let round = 0; round < rounds; round += 1) {
      for (const system of round % 2 === 0 ? systems : systems.toReversed()) {
        rates[system.form].push(await rateOf(testbed, system, load, seconds));
      }
    }
    const cells = { advisory: formatSpread(rates.advisory), quorate: formatSpread(rates.quorate) };
    rows.push({ title: `Transactions per second: ${load.title}`, cells });
  }
  testbed.holders.killAll();
  return rows;
}

/** Runs one round, and returns its transactions per second. */
async function rateOf(testbed: Testbed, { form, holders }: System, load: Load, seconds: number): Promise<number> {
  await resetAccounts(testbed);
  const request = { kind: 'increment', callers: load.callersPerProcess, accounts: load.accounts, seconds } as const;
  const startedAt = performance.now();
  const counts = await Promise.all(holders.slice(0, load.processes).map((holder) => holder.call<number>(request)));
  const elapsedSeconds = (performance.now() - startedAt) / 1_000;
  const total = counts.reduce((sum, count) => sum + count, 0);
  await assertNoLostUpdate(testbed, form, total);
  return total / elapsedSeconds;
}
