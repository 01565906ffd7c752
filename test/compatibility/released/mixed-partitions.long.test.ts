/** Partition workers of the previous release and of this build share one set, on members of either release. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import * as current from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { Cluster } from '../../harness/cluster.ts';
import { requirePeer } from '../../harness/etcd.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE, releasedSdk } from './old-release.ts';

const COUNT = 12;
const PATIENT = { timeout: 120_000 };
type Version = 'previous' | 'current';
const PAIRS: readonly [Version, Version][] = [
  ['previous', 'current'],
  ['current', 'previous'],
];

describe.runIf(requirePeer('quorate') && needsHistory()).each(['previous', 'current'])('on a %s member', (member) => {
  let cluster: Cluster;
  let released: typeof current;
  let endpoint: string;
  let sets = 0;

  beforeAll(async () => {
    released = await releasedSdk();
    const build = member === 'current' ? {} : { main: await buildRelease(PREVIOUS_RELEASE) };
    cluster = await Cluster.start({ program: 'quorate', size: 1, ...build });
    endpoint = (await cluster.untilSettled()).leader.spec.endpoint;
  }, 600_000);
  afterAll(() => cluster.end());

  /** Returns a new set. It records every start, and each start beside a callback whose signal has not aborted. */
  function createSet() {
    const name = `set-${(sets += 1)}`;
    const starts: number[] = [];
    const overlaps: number[] = [];
    const latest = new Map<number, current.Partition>();

    async function join(version: Version) {
      const sdk = version === 'current' ? current : released;
      const client = await sdk.connect(endpoint, { ...PATIENT, logger: silentLogger });
      onTestFinished(() => client.close({ timeout: 0 }));
      const working = new Set<current.Partition>();
      const work = async (partition: current.Partition): Promise<void> => {
        const { index, signal, token } = partition;
        const before = latest.get(index);
        if (before !== undefined && (!before.signal.aborted || before.token >= token)) overlaps.push(index);
        latest.set(index, partition);
        starts.push(index);
        working.add(partition);
        while (!signal.aborted) {
          sdk.reportProgress(partition);
          await new Promise((resolve) => setTimeout(resolve, 50));
        }
        working.delete(partition);
      };
      void client.partitions(name, { count: COUNT }).run(work, { ttl: 60_000, progressTimeout: 5_000 });
      return { client, working };
    }

    type Worker = Awaited<ReturnType<typeof join>>;
    /** Waits for these shares, and returns the partitions that have started since the last call. */
    async function untilShares(workers: readonly Worker[], shares: readonly number[]): Promise<number[]> {
      await expect.poll(() => workers.map(({ working }) => working.size), PATIENT).toEqual(shares);
      expect(overlaps).toEqual([]);
      return starts.splice(0);
    }
    return { join, untilShares };
  }

  it.each(PAIRS)('a %s worker and a %s worker move only what a join or leave needs', async (older, newer) => {
    const { join, untilShares } = createSet();
    const a = await join(older);
    expect(await untilShares([a], [12])).toHaveLength(12);
    const b = await join(newer);
    expect(await untilShares([a, b], [6, 6])).toHaveLength(6);
    const c = await join(older);
    expect(await untilShares([a, b, c], [4, 4, 4])).toHaveLength(4);
    const d = await join(newer);
    expect(await untilShares([a, b, c, d], [3, 3, 3, 3])).toHaveLength(3);
    await a.client.close();
    expect(await untilShares([b, c, d], [4, 4, 4])).toHaveLength(3);
    await c.client.close();
    expect(await untilShares([b, d], [6, 6])).toHaveLength(4);
  });
});
