/** This build refuses the members of 0.10.0, and its log names the remedy: an upgrade with all members stopped. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../client/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { withCluster } from '../../harness/cluster.ts';
import { quorateMain, requirePeer } from '../../harness/etcd.ts';
import { buildRelease, needsHistory, REFUSED_RELEASE } from './old-release.ts';

const REFUSAL = /runs a release before 0\.11\.0.*stop all members, upgrade them together, and start them again/;
const PATIENT = { timeout: 120_000, connectTimeout: 120_000, logger: silentLogger };

describe.runIf(requirePeer('quorate') && needsHistory())('a cluster of 0.10.0', () => {
  it('cannot be upgraded one member at a time, and keeps its keys and locks if all are upgraded together', async () => {
    await withCluster({ program: 'quorate', main: await buildRelease(REFUSED_RELEASE) }, async (cluster) => {
      const { leader, followers } = await cluster.untilSettled();
      const [upgraded = expect.unreachable()] = followers;
      const client = await connect(leader.spec.endpoint, PATIENT);
      onTestFinished(() => client.close({ timeout: 0 }));
      const lock = await client.mutex('export').acquire({ ttl: 600_000 });

      await upgraded.stop();
      await upgraded.start(quorateMain);
      await expect.poll(() => upgraded.logTail(1_000)).toMatch(REFUSAL);
      const { revision } = await client.kv.put('written', 'by the other two members');
      const status = await vi.waitUntil(() => upgraded.status(), { timeout: 60_000 });
      expect(status.revision).toBeLessThan(revision);

      await Promise.all(cluster.members.map((member) => member.stop()));
      await Promise.all(cluster.members.map((member) => member.start(quorateMain)));
      await cluster.untilSettled();
      expect((await upgraded.client.range({ key: 'written' })).kvs).toMatchObject([
        { value: 'by the other two members' },
      ]);
      expect(await client.txn().require(lock).commit()).toMatchObject({ ok: true });
    });
  });
});
