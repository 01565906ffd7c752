/** An upgrade from the chart and image of the previous release. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { guideBlock } from './guide.ts';
import { type Installation, work } from './installation.ts';
import type { Scenario } from './scenario.ts';

export const released: Scenario = {
  tls: [true],
  steps: [
    { name: 'install the released chart', run: install },
    { name: 'upgrade', run: upgrade },
    { name: 'enable authentication', run: enableAuthentication },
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
  await installation.guide('upgrade');
  await installation.expectMembers(3);
  await installation.shell('kubectl exec quorate-0 -- quoratectl doctor');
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
