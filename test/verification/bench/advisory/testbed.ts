/** The servers, the table of accounts and the result type of the `advisory` benchmark. */
import type { Pool } from 'pg';
import { spreadOf } from '../../../integration/e2e/figures.ts';
import type { Contender } from '../contender.ts';
import { invalidResult } from '../lineup.ts';
import type { Holders } from './holder.ts';
import type { Form } from './lockers.ts';

export const ACCOUNTS = 1_000;

export interface Testbed {
  /** One connection for the benchmark's own queries. */
  readonly database: Pool;
  readonly cluster: Contender;
  readonly holders: Holders;
}

export interface Row {
  readonly title: string;
  readonly cells: Partial<Record<Form, string>>;
}

/** Gives every account a balance of 0. The accounts are numbered from 0. */
export async function resetAccounts({ database }: Testbed): Promise<void> {
  await database.query(`
    TRUNCATE accounts;
    INSERT INTO accounts SELECT generate_series(0, ${ACCOUNTS - 1}), 0;
    ANALYZE accounts`);
}

/** Rejects unless the balances add up to the number of committed increments. */
export async function assertNoLostUpdate({ database }: Testbed, form: Form, increments: number): Promise<void> {
  const { rows } = await database.query<{ total: number }>('SELECT sum(balance)::int AS total FROM accounts');
  const total = rows[0]?.total;
  if (total !== increments) throw invalidResult(form, `${total} increments are stored, not ${increments}`);
}

export function formatCount(value: number): string {
  return Math.round(value).toLocaleString('en-US');
}

/** Formats the median, followed by the minimum and maximum in parentheses. */
export function formatSpread(values: readonly number[]): string {
  const { median, min, max } = spreadOf(values);
  return `${formatCount(median)} (${formatCount(min)}-${formatCount(max)})`;
}
