/** Members of the previous release and of this build derive the same cluster ID. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { memberArguments, planMembers, quorateMain, untilServing } from '../../harness/etcd.ts';
import { startProcess } from '../../harness/process.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE } from './old-release.ts';

it.runIf(needsHistory()).each([1, 2])(
  'three members, %i of them of the previous release, bootstrap one cluster, which keeps its ID after the upgrade',
  { timeout: 600_000 },
  async (oldCount) => {
    const oldMain = await buildRelease(PREVIOUS_RELEASE);
    const root = await mkdtemp(join(tmpdir(), 'quorate-mixed-bootstrap-'));
    onTestFinished(() => rm(root, { recursive: true }));
    const specs = await planMembers(3, root);
    const ids = new Set<string>();
    for (const first of [oldMain, quorateMain]) {
      const members = specs.map(async (spec, at) => {
        const args = [at < oldCount ? first : quorateMain, ...memberArguments(spec)];
        const member = await startProcess({ command: process.execPath, args, logFile: spec.logFile });
        onTestFinished(async () => {
          await member.stop();
        });
        await untilServing(member, spec.endpoint);
        const client = await connect(spec.endpoint, { timeout: 60_000, connectTimeout: 60_000 });
        await client.kv.put(spec.name, 'v');
        ids.add((await client.admin.maintenance.status()).header.clusterId);
        await client.close();
        return member;
      });
      await Promise.all((await Promise.all(members)).map((member) => member.stop()));
    }
    expect(ids.size).toBe(1);
  },
);
