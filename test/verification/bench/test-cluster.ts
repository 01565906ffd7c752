/**
 * Benchmarks `quorate/testing`: the time until a first write on a three-member test cluster, compared with one real
 * member process, and the real time that an idle virtual minute takes.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PutRequest } from '../../../proto/gen/etcd/kv.ts';
import { spreadOf } from '../../integration/e2e/figures.ts';
import { Cluster, until } from '../../harness/cluster.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { aligned } from './report.ts';

const root = join(import.meta.dirname, '../../..');
const PUT = PutRequest.encode(PutRequest.fromPartial({ key: Buffer.from('k') })).finish();

/** Runs in a new process for each round, as a test file does, so that the first cluster pays for all compilation. */
const PROGRAM = `
  const timed = async (work) => { const at = performance.now(); await work(); return performance.now() - at; };
  let testCluster, cluster;
  const start = async () => {
    await cluster?.close();
    cluster = await testCluster();
    const client = await cluster.connect('a');
    await client.kv.put('k', '');
  };
  const load = await timed(async () => ({ testCluster } = await import('quorate/testing')));
  const [first, second] = [await timed(start), await timed(start)];
  const minute = await timed(() => cluster.advance(60_000));
  await cluster.close();
  console.log(JSON.stringify({ load, first, second, minute }));`;

export async function runTestCluster(rounds: number): Promise<string> {
  const real = await Cluster.start({ program: 'quorate', size: 1, main: join(root, 'dist/server/quorate.cjs') });
  const results: Record<string, number>[] = [];
  for (let round = 0; round < rounds; round += 1) {
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', PROGRAM], {
      cwd: root,
    });
    results.push({ ...JSON.parse(stdout), member: await firstWriteMs(real) });
  }
  await real.end();
  const row = (name: string, of: (result: Record<string, number>) => number): string[] => {
    const { median, min, max } = spreadOf(results.map(of));
    return [name, median.toFixed(2), `(${min.toFixed(2)}-${max.toFixed(2)})`];
  };
  return aligned([
    row('real member, ms', ({ member = 0 }) => member),
    row('first test cluster / real member', ({ first = 0, member = 0 }) => first / member),
    row('with the import / real member', ({ load = 0, first = 0, member = 0 }) => (load + first) / member),
    row('next test cluster / real member', ({ second = 0, member = 0 }) => second / member),
    row('idle virtual minute, % of a real one', ({ minute = 0 }) => minute / 600),
  ]);
}

/** Restarts the only member, and returns the time from the start of its process to its first write. */
async function firstWriteMs({ members: [member] }: Cluster): Promise<number> {
  if (member === undefined) throw new Error('the cluster has no member');
  member.process.signal('SIGTERM');
  await member.exited();
  const startedAt = performance.now();
  await member.start();
  const client = new RawClient(member.spec.endpoint);
  await until('a write', 60_000, async () => (await client.call('/etcdserverpb.KV/Put', PUT, 1_000)).ok || undefined);
  client.close();
  return performance.now() - startedAt;
}
