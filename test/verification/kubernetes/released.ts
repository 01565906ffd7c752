/** An upgrade from the released chart and image, with the certificates that their guide required. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { guideBlock } from './guide.js';
import { type Installation, work } from './installation.js';
import { replaceVolume, type Scenario } from './scenario.js';

export const released: Scenario = {
  tls: [true],
  steps: [
    { name: 'install the released chart', run: install },
    { name: 'upgrade', run: upgrade },
    { name: 'switch the engine of one member', run: switchEngine },
    { name: 'delete the release and its data', isOutage: true, run: remove },
  ],
};

const engineOf = async (installation: Installation, pod: string): Promise<string | undefined> =>
  (await installation.logged(pod, 'storage engine'))['engine'];

async function install(installation: Installation): Promise<void> {
  await installation.createCertificates(['quorate', '*.quorate-headless']);
  installation.write('values.yaml', guideBlock('values') + guideBlock('tls-values'));
  await installation.shell(`helm install quorate ${join(work, 'released/deploy/helm/quorate')} -f values.yaml --wait`);
  await installation.startWorkload('quorate');
}

async function upgrade(installation: Installation): Promise<void> {
  await installation.guide('upgrade');
  // The upgrade steps for 0.1.0 require this wait for DNS caches.
  await installation.shell('sleep 30');
  await installation.expectMembers(3);
  await installation.shell('kubectl exec quorate-0 -- quoratectl doctor');
  assert.equal(await engineOf(installation, 'quorate-2'), 'classic-level');
}

async function switchEngine(installation: Installation): Promise<void> {
  await replaceVolume(installation, 'quorate-2');
  assert.equal(await engineOf(installation, 'quorate-2'), 'rocksdb');
}

async function remove(installation: Installation): Promise<void> {
  await installation.workload?.stop();
  installation.workload = undefined;
  await installation.guide('uninstall');
  await installation.guide('delete-volumes');
  assert.equal(await installation.shell('kubectl get pods,pvc -o name'), '');
}
