/**
 * Tests online backups, which a worker thread makes from a snapshot of the storage engine while writes continue.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { etcdctl } from '../../compatibility/conformance/etcdctl.ts';
import { type ClusterMember, withCluster } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';

const WRITERS = 8;
const BACKUPS = 3;
/** Large values overflow the memtable many times, so the engine creates and compacts tables during the backup. */
const VALUE = 'x'.repeat(50_000);

const folder = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
afterAll(() => rm(folder, { recursive: true }));

it.skipIf(!requirePeer('etcdctl'))('a backup contains the writes made before it', async () => {
  // NODE_DEBUG=worker makes Node.js log each worker thread that it starts.
  const options = { env: { NODE_DEBUG: 'worker' } };
  await withCluster({ program: 'quorate', size: 1, ...options }, async ({ members: [member] }) => {
    if (member === undefined) throw new Error('no member');
    await checkBackups(member);
  });
});

async function checkBackups(member: ClusterMember): Promise<void> {
  let last = 0;
  let isOver = false;
  const writers = Array.from({ length: WRITERS }, async (_, writer) => {
    for (let count = 0; !isOver; count += 1) {
      const { revision } = await member.client.put(`${writer}/${count % 100}`, VALUE);
      last = Math.max(last, revision);
    }
  });
  try {
    for (let backup = 0; backup < BACKUPS; backup += 1) {
      const before = last;
      const file = join(folder, `${backup}.db`);
      const saved = await etcdctl([member.spec.endpoint], ['snapshot', 'save', file]);
      expect(saved).toMatchObject({ exitCode: 0 });
      const { stdout } = await etcdctl([], ['snapshot', 'status', file, '-w', 'json']);
      const { revision, totalKey } = JSON.parse(stdout) as { revision: number; totalKey: number };
      expect(revision).toBeGreaterThanOrEqual(before);
      // Each revision put one key, and nothing was compacted. The total also counts keys in bbolt's other buckets.
      expect(totalKey).toBeGreaterThanOrEqual(revision - 1);
    }
  } finally {
    isOver = true;
    await Promise.all(writers);
  }
  const log = member.logTail(Infinity);
  expect(log.match(/starts worker script .*backup\/worker\.js/g)).toHaveLength(BACKUPS);
  expect(log).not.toContain('cannot start the backup worker');
}
