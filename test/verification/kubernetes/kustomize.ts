/** The plain manifests, and the procedures that need no Helm. */
import assert from 'node:assert/strict';
import { freezeLeader } from './freeze.js';
import { guideBlock } from './guide.js';
import type { Installation } from './installation.js';
import { backUpAndRestore, type Scenario } from './scenario.js';

export const kustomize: Scenario = {
  tls: [false, true],
  steps: [
    { name: 'install', run: install },
    { name: 'frozen pod', run: freezeLeader },
    { name: 'restore a local file', isOutage: true, run: restore },
    { name: 'recover from a single volume', isOutage: true, run: recover },
  ],
};

async function install(installation: Installation): Promise<void> {
  const { hasTls, clientNames } = installation;
  if (hasTls) await installation.createCertificates(clientNames);
  installation.write('overlay/kustomization.yaml', guideBlock('overlay') + (hasTls ? guideBlock('tls-overlay') : ''));
  await installation.guide('apply');
  await installation.expectMembers(3);
  await installation.startWorkload();
}

async function restore(installation: Installation): Promise<void> {
  await backUpAndRestore(
    installation,
    () => installation.guide('backup-local'),
    () => installation.guide('restore-local'),
  );
}

/** Stops all members, `quorate-0` as the leader so that it has every acknowledged write, and deletes two volumes. */
async function recover(installation: Installation): Promise<void> {
  await installation.shell(`
    kubectl exec quorate-0 -- quoratectl members lead quorate-0
    kubectl scale statefulset quorate --replicas=0
    kubectl wait --for=delete pod/quorate-0 pod/quorate-1 pod/quorate-2 --timeout=2m
    kubectl delete pvc data-quorate-1 data-quorate-2
    kubectl scale statefulset quorate --replicas=3
    kubectl wait --for=create --for=jsonpath={.status.phase}=Running pod/quorate-0 --timeout=2m`);
  assert.match(await installation.shell('kubectl get pod quorate-0'), /0\/1/);
  await installation.guide('recover');
  await installation.expectMembers(3);
}
