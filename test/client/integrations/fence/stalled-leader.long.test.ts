/** Tests `progressTimeout` with three members, PostgreSQL, and two processes that campaign for one election. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { postgresFenceSql } from '../../../../client/integrations/fence/index.ts';
import { until } from '../../../harness/cluster.ts';
import { requirePeer, useMembers } from '../../../harness/etcd.ts';
import { compileProgram } from '../../compile-program.ts';
import { requireDatabase, useDatabase } from './databases.ts';
import { openPool } from './postgres-register.ts';
import type { Order, Report } from './stalling-leader.ts';

const PROGRESS_MS = 5_000;
const WAIT_MS = 60_000;

function startCandidate(order: Order) {
  const program = compileProgram(join(import.meta.dirname, 'stalling-leader.ts'));
  const child = fork(program, [JSON.stringify(order)], { execArgv: [], stdio: ['ignore', 'ignore', 'pipe', 'ipc'] });
  const closed = once(child, 'close');
  const reports: Report[] = [];
  let stderr = '';
  child.on('message', (report: Report) => reports.push(report));
  child.stderr?.on('data', (chunk) => (stderr += chunk));
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await closed;
  });
  return {
    resume: () => child.send('resume'),
    /** Waits for the report at `index`. */
    report: (index: number): Promise<Report> =>
      until(`report ${index} of the ${order.name} process`, WAIT_MS, async () => {
        if (child.exitCode !== null) throw new Error(`the ${order.name} process has exited:\n${stderr}`);
        return reports[index];
      }),
  };
}

describe.runIf(requirePeer('quorate') && requireDatabase('postgres'))('a leader that hangs in a transaction', () => {
  const cluster = useMembers('quorate', 3);
  const port = useDatabase('postgres');

  it.each([
    // `pg` gives no code to the error of a session that has ended.
    { method: 'quorate_claim', codes: [undefined, 'QF001'] },
    { method: 'fenced', codes: ['GRANT_LOST', 'GRANT_LOST'] },
  ] as const)('is replaced, and its late writes are rejected (claim: $method)', async ({ method, codes }) => {
    const pool = openPool(port());
    onTestFinished(() => pool.end());
    await pool.query(postgresFenceSql);
    await pool.query('CREATE TABLE IF NOT EXISTS entries (id serial, method text, writer text)');
    const { endpoints } = cluster();
    const order = { endpoints, port: port(), method, progressTimeout: PROGRESS_MS, idleMs: PROGRESS_MS };

    const first = startCandidate({ ...order, name: 'first', hangs: true });
    const lastProgress = await first.report(0);
    expect([lastProgress.kind, (await first.report(1)).kind]).toEqual(['committed', 'hanging']);
    const second = startCandidate({ ...order, name: 'second', hangs: false });
    const takeover = await second.report(0);
    expect(takeover.kind).toBe('committed');

    first.resume();
    const late = [await first.report(2), await first.report(3)];
    expect(late.map(({ kind, code }) => [kind, code])).toEqual(codes.map((code) => ['rejected', code]));
    const { rows } = await pool.query('SELECT writer FROM entries WHERE method = $1 ORDER BY id', [method]);
    expect(rows).toEqual([{ writer: 'first' }, { writer: 'second' }]);
    const takeoverMs = takeover.at - lastProgress.at;
    console.info(`${method}: the successor committed ${takeoverMs} ms after the last progress (limit: ${PROGRESS_MS})`);
  });
});
