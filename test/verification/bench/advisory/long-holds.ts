/** Measures what many simultaneous holds cost. Each reads a balance, waits for all others, and then writes. */
import { readFile } from 'node:fs/promises';
import { settleTimeoutMs, until } from '../../../harness/cluster.ts';
import { invalidResult } from '../lineup.ts';
import type { Holder } from './holder.ts';
import { type Form, FORMS, LONG_HOLDS, openLocker } from './lockers.ts';
import { assertNoLostUpdate, formatCount, formatSpread, resetAccounts, type Row, type Testbed } from './testbed.ts';

const PROCESSES = 2;
const HELD_ACCOUNTS = Array.from({ length: LONG_HOLDS }, (_, account) => account);

export async function measureLongHolds(testbed: Testbed, rounds: number): Promise<readonly Row[]> {
  const time: Row = { title: `${LONG_HOLDS} long holds: time to start all, ms`, cells: {} };
  const connections: Row = { title: `${LONG_HOLDS} long holds: database connections`, cells: {} };
  const memory: Row = { title: `${LONG_HOLDS} long holds: memory of the servers, MiB`, cells: {} };
  for (const form of FORMS) {
    await until('the earlier sessions to end', settleTimeoutMs, async () =>
      (await countConnections(testbed)) === 0 ? true : undefined,
    );
    const holders = await Promise.all(Array.from({ length: PROCESSES }, () => testbed.holders.start(form)));

    // The first round opens the connections, so its time does not count.
    await holdAll(testbed, form, holders, async () => {
      connections.cells[form] = formatCount(await countConnections(testbed));
      memory.cells[form] = formatCount(await serverMebibytes(testbed, form));
      await assertAllTaken(testbed, form);
    });
    const times: number[] = [];
    for (let round = 0; round < rounds; round += 1) times.push(await holdAll(testbed, form, holders));
    time.cells[form] = formatSpread(times);
    testbed.holders.killAll();
  }
  return [time, connections, memory];
}

/** Runs one round, and returns the time in ms until every hold had its lock and had read its balance. */
async function holdAll(
  testbed: Testbed,
  form: Form,
  holders: readonly Holder[],
  whileHeld?: () => Promise<void>,
): Promise<number> {
  await resetAccounts(testbed);
  const startedAt = performance.now();
  await Promise.all(
    holders.map((holder, index) => {
      const accounts = HELD_ACCOUNTS.filter((account) => account % holders.length === index);
      return holder.call({ kind: 'acquire', accounts });
    }),
  );
  const elapsedMs = performance.now() - startedAt;
  await whileHeld?.();
  await Promise.all(holders.map((holder) => holder.call({ kind: 'finish' })));
  await assertNoLostUpdate(testbed, form, LONG_HOLDS);
  return elapsedMs;
}

async function assertAllTaken({ holders }: Testbed, form: Form): Promise<void> {
  const rival = await openLocker(form, holders.addresses);
  try {
    for (const account of HELD_ACCOUNTS) {
      if (!(await rival.isTaken(account))) throw invalidResult(form, `a rival acquired account ${account}`);
    }
  } finally {
    await rival.close();
  }
}

async function countConnections({ database }: Testbed): Promise<number> {
  const { rows } = await database.query(
    "SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()",
  );
  return rows.length;
}

/** Returns the memory of PostgreSQL's processes, plus that of the members if `form` needs them. */
async function serverMebibytes({ database, cluster }: Testbed, form: Form): Promise<number> {
  const { rows } = await database.query<{ pid: number }>(`
    SELECT pid FROM pg_stat_activity WHERE backend_type <> 'autovacuum worker'
    UNION SELECT split_part(pg_read_file('postmaster.pid'), E'\\n', 1)::int`);
  const pids = [...rows.map(({ pid }) => pid), ...(form === 'quorate' ? cluster.pids : [])];
  let kibibytes = 0;
  for (const pid of pids) {
    // The proportional set size divides each shared page among the processes that map it.
    const rollup = await readFile(`/proc/${pid}/smaps_rollup`, 'latin1');
    kibibytes += Number(/^Pss:\s+(\d+) kB/m.exec(rollup)?.[1]);
  }
  return kibibytes / 1_024;
}
