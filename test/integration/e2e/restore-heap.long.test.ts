/** The heap that `quorate restore` names is enough for a real member, and is not far too much. */
import { execFile } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { connect, put } from '../../../client/index.ts';
import { expect, it, onTestFinished } from 'vitest';
import { Cluster, ClusterMember } from '../../harness/cluster.ts';
import { memberArguments, quorateMain } from '../../harness/etcd.ts';

it.each([
  { shape: 'large values', keys: 700, valueBytes: 100_000, perTxn: 10 },
  { shape: 'small keys', keys: 120_000, valueBytes: 10, perTxn: 100 },
])(
  'quorate restore recommends a heap size that fits a backup of $shape, even if its own heap is too small',
  async (data) => {
    const cluster = await Cluster.start({ program: 'quorate', size: 1 });
    onTestFinished(() => cluster.end());
    const { leader } = await cluster.untilSettled();
    const { spec } = leader;
    const client = await connect(spec.endpoint, { timeout: 60_000 });
    for (let first = 0; first < data.keys; first += data.perTxn) {
      const puts = Array.from({ length: data.perTxn }, (_, at) => put(`k/${first + at}`, 'v'.repeat(data.valueBytes)));
      await client
        .txn()
        .then(...puts)
        .commit();
    }
    await client.kv.delete({ prefix: 'k/2' });
    const file = `${spec.dataDir}.db`;
    await pipeline(client.admin.maintenance.backup(), createWriteStream(file));
    await client.close();
    await leader.stop();
    await rm(spec.dataDir, { recursive: true });

    const args = ['--max-old-space-size=64', quorateMain, 'restore', file, ...memberArguments(spec)];
    const { stdout } = await promisify(execFile)(process.execPath, args);

    const needed = Number(/needs a heap of at least (\d+) MiB/.exec(stdout)?.[1]);
    expect(stdout).toContain(`only 64 MiB: start the members with NODE_OPTIONS=--max-old-space-size=${needed} `);
    const member = new ClusterMember(spec, { program: 'quorate', nodeArgs: [`--max-old-space-size=${needed}`] });
    onTestFinished(() => member.destroy());
    await member.start();
    const restored = await connect(spec.endpoint, { timeout: 60_000, connectTimeout: 60_000 });
    onTestFinished(() => restored.close());
    await restored.kv.put('new', 'x');
    const metrics = await (await fetch(`http://${spec.endpoint}/metrics`)).text();
    const used = Number(/^quorate_space_used_ratio\{kind="memory"\} (\S+)/m.exec(metrics)?.[1]);
    expect(used).toBeGreaterThan(0.7);
    expect(used).toBeLessThan(1);
    // The budget has a reserve for the largest delete, so its memory must not count as data.
    await restored.kv.delete({ prefix: 'k/' });
    await restored.kv.put('new', 'y');
    expect(member.logTail(Infinity)).not.toContain('alarm raised');
  },
);
