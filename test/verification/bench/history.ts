/**
 * Measures how much history a heap holds: the operations that a member keeps until, and after, it first has to compact.
 * With `--heap 128`, it keeps up to 1,700,000 puts of an existing key, 191,000 created and deleted keys, or 103,000 jobs
 * with an ID. About 70% of them are left after the compaction.
 */
import { type Client, connect, put } from 'quorate';
import { z } from 'zod';
import { withCluster } from '../../harness/cluster.ts';
import { aligned } from './report.ts';

const BATCH = 100;
const RATE = 10;
const VALUE = 'x'.repeat(100);

/** Each workload returns a function that completes BATCH operations. */
const WORKLOADS: Readonly<Record<string, (client: Client) => () => Promise<unknown>>> = {
  'put of an existing key': (client) => () =>
    client
      .txn()
      .then(...Array.from({ length: BATCH }, (_, key) => put(`settings/${key}`, VALUE)))
      .commit(),
  'key created and deleted': (client) => async () => {
    await client
      .txn()
      .then(...Array.from({ length: BATCH }, () => put(`sessions/${crypto.randomUUID()}`, VALUE)))
      .commit();
    await client.kv.delete({ prefix: 'sessions/' });
  },
  'job with an ID': (client) => {
    const queue = client.queue('emails', { value: z.string() });
    let finished = (): void => undefined;
    queue.process(() => finished(), { concurrency: BATCH }).catch(() => undefined);
    return async () => {
      let left = BATCH;
      const allFinished = new Promise<void>(
        (resolve) =>
          (finished = () => {
            if ((left -= 1) === 0) resolve();
          }),
      );
      const adds = Array.from({ length: BATCH }, () => queue.addOp(VALUE, { id: crypto.randomUUID() }));
      await client
        .txn()
        .then(...(await Promise.all(adds)))
        .commit();
      await allFinished;
    };
  },
};

export async function runHistory(heapMib: number, nodeArgs: readonly string[]): Promise<string> {
  const rows = [[`${heapMib} MiB of heap`, 'most operations', 'after a compaction', `hours at ${RATE} per second`]];
  for (const [name, workload] of Object.entries(WORKLOADS)) {
    const options = {
      program: 'quorate',
      size: 1,
      nodeArgs: [...nodeArgs, `--max-old-space-size=${heapMib}`],
    } as const;
    const { most, kept } = await withCluster(options, async (cluster) => {
      const client = await connect((await cluster.untilSettled()).leader.spec.endpoint, { timeout: 60_000 });
      const held = await untilCompacted(client, workload(client));
      await client.close();
      return held;
    });
    rows.push([name, String(most), String(kept), (kept / RATE / 3_600).toFixed(1)]);
  }
  return aligned(rows);
}

async function untilCompacted(client: Client, batch: () => Promise<unknown>): Promise<{ most: number; kept: number }> {
  for (let most = 10 * BATCH; ; most += 10 * BATCH) {
    for (let time = 0; time < 10; time += 1) await batch();
    const { compactRevision } = await client.admin.diagnosis.inspect();
    if (compactRevision === 0) continue;
    const { revision } = await client.kv.put('end', '');
    return { most, kept: Math.round(most * (1 - compactRevision / revision)) };
  }
}
