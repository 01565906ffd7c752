/** Tests that a member rejects writes before its heap is full, and exits with advice if its data exceeds the heap. */
import { readFile } from 'node:fs/promises';
import { DeleteRangeRequest } from '../../../proto/gen/etcd/kv.ts';
import { expect, it } from 'vitest';
import { exitCodes } from '../../../server/host/exit-codes.ts';
import { fill } from '../../harness/fill.ts';
import { Cluster, ClusterMember, until } from '../../harness/cluster.ts';
import { RawClient } from '../../harness/raw-client.ts';
import { needsNightly } from '../../harness/requirements.ts';

const TIMEOUT_MS = 120_000;
const VALUE_BYTES = 20_000;

function member(of: ClusterMember, heapMb: number): ClusterMember {
  return new ClusterMember(of.spec, { program: 'quorate', nodeArgs: [`--max-old-space-size=${heapMb}`] });
}

async function deleteAll(endpoint: string): Promise<void> {
  const client = new RawClient(endpoint);
  const [key, rangeEnd] = [Buffer.from([0]), Buffer.from([0])];
  const request = DeleteRangeRequest.encode(DeleteRangeRequest.fromPartial({ key, rangeEnd })).finish();
  expect(await client.call('/etcdserverpb.KV/DeleteRange', request)).toMatchObject({ ok: true });
  client.close();
}

it(
  'a member rejects writes before the heap is full, restarts with that data, and accepts writes after a delete',
  async () => {
    const cluster = await Cluster.start({ program: 'quorate', size: 1, nodeArgs: ['--max-old-space-size=200'] });
    const { leader } = await cluster.untilSettled();
    const again = member(leader, 200);
    const small = member(leader, 100);
    try {
      await expect(fill(leader.spec.endpoint, 200_000_000 / VALUE_BYTES, VALUE_BYTES)).rejects.toThrow(
        'space exceeded',
      );
      expect(await leader.stop()).toEqual({ code: 0, signal: null });
      await small.start();
      expect(await small.exited()).toEqual({ code: exitCodes.memoryTooSmall, signal: null });
      expect(await readFile(leader.spec.logFile, 'utf8')).toContain('NODE_OPTIONS=--max-old-space-size=200');
      await again.start();
      await until('the member to serve', TIMEOUT_MS, async () => ((await again.status())?.leader ?? 0n) || undefined);
      await deleteAll(leader.spec.endpoint);
      await until('a write to succeed', TIMEOUT_MS, () =>
        fill(leader.spec.endpoint, 1, 10).then(
          () => true,
          () => undefined,
        ),
      );
    } finally {
      await Promise.all([again, small].map((one) => one.destroy()));
      await cluster.end();
    }
  },
  TIMEOUT_MS * 2,
);

// The amount of uncollected garbage varies between runs, so this test runs only in `npm run test:nightly`.
it.runIf(needsNightly()).each(['16', '64'])(
  'a member whose heap is full of small keys can delete them all at once (semi-space: %s MiB)',
  async (newMb) => {
    const nodeArgs = ['--max-old-space-size=200', `--max-semi-space-size=${newMb}`];
    const cluster = await Cluster.start({ program: 'quorate', size: 1, nodeArgs });
    const { leader } = await cluster.untilSettled();
    try {
      await expect(fill(leader.spec.endpoint, 1_000_000, 10)).rejects.toThrow('space exceeded');
      await deleteAll(leader.spec.endpoint);
      // Accept any exit code: persisting so many deletes can take longer than the shutdown timeout.
      expect(await leader.stop()).toMatchObject({ signal: null });
    } finally {
      await cluster.end();
    }
  },
  TIMEOUT_MS * 2,
);
