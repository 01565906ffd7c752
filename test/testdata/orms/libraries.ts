/** One interface to the libraries. Each `NAME-setup.ts` is the first half of a program in docs/guides/orms.md. */
import { postgresFenceSql } from 'quorate/fence';

/** `Handle` is a transaction or the library's main object. */
export interface Library<Handle = unknown> {
  readonly db: Handle;
  migrate(): PromiseLike<unknown>;
  transaction(body: (tx: Handle) => Promise<unknown>): Promise<unknown>;
  /** The method of a transaction that runs a nested one, if the library has such a method. */
  readonly nestingMethod?: string;
  claim(tx: Handle, name: string, token: number, idleMs: number): PromiseLike<unknown>;
  add(tx: Handle, id: number, amount: number): PromiseLike<unknown>;
}

const library = <Handle>(definition: Library<Handle>): Library => definition;

export const libraries: Record<string, () => Promise<Library>> = {
  async drizzle() {
    const { db, accounts } = await import('./drizzle-setup.ts');
    const { eq, sql } = await import('drizzle-orm');
    return library<Pick<typeof db, 'execute' | 'update'>>({
      db,
      migrate: () => db.execute(postgresFenceSql),
      transaction: (body) => db.transaction(body),
      nestingMethod: 'transaction',
      claim: (tx, name, token, idleMs) => tx.execute(sql`SELECT quorate_claim(${name}, ${token}, ${idleMs})`),
      add: (tx, id, amount) =>
        tx
          .update(accounts)
          .set({ balance: sql`balance + ${amount}` })
          .where(eq(accounts.id, id)),
    });
  },
  async prisma() {
    const { db } = await import('./prisma-setup.ts');
    return library<Pick<typeof db, '$executeRaw' | 'accounts'>>({
      db,
      migrate: () => db.$executeRawUnsafe(postgresFenceSql),
      transaction: (body) => db.$transaction(body),
      nestingMethod: '$transaction',
      claim: (tx, name, token, idleMs) => tx.$executeRaw`SELECT quorate_claim(${name}, ${token}, ${idleMs})`,
      add: (tx, id, increment) => tx.accounts.update({ where: { id }, data: { balance: { increment } } }),
    });
  },
  async kysely() {
    const { db } = await import('./kysely-setup.ts');
    const { sql } = await import('kysely');
    return library<typeof db>({
      db,
      migrate: () => sql.raw(postgresFenceSql).execute(db),
      transaction: (body) => db.transaction().execute(body),
      claim: (tx, name, token, idleMs) => sql`SELECT quorate_claim(${name}, ${token}, ${idleMs})`.execute(tx),
      add: (tx, id, amount) =>
        tx.updateTable('accounts').set('balance', sql`balance + ${amount}`).where('id', '=', id).execute(),
    });
  },
  async typeorm() {
    const { db } = await import('./typeorm-setup.ts');
    return library<typeof db | typeof db.manager>({
      db,
      migrate: () => db.query(postgresFenceSql),
      transaction: (body) => db.transaction(body),
      nestingMethod: 'transaction',
      claim: (tx, ...values) => tx.query('SELECT quorate_claim($1, $2, $3)', values),
      add: (tx, id, amount) => tx.getRepository('accounts').increment({ id }, 'balance', amount),
    });
  },
  async postgresjs() {
    const { db } = await import('./postgresjs-setup.ts');
    return library<(strings: TemplateStringsArray, ...values: (string | number)[]) => PromiseLike<unknown>>({
      db,
      migrate: () => db.unsafe(postgresFenceSql),
      transaction: (body) => db.begin(body),
      nestingMethod: 'savepoint',
      claim: (tx, name, token, idleMs) => tx`SELECT quorate_claim(${name}, ${token}, ${idleMs})`,
      add: (tx, id, amount) => tx`UPDATE accounts SET balance = balance + ${amount} WHERE id = ${id}`,
    });
  },
  async knex() {
    const { db } = await import('./knex-setup.ts');
    return library<typeof db>({
      db,
      migrate: () => db.raw(postgresFenceSql),
      transaction: (body) => db.transaction(body),
      nestingMethod: 'transaction',
      claim: (tx, ...values) => tx.raw('SELECT quorate_claim(?, ?, ?)', values),
      add: (tx, id, amount) => tx('accounts').where({ id }).increment('balance', amount),
    });
  },
};
