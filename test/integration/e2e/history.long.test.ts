/** Real members on small heaps keep accepting writes that leave many times more history than fits. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type Client, connect, put } from '../../../client/index.ts';
import { expect, it, onTestFinished } from 'vitest';
import { isCriticalOnlyForLatency } from '../../harness/busy-machine.ts';
import { Cluster, ClusterMember } from '../../harness/cluster.ts';

const HEAP = ['--max-old-space-size=64'];
const KEY_BYTES = 2_000;

/** Creates and deletes keys whose names take `megabytes` in total. */
async function churn(client: Client, megabytes: number): Promise<void> {
  for (let batch = 0; batch < (megabytes * 1e6) / (50 * KEY_BYTES); batch += 1) {
    const puts = Array.from({ length: 50 }, () => put(`job/${crypto.randomUUID()}`.padEnd(KEY_BYTES, 'k'), ''));
    await client
      .txn()
      .then(...puts)
      .commit();
    await client.kv.delete({ prefix: 'job/' });
  }
}

async function clientOf(cluster: Cluster): Promise<Client> {
  onTestFinished(() => cluster.end());
  const client = await connect((await cluster.untilSettled()).leader.spec.endpoint, { timeout: 60_000 });
  onTestFinished(() => client.close());
  return client;
}

it("the leader compacts history if a follower's heap fills, as shown in events, metrics and `quoratectl doctor`", async () => {
  const options = { program: 'quorate', extraArgs: ['--auto-compaction-retention=24h'] } as const;
  const cluster = await Cluster.start(options);
  const client = await clientOf(cluster);
  const { leader } = await cluster.untilSettled();
  const [follower = leader] = cluster.members.filter((member) => member !== leader);
  await follower.stop();
  const small = new ClusterMember(follower.spec, { ...options, nodeArgs: HEAP });
  onTestFinished(() => small.destroy());
  await small.start();
  const { endpoint } = small.spec;
  await expect.poll(() => small.status().then((status) => status?.leader ?? 0n)).not.toBe(0n);

  await churn(client, 150);

  const events = await client.admin.diagnosis.events({ endpoint });
  expect(events.map(({ kind }) => kind)).not.toContain('alarm-raised');
  const compactions = events.filter(({ kind }) => kind === 'history-compacted');
  expect(compactions[0]?.text).toMatch(
    /^the history before revision \d+ was compacted, because the memory of this member was \d+ % full$/,
  );
  const metrics = await (await fetch(`http://${endpoint.replace('http://', '')}/metrics`)).text();
  expect(
    Number(/^quorate_pressure_compactions_total\{kind="memory"\} (\d+)/m.exec(metrics)?.[1]),
  ).toBeGreaterThanOrEqual(compactions.length);
  const { stdout } = await promisify(execFile)(process.execPath, [
    'dist/ctl/quoratectl.cjs',
    '--endpoints',
    endpoint,
    'doctor',
  ]).catch((error: Error & { stdout: string }) =>
    isCriticalOnlyForLatency(error.stdout) ? error : Promise.reject(error),
  );
  expect(stdout).toMatch(
    /warning: history is compacted to free space: it reaches back \S+, and the configured retention is (24h|1d)/,
  );
  expect(small.isRunning).toBe(true);
});

it('with --pressure-compaction=false, a full heap fails writes with NO_SPACE instead of compacting', async () => {
  const extraArgs = ['--pressure-compaction=false'];
  const client = await clientOf(await Cluster.start({ program: 'quorate', size: 1, nodeArgs: HEAP, extraArgs }));
  await expect(churn(client, 60)).rejects.toMatchObject({ code: 'NO_SPACE' });
  expect((await client.admin.diagnosis.inspect()).compactRevision).toBe(0);
});

it('auto-compaction runs although the member restarts more often than the retention period', async () => {
  const cluster = await Cluster.start({ program: 'quorate', size: 1, extraArgs: ['--auto-compaction-retention=8s'] });
  const client = await clientOf(cluster);
  const { leader } = await cluster.untilSettled();
  const { revision } = await client.kv.put('k', 'first');
  const restartAndInspect = async (): Promise<number> => {
    await leader.stop();
    await leader.start();
    await client.kv.put('k', 'later');
    await expect.poll(async () => (await client.admin.diagnosis.inspect()).upMs).toBeGreaterThan(1_500);
    return (await client.admin.diagnosis.inspect()).compactRevision;
  };
  await expect.poll(restartAndInspect).toBeGreaterThanOrEqual(revision);
});
