/** `outbox.ts LIBRARY ACTION` uses the outbox. Each `NAME-setup.ts` is the first half of a program in docs/guides/orms.md. */
import { postgresOutboxSql } from 'quorate/outbox';

/** Runs a statement, and sends the template's values as parameters. */
type Execute = (strings: TemplateStringsArray, ...values: (string | number | null)[]) => PromiseLike<unknown>;
type Transaction = (body: (execute: Execute, nested: Transaction) => Promise<unknown>) => Promise<unknown>;

const libraries: Record<string, () => Promise<{ migrate(): PromiseLike<unknown>; transaction: Transaction }>> = {
  async drizzle() {
    const { db } = await import('./drizzle-setup.ts');
    const { sql } = await import('drizzle-orm');
    const transactionOf =
      (outer: Pick<typeof db, 'transaction'>): Transaction =>
      (body) =>
        outer.transaction((tx) => body((...template) => tx.execute(sql(...template)), transactionOf(tx)));
    return { migrate: () => db.execute(postgresOutboxSql), transaction: transactionOf(db) };
  },
  async prisma() {
    const { db } = await import('./prisma-setup.ts');
    const transactionOf =
      (outer: Pick<typeof db, '$transaction'>): Transaction =>
      (body) =>
        outer.$transaction((tx) => body((...template) => tx.$executeRaw(...template), transactionOf(tx)));
    return { migrate: () => db.$executeRawUnsafe(postgresOutboxSql), transaction: transactionOf(db) };
  },
};

const [library = '', action = '', json = ''] = process.argv.slice(2);
const { migrate, transaction } = await libraries[library]();

const abandoned = new Error('rolls the transaction back');
function ignoreAbandoned(error: unknown): void {
  if (error !== abandoned) throw error;
}

async function callEveryFunction(execute: Execute): Promise<void> {
  await execute`UPDATE accounts SET balance = balance + 10 WHERE id = 1`;
  await execute`SELECT quorate_add_job(${'jobs'}, ${json}, job_group => ${'acme'}, job_id => ${'first'})`;
  await execute`SELECT quorate_add_job(${'jobs'}, ${json}, job_group => ${null}, delay_ms => ${3_600_000})`;
  await execute`SELECT quorate_put(${'new'}, ${json})`;
  await execute`SELECT quorate_delete(${'old'})`;
  await execute`SELECT quorate_schedule(${'reports'}, ${'new'}, ${'{"every": 5400000}'}, ${json}, job_group => ${'acme'})`;
  await execute`SELECT quorate_unschedule(${'reports'}, ${'old'})`;
}

const actions: Record<string, () => PromiseLike<unknown>> = {
  migrate,
  commit: () => transaction(callEveryFunction),
  async rollBack() {
    const abandon = (execute: Execute) => callEveryFunction(execute).then(() => Promise.reject(abandoned));
    await transaction(abandon).catch(ignoreAbandoned);
    await transaction(async (execute, nested) => {
      await nested(abandon).catch(ignoreAbandoned);
      await execute`SELECT quorate_put('outer', 'committed')`;
    });
  },
  /** Each job has the balance of its transaction, so the row's lock makes the balances the commit order. */
  async race() {
    const deposit = async (execute: Execute) => {
      await execute`UPDATE accounts SET balance = balance + 1 WHERE id = 1`;
      await execute`SELECT quorate_add_job('jobs', balance::text, job_group => 'acme') FROM accounts WHERE id = 1`;
    };
    const depositInTurn = async () => {
      for (let count = 0; count < 25; count += 1) await transaction(deposit);
    };
    await Promise.all(Array.from({ length: 8 }, depositInTurn));
  },
};

await actions[action]();
process.exit(); // the pools have idle connections
