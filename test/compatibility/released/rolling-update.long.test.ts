/**
 * Upgrades a running cluster from the previous release to this build and back, one member at a time, while clients of
 * both SDKs write and hold locks. No call may fail. QUORATE_NIGHTLY=1 repeats this ten times.
 */
import * as currentSdk from '../../../client/index.ts';
import { beforeAll, describe, expect, it } from 'vitest';
import { type Cluster, withCluster } from '../../harness/cluster.ts';
import { quorateMain, requirePeer } from '../../harness/etcd.ts';
import { runs } from '../../harness/seed.ts';
import { Load } from './load.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE, releasedSdk } from './old-release.ts';

const buildTimeoutMs = 600_000;
const times = runs({ always: 1, nightly: 10 });
const timeoutMs = 300_000 * times;

describe.runIf(requirePeer('quorate') && needsHistory())('a rolling upgrade from the previous release', () => {
  let oldMain = '';
  let oldSdk: typeof currentSdk;
  beforeAll(async () => {
    oldMain = await buildRelease(PREVIOUS_RELEASE);
    oldSdk = await releasedSdk();
  }, buildTimeoutMs);

  it('loses no write or lock and fails no request, and neither does the rollback', { timeout: timeoutMs }, async () => {
    await withCluster({ program: 'quorate', main: oldMain }, async (cluster) => {
      const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
      const load = await Load.start(endpoints, [currentSdk, oldSdk, currentSdk]);
      await load.more(10, 3);
      for (let time = 1; time <= times; time += 1) {
        await changeRelease(cluster, quorateMain, load);
        await changeRelease(cluster, oldMain, load);
      }
      await load.check();
      const { hashes } = await cluster.hashes();
      expect(new Set(Object.values(hashes)).size).toBe(1);
    });
  });
});

async function changeRelease(cluster: Cluster, main: string, load: Load): Promise<void> {
  for (const member of cluster.members) {
    expect(await member.stop()).toEqual({ code: 0, signal: null });
    await load.more(10, 3);
    await member.start(main);
    await load.throttledDuring(() => cluster.untilSettled());
    await load.more(10, 3);
  }
}
