/**
 * Upgrades a running cluster from each release to the current code and back, one member at a time, while clients of
 * both SDKs write and hold locks. No call may fail. QUORATE_NIGHTLY=1 repeats this ten times.
 */
import * as currentSdk from '@quorate/client';
import { beforeAll, describe, expect, it } from 'vitest';
import { type Cluster, withCluster } from '../../harness/cluster.js';
import { quorateMain, requirePeer } from '../../harness/etcd.js';
import { runs } from '../../harness/seed.js';
import { runReleasedProgram } from './released-data.js';
import { Load } from './load.js';
import { buildRelease, needsHistory, releasedSdk, RELEASES } from './old-release.js';

const buildTimeoutMs = 600_000;
const times = runs({ always: 1, nightly: 10 });
const timeoutMs = 300_000 * times;

describe.runIf(requirePeer('quorate') && needsHistory()).each(RELEASES)(
  'a rolling upgrade from release %s',
  (release) => {
    let oldMain = '';
    let oldSdk: typeof currentSdk;
    beforeAll(async () => {
      oldMain = await buildRelease(release);
      oldSdk = await releasedSdk(release);
    }, buildTimeoutMs);

    it('loses no write and fails no request, and neither does the rollback', { timeout: timeoutMs }, async () => {
      await withCluster({ program: 'quorate', main: oldMain }, async (cluster) => {
        const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
        const load = await Load.start(endpoints, [currentSdk, oldSdk, currentSdk]);
        await load.more(10, 3);
        for (let time = 1; time <= times; time += 1) {
          await changeRelease(cluster, quorateMain, load);
          if (time === 1) {
            expect(await load.throttledDuring(() => runReleasedProgram(endpoints, 'both'))).toContain('as promised');
          }
          await changeRelease(cluster, oldMain, load);
        }
        await load.check();
        const { hashes } = await cluster.hashes();
        expect(new Set(Object.values(hashes)).size).toBe(1);
      });
    });
  },
);

async function changeRelease(cluster: Cluster, main: string, load: Load): Promise<void> {
  for (const member of cluster.members) {
    expect(await member.stop()).toEqual({ code: 0, signal: null });
    await load.more(10, 3);
    await member.start(main);
    await load.throttledDuring(() => cluster.untilSettled());
    await load.more(10, 3);
  }
}
