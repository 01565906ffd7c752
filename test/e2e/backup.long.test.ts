/** A backup of a member that serves: a thread of its own makes it, from the files that the engine is writing meanwhile. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { etcdctl } from '../conformance/etcdctl.js';
import { type ClusterMember, withCluster } from '../harness/cluster.js';
import { requirePeer } from '../harness/etcd.js';
import { ENGINES } from '../server/storage/member-kit.js';

const WRITERS = 8;
const BACKUPS = 3;
/** Several times what the engine keeps in memory: it makes new tables and deletes logs meanwhile. */
const VALUE = 'x'.repeat(50_000);

const folder = await mkdtemp(join(tmpdir(), 'quorate-backup-'));
afterAll(() => rm(folder, { recursive: true }));

it.skipIf(!requirePeer('etcdctl')).each(ENGINES)('%s: it has all that was acknowledged before', async (engine) => {
  // Node.js says then which threads it starts.
  const options = { extraArgs: ['--storage-engine', engine], env: { NODE_DEBUG: 'worker' } };
  await withCluster({ program: 'quorate', size: 1, ...options }, async ({ members: [member] }) => {
    if (member === undefined) throw new Error('no member');
    await checkBackups(member, engine);
  });
});

async function checkBackups(member: ClusterMember, engine: string): Promise<void> {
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
      const file = join(folder, `${engine}-${backup}`);
      const saved = await etcdctl([member.spec.endpoint], ['snapshot', 'save', file]);
      expect(saved).toMatchObject({ exitCode: 0 });
      const { stdout } = await etcdctl([], ['snapshot', 'status', file, '-w', 'json']);
      const { revision, totalKey } = JSON.parse(stdout) as { revision: number; totalKey: number };
      expect(revision).toBeGreaterThanOrEqual(before);
      // Each revision put one key, and nothing was compacted. The others are of the buckets beside.
      expect(totalKey).toBeGreaterThanOrEqual(revision - 1);
    }
  } finally {
    isOver = true;
    await Promise.all(writers);
  }
  const log = member.logTail(Infinity);
  expect(log.match(/starts worker script .*backup-thread\.js/g)).toHaveLength(BACKUPS);
  expect(log).not.toContain('cannot start the backup worker');
}
