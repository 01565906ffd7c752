/** The life of a Helm release. The installation with TLS also has authentication. */
import assert from 'node:assert/strict';
import { guideBlock } from './guide.ts';
import type { Installation } from './installation.ts';
import {
  backUpAndRestore,
  diagnoseFromOutside,
  expectOneMemberPerNode,
  PODS,
  replaceVolume,
  type Scenario,
} from './scenario.ts';

/** A restarted member must know the leader this soon after its process has started. */
const REJOIN_MS_MAX = 3_000;

export const helm: Scenario = {
  tls: [false, true],
  steps: [
    { name: 'install', run: install },
    { name: 'diagnose from another namespace', run: (each) => diagnoseFromOutside(each) },
    { name: 'scale to 5', run: (each) => scale(each, 5) },
    { name: 'scale to 3', run: (each) => scale(each, 3) },
    { name: 'rolling update', isSerial: true, run: rollingUpdate },
    { name: 'lost volume', run: (each) => replaceVolume(each, 'quorate-1') },
    { name: 'drain', isSerial: true, run: drain },
    { name: 'scale to 0 and back', isOutage: true, run: stopAndResume },
    { name: 'uninstall 5, install 3', isOutage: true, run: reinstall },
    { name: 'backup and restore', isOutage: true, run: restore },
  ],
};

async function install(installation: Installation): Promise<void> {
  const values = ['values', 'backup-values'];
  await installation.guide('backup-claim');
  if (installation.hasTls) {
    await installation.createCertificates(installation.clientNames);
    await installation.guide('auth-secret');
    values.push('tls-values', 'auth-values');
  }
  installation.write('values.yaml', values.map((name) => guideBlock(name)).join(''));
  await installation.guide('install');
  await installation.expectMembers(3);
  const status = await installation.shell('kubectl exec quorate-0 -- quoratectl auth status -o json');
  assert.match(status, installation.hasTls ? /true/ : /false/);
  await installation.startWorkload();
}

async function scale(installation: Installation, count: number): Promise<void> {
  await installation.guide('scale', { COUNT: String(count) });
  await installation.expectMembers(count);
}

async function rollingUpdate(installation: Installation): Promise<string> {
  await installation.guide('restart');
  await installation.expectMembers(3);
  const timeOf = async (pod: string, message: string): Promise<number> =>
    new Date((await installation.logged(pod, message))['time'] ?? '').getTime();
  const times = PODS.map(async (pod) => (await timeOf(pod, 'leader known')) - (await timeOf(pod, 'starting')));
  const slowestMs = Math.max(...(await Promise.all(times)));
  if (!(slowestMs <= REJOIN_MS_MAX))
    installation.missedLimits.push(`a member rejoined ${slowestMs} ms after its start`);
  return `slowest rejoin ${slowestMs} ms`;
}

/** The evicted member moves with its volume to the node of another member. */
async function drain(installation: Installation): Promise<void> {
  await installation.expectMembers(3);
  const node = await installation.nodeOf('quorate-0');
  await installation.guide('drain', { NODE: node, TIMEOUT: '3m' });
  await installation.expectMembers(3);
  await installation.guide('uncordon', { NODE: node });
  const report = await installation.shell('kubectl exec quorate-0 -- quoratectl doctor -o json');
  const advice = /kubectl delete pod quorate-\d/.exec(report)?.[0];
  assert.ok(advice !== undefined, 'doctor reports the shared node');
  await installation.shell(advice);
  await expectOneMemberPerNode(installation);
}

async function stopAndResume(installation: Installation): Promise<void> {
  const before = await installation.voters();
  await scale(installation, 0);
  await scale(installation, 3);
  assert.deepEqual(await installation.voters(), before);
}

async function reinstall(installation: Installation): Promise<void> {
  await scale(installation, 5);
  await installation.guide('uninstall');
  await installation.guide('install');
  await installation.expectMembers(3);
  await installation.shell('kubectl delete pvc data-quorate-3 data-quorate-4');
}

async function restore(installation: Installation): Promise<void> {
  let file = '';
  const backUp = async (): Promise<void> => {
    file = (await installation.guide('backup-now')).match(/quorate-\S+\.db\b/g)?.at(-1) ?? '';
  };
  await backUpAndRestore(installation, backUp, async () => {
    const old = await installation.voters();
    await installation.guide('restore-stop');
    await assert.rejects(installation.guide('restore', { FILE: 'missing.db' }), /quorate-restore/);
    assert.match(await installation.shell('kubectl logs job/quorate-restore'), /missing\.db/);
    assert.equal(await installation.shell('kubectl get statefulset quorate -o jsonpath={.spec.replicas}'), '0');
    await installation.guide('restore-cancel');
    await installation.expectMembers(3);
    assert.deepEqual(await installation.voters(), old);
    assert.match(await installation.shell('kubectl exec quorate-0 -- quoratectl get after-backup'), /value/);

    await installation.guide('restore-stop');
    // Run only the guide's first command, so that the old volumes still exist.
    await installation.shell(guideBlock('restore', { FILE: file }).split('&&')[0] ?? '');
    await assert.rejects(scale(installation, 3), /kubectl delete pvc --namespace \S+ data-quorate-1 data-quorate-2/);
    await installation.guide('restore', { FILE: file });
  });
  // The value stays set, and must not restore again.
  const before = await installation.voters();
  await scale(installation, 3);
  assert.deepEqual(await installation.voters(), before);
}
