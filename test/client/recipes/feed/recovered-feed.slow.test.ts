/** A new process consumes a feed after a recovery that has reused revisions. */
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect, type FeedBatch, type FeedSink } from '../../../../client/index.ts';
import { createConfig } from '../../../../server/config/config.ts';
import { startServer } from '../../../../server/server.ts';
import { ANY_PORTS } from '../../../harness/ports.ts';
import { backUp, runRestore } from '../../../integration/restoring.ts';

const NEW_KEYS = Array.from({ length: 10 }, (_, index) => `d/new${index}`);

describe.each(['function', 'sink'])('the copy of a feed with a %s', { tags: 'expensive' }, (kind) => {
  it.each(['--force-new-cluster', '--bump-revision=0'])('equals the cluster after %s', async (flag) => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-recovered-feed-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    const [former, recovered, backup] = [join(folder, 'former'), join(folder, 'recovered'), join(folder, 'backup.db')];
    const copy = new Set<string>();
    let stored = 0;

    /** Runs a member, writes `keys`, and consumes the feed up to the last of them. Returns a backup. */
    async function serve(dataDir: string, keys: readonly string[], isForced = false) {
      const config = createConfig({ 'data-dir': dataDir, 'force-new-cluster': isForced, ...ANY_PORTS });
      const server = await startServer(config);
      const client = await connect(server, { timeout: 60_000 });
      const stopping = new AbortController();
      const apply = (batch: FeedBatch | undefined): void => {
        if (batch?.kind === 'resync') copy.clear();
        if (batch?.kind === 'events') for (const one of batch.events) if (one.kind === 'put') copy.add(one.kv.key);
        if (batch?.kind === 'initial') for (const { key } of batch.entries) copy.add(key);
        else if (copy.has(keys.at(-1) ?? '')) stopping.abort();
      };
      const sink: FeedSink = {
        load: async () => stored,
        store: async (_claim, cursor, batch) => ((stored = cursor), apply(batch)),
      };
      try {
        for (const key of keys) await client.kv.put(key, '');
        await client.feed('f', { prefix: 'd/' }).consume(kind === 'sink' ? sink : apply, { signal: stopping.signal });
        return await backUp(server);
      } finally {
        await client.close();
        await server.stop();
      }
    }

    const isForced = flag === '--force-new-cluster';
    await writeFile(backup, await serve(former, ['d/kept']));
    await (isForced ? cp(former, recovered, { recursive: true }) : runRestore(backup, '--data-dir', recovered, flag));
    await serve(former, ['d/lost1', 'd/lost2']);
    await serve(recovered, NEW_KEYS, isForced);
    expect([...copy]).toEqual(['d/kept', ...NEW_KEYS]);
  });
});
