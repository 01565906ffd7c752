/** `--force-new-cluster` raises the revision and fencing tokens outside the log, and members of the previous release must get them. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { memberArguments, type MemberSpec, planMembers, quorateMain, untilServing } from '../../harness/etcd.ts';
import { startProcess } from '../../harness/process.ts';
import { buildRelease, needsHistory, PREVIOUS_RELEASE } from './old-release.ts';
import { StoreView } from './store-view.ts';

const PATIENT = { timeout: 60_000, connectTimeout: 60_000 };

async function start(main: string, spec: MemberSpec, ...flags: readonly string[]) {
  const args = [main, ...memberArguments(spec), ...flags];
  const member = await startProcess({ command: process.execPath, args, logFile: spec.logFile });
  onTestFinished(async () => {
    await member.stop();
  });
  await untilServing(member, spec.endpoint);
  return member;
}

it.runIf(needsHistory())(
  'a member of the previous release joins a forced cluster, and computes the same fencing tokens',
  { timeout: 600_000 },
  async () => {
    const oldMain = await buildRelease(PREVIOUS_RELEASE);
    const root = await mkdtemp(join(tmpdir(), 'quorate-forced-cluster-'));
    onTestFinished(() => rm(root, { recursive: true }));
    const [first, second] = (await planMembers(2, root)) as [MemberSpec, MemberSpec];
    const alone = { ...first, initialCluster: `${first.name}=${first.peerUrl}` };
    await (await start(oldMain, alone)).stop();
    await start(quorateMain, alone, '--force-new-cluster');
    const client = await connect(first.endpoint, PATIENT);
    onTestFinished(() => client.close());
    await client.admin.members.add([second.peerUrl]);
    await start(oldMain, second, '--initial-cluster-state=existing');
    const { token } = await client.mutex('m').acquire();
    expect(token).toBeGreaterThan(10 ** 12);
    const view = new StoreView(second.endpoint);
    onTestFinished(() => view.close());
    await expect.poll(() => view.grants(), PATIENT).toMatchObject([{ granted: [{ token }] }]);
  },
);
