import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { connect } from '../../../client/index.js';
import { withCluster } from '../../harness/cluster.js';
import { quorateMain, requirePeer } from '../../harness/etcd.js';
import { buildRelease, needsHistory } from './old-release.js';

async function addRerun(endpoint: string): Promise<boolean> {
  const client = await connect(endpoint, { timeout: 60_000 });
  try {
    return (await client.queue('x', { value: z.number() }).add(1, { id: 'a', rerun: true })).added;
  } finally {
    await client.close();
  }
}

describe.runIf(requirePeer('quorate') && needsHistory())('queue.add with `rerun`', () => {
  it('rejects with UNSUPPORTED until the last member of 0.2.0 is upgraded', { timeout: 600_000 }, async () => {
    await withCluster({ program: 'quorate', main: await buildRelease('66fa5c96') }, async (cluster) => {
      const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
      for (const member of cluster.members) {
        for (const endpoint of endpoints)
          await expect(addRerun(endpoint)).rejects.toMatchObject({ code: 'UNSUPPORTED' });
        await member.stop();
        await member.start(quorateMain);
        await cluster.untilSettled();
      }
      for (const endpoint of endpoints) await expect.poll(() => addRerun(endpoint), { timeout: 30_000 }).toBe(true);
    });
  });
});
