/**
 * Checks clients and members for memory leaks under a mixed load. Takes ten minutes, so only `npm run test:nightly` runs it.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { type Client, connect } from '../../../client/index.ts';
import { withCluster } from '../../harness/cluster.ts';
import { needsNightly } from '../../harness/requirements.ts';

const MINUTE_MS = 60_000;
/** The warm-up outlasts the five minutes for which members keep the session of a disconnected client. */
const WARM_MS = 6 * MINUTE_MS;
const SOAK_MS = 4 * MINUTE_MS;
const GROWTH_BYTES_MAX = 5_000_000;
/** A small heap forces frequent major garbage collections, which update the metric of retained heap. */
const MEMBER_HEAP_MB = 120;
const KEYS = 1_000;

type Work = (client: Client, round: number) => Promise<unknown>;

const anyKey = (): string => `k/${Math.floor(Math.random() * KEYS)}`;

const WORK: Readonly<Record<string, Work>> = {
  put: (client) => client.kv.put(anyKey(), 'v'.repeat(Math.random() * 2_000)),
  delete: (client) => client.kv.delete(anyKey()),
  'aborted call': (client) => client.kv.get(anyKey(), { signal: AbortSignal.timeout(0) }).catch(() => delay(1)),
  'new lock': (client, round) => client.mutex(`new/${round}`).run((lock) => lock.assertHeld()),
  'contended lock': (client) => client.mutex('wanted').run(() => delay(1)),
  'aborted acquire': (client) =>
    client
      .mutex('busy')
      .run(() => delay(50), { signal: AbortSignal.timeout(70) })
      .catch(() => undefined),
  watch: async (client) => {
    const signal = AbortSignal.timeout(30);
    try {
      for await (const { revision } of client.watch({ prefix: 'k/' }, { signal })) expect(revision).toBeGreaterThan(0);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  },
};

function heapBytes(): number {
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  return process.memoryUsage().heapUsed;
}

async function keptBytes(endpoint: string): Promise<number> {
  const page = await (await fetch(`http://${endpoint}/metrics`)).text();
  return Number(/^quorate_heap_kept_bytes (\d+)/m.exec(page)?.[1]);
}

it.runIf(needsNightly())(
  'client and member memory does not grow under sustained load',
  { timeout: 2 * (WARM_MS + SOAK_MS) },
  async () => {
    const extraArgs = ['--auto-compaction-mode=periodic', '--auto-compaction-retention=10s'];
    const options = { program: 'quorate', extraArgs, nodeArgs: [`--max-old-space-size=${MEMBER_HEAP_MB}`] } as const;
    await withCluster(options, async (cluster) => {
      await cluster.untilSettled();
      const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
      const client = await connect(endpoints);
      const until = performance.now() + WARM_MS + SOAK_MS;
      const working = Object.values(WORK).map(async (work) => {
        for (let round = 0; performance.now() < until; round += 1) await work(client, round);
      });
      const coming = async (): Promise<void> => {
        for (; performance.now() < until; await delay(1_000)) {
          const other = await connect(endpoints);
          await other.kv.put('other', 'x');
          await other.close();
        }
      };
      const sizes = async (): Promise<readonly number[]> => [
        heapBytes(),
        ...(await Promise.all(endpoints.map(keptBytes))),
      ];
      const done = Promise.all([...working, coming()]);
      await Promise.race([done, delay(WARM_MS)]);
      const before = await sizes();
      await done;
      const after = await sizes();
      console.log(
        `retained heap of the client and the members, in MB: ${[before, after].map((all) => all.map((bytes) => (bytes / 1e6).toFixed(1)).join(' ')).join(' -> ')}`,
      );
      for (const [place, bytes] of after.entries()) expect(bytes - (before[place] ?? 0)).toBeLessThan(GROWTH_BYTES_MAX);
      await client.close();
    });
  },
);
