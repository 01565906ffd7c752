/** An upgrade from the chart and image of the previous release, and both ways back to that image. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { until } from '../../harness/cluster.ts';
import { guideBlock } from './guide.ts';
import { type Installation, work } from './installation.ts';
import { PODS, replaceVolume, type Scenario } from './scenario.ts';
import { RELEASED, VERSION } from './scenario-names.ts';

/** For this long, CoreDNS can return the former address of a restarted pod. */
const DNS_CACHE_MS = 30_000;

export const released: Scenario = {
  tls: [true],
  steps: [
    { name: 'install the released chart', run: install },
    { name: 'upgrade', run: upgrade },
    { name: 'roll back with Helm', run: (each) => rollBack(each, 'roll-back') },
    { name: 'upgrade again', run: upgrade },
    { name: 'enable authentication', run: enableAuthentication },
    { name: 'roll back with kubectl', run: (each) => rollBack(each, 'roll-back-patch') },
    { name: 'delete the release and its data', isOutage: true, run: remove },
  ],
};

async function install(installation: Installation): Promise<void> {
  await installation.createCertificates(installation.clientNames);
  installation.write('values.yaml', guideBlock('values') + guideBlock('tls-values'));
  await installation.shell(`helm install quorate ${join(work, 'released/deploy/helm/quorate')} -f values.yaml --wait`);
  await installation.startWorkload('quorate');
}

async function upgrade(installation: Installation): Promise<void> {
  const before = await installation.voters();
  await installation.guide('upgrade');
  await installation.expectMembers(3);
  assert.deepEqual(await installation.voters(), before, 'the members have kept their data');
  for (const pod of PODS) {
    assert.equal(await releaseOf(installation, pod), VERSION);
    assert.match(await installation.shell(`kubectl logs ${pod}`), /the data directory is converted/);
  }
  await installation.shell('kubectl exec quorate-0 -- quoratectl doctor');
}

/** `block` names the guide's command that gives one pod the old image. */
async function rollBack(installation: Installation, block: string): Promise<void> {
  for (const [ordinal, pod] of [...PODS.entries()].toReversed()) {
    const health = () => installation.shell('kubectl exec quorate-0 -- quoratectl health --cluster');
    // After a timeout, one more attempt fails with the command's output.
    await until('healthy members', 2 * DNS_CACHE_MS, () => health().catch(() => undefined)).catch(health);
    await installation.guide(block, { ORDINAL: String(ordinal) });
    await replaceVolume(installation, pod);
    assert.deepEqual(
      await Promise.all(PODS.map((each) => releaseOf(installation, each))),
      PODS.map((_, place) => (place < ordinal ? VERSION : RELEASED.version)),
    );
  }
  await installation.shell('kubectl exec quorate-0 -- quoratectl doctor');
}

async function releaseOf(installation: Installation, pod: string): Promise<string | undefined> {
  return (await installation.logged(pod, 'starting'))['version'];
}

/** The workload gets its credentials first, as the guide requires of applications. */
async function enableAuthentication(installation: Installation): Promise<void> {
  await installation.guide('auth-secret');
  await installation.workload?.stop();
  await installation.startWorkload('quorate');
  await installation.guide('auth-enable');
  await installation.expectMembers(3);
  assert.match(await installation.shell('kubectl exec quorate-0 -- quoratectl auth status -o json'), /true/);
}

async function remove(installation: Installation): Promise<void> {
  await installation.workload?.stop();
  installation.workload = undefined;
  await installation.guide('uninstall');
  await installation.guide('delete-volumes');
  assert.equal(await installation.shell('kubectl get pods,pvc -o name'), '');
}
