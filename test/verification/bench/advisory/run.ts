/** The `advisory` benchmark: Quorate's locks and PostgreSQL's advisory locks protect the same rows of one database. */
import { postgresFenceSql } from '../../../../client/integrations/fence/postgres-functions.ts';
import { markdownTable } from '../../../../scripts/markdown-table.ts';
import { startDatabase } from '../../../client/integrations/fence/databases.ts';
import type { Schedule } from '../compare.ts';
import type { Contender } from '../contender.ts';
import { startCluster, withContenders } from '../lineup.ts';
import { Holders } from './holder.ts';
import { type Form, FORMS, LONG_HOLDS, openPool } from './lockers.ts';
import { measureLongHolds } from './long-holds.ts';
import { measureShortTransactions } from './short-transactions.ts';
import { measureTakeovers } from './takeover.ts';
import type { Row, Testbed } from './testbed.ts';

/** PostgreSQL syncs each commit, as Quorate does, and has room for one connection per hold. */
const POSTGRES_ARGS = ['-c', 'fsync=on', '-c', `max_connections=${LONG_HOLDS + 100}`];
const COLUMN_TITLES: Readonly<Record<Form, string>> = {
  advisory: 'Advisory lock',
  shared: 'Advisory, shared connection',
  quorate: 'Quorate',
};

export interface Settings extends Schedule {
  readonly warmUpSeconds: number;
  /** Node.js flags for Quorate's members. */
  readonly nodeArgs: readonly string[];
}

/** Returns the table of docs/comparison.md. After a signal, it ends its processes, removes their data, and rejects. */
export async function runAdvisory(settings: Settings): Promise<string> {
  const interruption = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => interruption.abort(new Error(`interrupted by ${signal}`)));
  }
  // The members keep their default election timeout, because a longer one would raise the minimum TTL.
  const options = { program: 'quorate', extraArgs: [], nodeArgs: settings.nodeArgs } as const;
  const postgres = await startDatabase('postgres', undefined, POSTGRES_ARGS);
  try {
    return await withContenders([() => startCluster('quorate', true, options)], async (contenders) => {
      const cluster = contenders[0] as Contender;
      const addresses = { postgresPort: postgres.port, endpoint: cluster.target.endpoint };
      const holders = new Holders(addresses, interruption.signal);
      const database = openPool(addresses, { max: 1 });
      try {
        return await Promise.race([
          measure({ database, cluster, holders }, settings),
          rejectionOf(interruption.signal),
        ]);
      } finally {
        holders.killAll();
        await database.end();
      }
    });
  } finally {
    await postgres.stop();
  }
}

async function measure(testbed: Testbed, settings: Settings): Promise<string> {
  const { database, cluster } = testbed;
  await database.query(postgresFenceSql);
  await database.query('CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL)');
  const { rows: versions } = await database.query<{ server_version: string }>('SHOW server_version');
  console.log(`Node.js ${process.versions.node}, PostgreSQL ${versions[0]?.server_version}`);
  console.log('measuring short transactions');
  const transactions = await measureShortTransactions(testbed, settings, settings.warmUpSeconds);
  console.log('measuring long holds');
  const longHolds = await measureLongHolds(testbed, settings.rounds);
  console.log('measuring takeovers');
  const takeovers = await measureTakeovers(testbed);
  await cluster.assertSameLeader();
  return markdownOf([...transactions, ...longHolds, ...takeovers]);
}

function rejectionOf(signal: AbortSignal): Promise<never> {
  return new Promise((_resolve, reject) => {
    signal.throwIfAborted();
    signal.addEventListener('abort', () => reject(signal.reason));
  });
}

function markdownOf(rows: readonly Row[]): string {
  const header = ['Measurement', ...FORMS.map((form) => COLUMN_TITLES[form])];
  const body = rows.map(({ title, cells }) => [title, ...FORMS.map((form) => cells[form] ?? '')]);
  return markdownTable(header, body).trimEnd();
}
