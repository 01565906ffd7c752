/**
 * Upgrades a running cluster from the previous release to this build and back, one member at a time, while clients of
 * both SDKs write and hold locks. No call may fail. QUORATE_NIGHTLY=1 repeats this ten times. The downgrades follow
 * docs/operations/upgrades.md.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import * as currentSdk from '../../../client/index.ts';
import { beforeAll, describe, expect, it } from 'vitest';
import { runCtl } from '../../ctl/fake-host.ts';
import { type Cluster, withCluster } from '../../harness/cluster.ts';
import { quorateMain, requirePeer } from '../../harness/etcd.ts';
import { runs } from '../../harness/seed.ts';
import { joinIfReplaced, replaceMember } from './downgrade.ts';
import { Load } from './load.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE, releasedSdk } from './old-release.ts';

const run = promisify(execFile);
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
    await withCluster({ program: 'quorate', main: oldMain, argsOf: joinIfReplaced }, async (cluster) => {
      const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
      const load = await Load.start(endpoints, [currentSdk, oldSdk, currentSdk]);
      await load.more(10, 3);
      for (let time = 1; time <= times; time += 1) {
        await upgrade(cluster, load);
        for (const member of cluster.members) {
          await load.throttledDuring(() => replaceMember(cluster, member, oldMain));
          await load.more(10, 3);
        }
      }
      await load.check();
      const { hashes } = await cluster.hashes();
      expect(new Set(Object.values(hashes)).size).toBe(1);
    });
  });

  it('is undone by restoring a backup of this build with the previous release', { timeout: timeoutMs }, async () => {
    await withCluster({ program: 'quorate', main: oldMain }, async (cluster) => {
      const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
      const ctl = (...args: readonly string[]) => runCtl([`--endpoints=${endpoints.join()}`, ...args]);
      const load = await Load.start(endpoints, [currentSdk, oldSdk]);
      await upgrade(cluster, load);
      await load.check();
      const keys = await ctl('get', '', '--prefix');
      expect(keys.output).toContain('turns');
      const backup = `${cluster.members[0]?.spec.dataDir}.db`;
      expect(await ctl('backup', 'save', backup)).toMatchObject({ code: 0 });
      await Promise.all(cluster.members.map((member) => member.stop()));
      for (const { spec } of cluster.members) {
        const own = [
          `--name=${spec.name}`,
          `--data-dir=${spec.dataDir}`,
          `--initial-advertise-peer-urls=${spec.peerUrl}`,
        ];
        const flags = [...own, `--initial-cluster=${spec.initialCluster}`, '--replace'];
        await run(process.execPath, [oldMain, 'restore', backup, ...flags]);
      }
      await Promise.all(cluster.members.map((member) => member.start(oldMain)));
      await expect.poll(() => ctl('health', '--cluster'), { interval: 500 }).toMatchObject({ code: 0 });
      expect((await ctl('get', '', '--prefix')).output).toBe(keys.output);
    });
  });
});

async function upgrade(cluster: Cluster, load: Load): Promise<void> {
  for (const member of cluster.members) {
    expect(await member.stop()).toEqual({ code: 0, signal: null });
    await load.more(10, 3);
    await member.start(quorateMain);
    await load.throttledDuring(() => cluster.untilSettled());
    await load.more(10, 3);
  }
}
