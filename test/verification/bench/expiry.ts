/**
 * Lets many keys with a TTL expire on three members with the default Raft timeouts. Reports elections, and the leader's
 * live heap before the keys, with them, and after their expiry and a compaction.
 */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { type Client, connect } from 'quorate';
import { Cluster, until } from '../../harness/cluster.ts';
import { aligned } from './report.ts';

const CALLERS = 512;
const WAIT_MS = 600_000;
/** The time per key that writing may take. All keys expire together when it is over. */
const WRITE_MS_PER_KEY = 0.15;
/** Compaction removes old versions in the background. */
const SETTLE_MS = 20_000;

export async function runExpiry(keys: number, nodeArgs: readonly string[]): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-bench-expiry-'));
  const file = join(folder, 'heap');
  const probe = `import fs from 'node:fs'; process.on('SIGUSR2', () => { gc(); fs.writeFileSync(${JSON.stringify(file)}, String(process.memoryUsage().heapUsed)); });`;
  const probeArgs = ['--expose-gc', '--import', `data:text/javascript,${encodeURIComponent(probe)}`];
  const cluster = await Cluster.start({ program: 'quorate', nodeArgs: [...nodeArgs, ...probeArgs] });
  try {
    const { leader, term } = await cluster.untilSettled();
    const heapMb = async (): Promise<string> => {
      await rm(file, { force: true });
      process.kill(leader.process.pid, 'SIGUSR2');
      const bytes = await until(
        'the heap size',
        WAIT_MS,
        async () => (await readFile(file, 'utf8').catch(() => '')) || undefined,
      );
      return (Number(bytes) / 1e6).toFixed(0);
    };
    const client = await connect(
      cluster.members.map(({ spec }) => spec.endpoint),
      { timeout: 60_000 },
    );
    const rows = [['heap before, MB', await heapMb()]];
    const deadline = performance.now() + 10_000 + keys * WRITE_MS_PER_KEY;
    await write(client, keys, deadline);
    rows.push(
      ['keys stored together', String(await client.kv.count({ prefix: 'key/' }))],
      ['heap with the keys, MB', await heapMb()],
    );
    await delay(deadline - performance.now());
    const termBefore = (await cluster.untilLeadership()).term;
    while ((await client.kv.count({ prefix: 'key/' })) > 0) await delay(1_000);
    rows.push(['last key gone, s after the deadline', ((performance.now() - deadline) / 1_000).toFixed(1)]);
    await client.kv.compact((await client.kv.put('last', '')).revision, { physical: true, timeout: WAIT_MS });
    await delay(SETTLE_MS);
    const termAfter = (await cluster.untilLeadership()).term;
    rows.push(
      ['heap after the compaction, MB', await heapMb()],
      ['elections while writing', String(termBefore - term)],
      ['elections afterward', String(termAfter - termBefore)],
    );
    await client.close();
    return aligned(rows);
  } finally {
    await cluster.end();
    await rm(folder, { recursive: true });
  }
}

async function write({ kv }: Client, keys: number, deadline: number): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < keys)
      await kv.put(`key/${(next += 1)}`, 'value', { ttl: Math.max(1_000, deadline - performance.now()) });
  };
  await Promise.all(Array.from({ length: CALLERS }, work));
}
