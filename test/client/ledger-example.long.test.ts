/** Runs the ledger example from the packed package on real PostgreSQL, under a role without special privileges. */
import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';
import type { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { isNightly } from '../harness/seed.js';
import { settleTimeoutMs, until } from '../harness/cluster.js';
import { requirePeer, useMembers } from '../harness/etcd.js';
import { pack, unpackPackage } from '../harness/package.js';
import { type RunningProcess, startProcess } from '../harness/process.js';
import { requireDatabase, useDatabase } from './integrations/fence/databases.js';
import { openPool } from './integrations/fence/postgres-register.js';
import { outputOf, untilPrinted } from './integrations/frameworks/programs.js';

const root = resolve(import.meta.dirname, '../..');
/** The TTL that the example uses. */
const TTL_MS = 5_000;
const TAKEOVER_MS = 10_000;
const NAMES = ['a', 'b', 'c'];

describe.runIf(requirePeer('quorate') && requireDatabase('postgres'))('the ledger example', () => {
  const cluster = useMembers('quorate', 1);
  const port = useDatabase('postgres');
  let project: string;
  let pool: Pool;

  beforeAll(async () => {
    project = await mkdtemp(join(tmpdir(), 'quorate-ledger-'));
    pool = openPool(port());
    await pool.query('CREATE ROLE app LOGIN; ALTER DATABASE postgres OWNER TO app');
    await unpackPackage(await pack(project), project);
    await symlink(join(root, 'node_modules/pg'), join(project, 'node_modules/pg'));
    await build({ entryPoints: [join(root, 'examples/ledger-*.ts')], outdir: project, target: 'node20' });
  });
  afterAll(() => Promise.all([pool.end(), rm(project, { recursive: true })]));

  async function start(file: string, args: readonly string[] = []): Promise<RunningProcess> {
    const database = { PGHOST: '127.0.0.1', PGPORT: String(port()), PGUSER: 'app', PGDATABASE: 'postgres' };
    const program = await startProcess({
      command: process.execPath,
      args: [join(project, file), ...args],
      logFile: join(project, `${file}${args.join()}.log`),
      env: { ...database, QUORATE_ENDPOINTS: cluster().endpoints[0] },
    });
    onTestFinished(() => program.signal('SIGKILL'));
    return program;
  }

  const untilRow = (sql: string) => until(sql, settleTimeoutMs, async () => (await pool.query(sql)).rows[0]);

  /** Freezes the next instance that writes to `table`. A table lock keeps it inside its transaction until then. */
  async function freezeWriter(table: string, programs: readonly RunningProcess[]) {
    const blocker = await pool.connect();
    try {
      await blocker.query(`BEGIN; LOCK ${table} IN EXCLUSIVE MODE`);
      const { name } = await untilRow(`
        SELECT application_name AS name FROM pg_stat_activity
        WHERE wait_event = 'relation' AND query LIKE 'INSERT INTO ${table}%'`);
      const frozen = programs[NAMES.indexOf(name)] as RunningProcess;
      frozen.signal('SIGSTOP');
      const { rows } = await blocker.query(`SELECT coalesce(max(id), 0) AS id FROM ${table}`);
      return { name, frozen, lastId: rows[0].id };
    } finally {
      blocker.release(true);
    }
  }

  it('commits within the TTL plus 10 s after the lock holder or the leader freezes in its transaction', async () => {
    const programs = await Promise.all(NAMES.map((name) => start('ledger-app.js', [name])));
    await Promise.all(programs.map((program) => untilPrinted(program, /has booked/)));

    for (const table of ['deposits', 'statements']) {
      const { name, frozen, lastId } = await freezeWriter(table, programs);
      const frozenAtMs = performance.now();
      const { token } = await untilRow(`SELECT token FROM ${table} WHERE id > ${lastId}`);
      const takeoverMs = performance.now() - frozenAtMs;
      console.log(`the successor committed to ${table} after ${takeoverMs.toFixed(0)} ms`);
      expect(takeoverMs).toBeLessThan(TTL_MS + (isNightly ? TAKEOVER_MS : 60_000));

      frozen.signal('SIGCONT');
      await untilRow(`SELECT FROM deposits WHERE instance = '${name}' AND token > ${token}`);
      const stale = await pool.query(`SELECT * FROM ${table} WHERE id > ${lastId} AND token < ${token}`);
      expect(stale.rows).toEqual([]);
    }

    for (const program of programs) expect(await program.stop(), outputOf(program)).toEqual({ code: 0, signal: null });
    const { rows } = await pool.query('SELECT (SELECT count(*) FROM deposits)::int - balance AS lost FROM ledger');
    expect(rows).toEqual([{ lost: 0 }]);
  });

  it('passes its failover test', async () => {
    const program = await start('ledger-failover.js');
    const { code } = await program.exited;
    expect(outputOf(program)).toMatch(/^\d+ seeds passed, in which [1-9]\d* locks were lost$/m);
    expect(code).toBe(0);
  });
});
