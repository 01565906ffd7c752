/** `quoratectl events`, `doctor` and the console against members of the previous release, before and during an upgrade. */
import { describe, expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import type { Table, ViewReply } from '../../../console/protocol.ts';
import { runCtl } from '../../ctl/fake-host.ts';
import { isCriticalOnlyForLatency } from '../../harness/busy-machine.ts';
import { type ClusterMember, withCluster } from '../../harness/cluster.ts';
import { quorateMain, requirePeer } from '../../harness/etcd.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE } from './old-release.ts';

async function ctl({ spec }: ClusterMember, line: string): Promise<string> {
  const { output, errors, code } = await runCtl(line.split(' '), { environment: { QUORATE_ENDPOINTS: spec.endpoint } });
  expect(code, output + errors).toBe(isCriticalOnlyForLatency(output) ? 1 : 0);
  return output;
}

async function blocksOf({ spec }: ClusterMember, screen: string, params = {}): Promise<readonly unknown[]> {
  const request = { method: 'POST', headers: { 'quorate-console': '1' }, body: JSON.stringify(params) };
  const response = await fetch(`http://${spec.endpoint}/console/api/view/${screen}`, request);
  expect(response.status).toBe(200);
  return ((await response.json()) as ViewReply).screen?.blocks ?? [];
}

/** Forces a lock, adds a role, and stores a dead letter, all with this name. */
async function stage(member: ClusterMember, name: string): Promise<void> {
  const client = await connect(member.spec.endpoint, { name: 'deploy-7', timeout: 60_000 });
  try {
    const { token } = await client.mutex(name).acquire();
    await ctl(member, `locks force ${name} --token ${token}`);
    await client.admin.roles.add(name);
    await client.kv.put(`queue/${name}/dead/a/1`, '{"id":"a","failures":1,"losses":0,"error":"full"}\n1');
  } finally {
    await client.close();
  }
}

describe.runIf(requirePeer('quorate') && needsHistory())('diagnosis with members of the previous release', () => {
  it('lists each event once, and finds stuck work', async () => {
    await withCluster({ program: 'quorate', main: await buildRelease(PREVIOUS_RELEASE) }, async (cluster) => {
      const [old, upgraded] = cluster.members as [ClusterMember, ClusterMember];
      const members = cluster.members.map(({ name }) => name);
      const events = async (name: string) =>
        JSON.parse(await ctl(old, 'events -o json')).filter(({ names = '' }) => names.includes(name));
      const once = ['grant-forced', 'users-changed'].map((kind) => ({ kind, members }));

      await stage(old, 'before');
      await expect.poll(() => events('before')).toMatchObject(once);

      await upgraded.stop();
      await upgraded.start(quorateMain);
      await cluster.untilSettled();
      await stage(old, 'during');
      await expect.poll(() => events('during')).toMatchObject(once);
      expect((await events('during'))[0]).toMatchObject({ lock: 'mutex/during', client: 'deploy-7' });
      expect(await events('before')).toHaveLength(2);
      await expect.poll(() => ctl(old, 'doctor')).toMatch(/queues show before/);

      const [table] = (await blocksOf(upgraded, 'events', { search: 'during' })) as Table[];
      expect(table?.rows).toHaveLength(2);
      const overview = JSON.stringify(await blocksOf(upgraded, 'overview'));
      expect(overview).toMatch(/3 of 3 members reachable.*dead letter.*Locks lost.*mutex\/during.*deploy-7/);
    });
  });
});
