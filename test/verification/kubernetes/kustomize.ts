/** The plain manifests, and the procedures that need no Helm. */
import assert from 'node:assert/strict';
import { freezeLeader } from './freeze.ts';
import { guideBlock } from './guide.ts';
import type { Installation } from './installation.ts';
import { backUpAndRestore, expectOneMemberPerNode, type Scenario } from './scenario.ts';

export const kustomize: Scenario = {
  tls: [false, true],
  steps: [
    { name: 'install', run: install },
    { name: 'frozen pod', run: freezeLeader },
    { name: 'restore a local file', isOutage: true, run: restore },
    { name: 'recover from one of 3 volumes', isOutage: true, run: (each) => recover(each, each.hasTls ? 0 : 2, 3) },
    { name: 'recover from one of 5 volumes', isOutage: true, run: (each) => recover(each, each.hasTls ? 1 : 4, 5) },
  ],
};

async function install(installation: Installation): Promise<void> {
  const { hasTls, clientNames } = installation;
  if (hasTls) await installation.createCertificates(clientNames);
  installation.write('overlay/kustomization.yaml', guideBlock('overlay') + (hasTls ? guideBlock('tls-overlay') : ''));
  await installation.guide('apply');
  await expectOneMemberPerNode(installation);
  await installation.startWorkload();
}

async function restore(installation: Installation): Promise<void> {
  await backUpAndRestore(
    installation,
    () => installation.guide('backup-local'),
    () => installation.guide('restore-local'),
  );
}

/** Stops all members, the survivor as the leader so that it has every acknowledged write, and deletes a majority's volumes. */
async function recover(installation: Installation, ordinal: number, count: number): Promise<void> {
  const pod = `quorate-${ordinal}`;
  const lost = Array.from({ length: (count + 1) / 2 }, (_, index) => `data-quorate-${(ordinal + 1 + index) % count}`);
  await installation.shell(`kubectl scale statefulset quorate --replicas=${count}`);
  await installation.expectMembers(count);
  const { workload } = installation;
  assert.ok(workload !== undefined);
  // The members do not stop at the same instant, so the others could acknowledge a write after the survivor has stopped.
  workload.isPaused = true;
  await installation.shell(`
    kubectl exec ${pod} -- quoratectl members lead ${pod}
    kubectl scale statefulset quorate --replicas=0
    kubectl wait --for=delete pods --all --timeout=2m
    kubectl delete pvc ${lost.join(' ')}
    kubectl scale statefulset quorate --replicas=${count}
    kubectl wait --for=create pod/${pod} --timeout=2m
    kubectl wait --for=jsonpath={.status.phase}=Running pod/${pod} --timeout=2m`);
  workload.isPaused = false;
  assert.match(await installation.shell(`kubectl get pod ${pod}`), /0\/1/);
  await installation.guide('recover', { ORDINAL: String(ordinal), COUNT: String(count) });
  await installation.expectMembers(count);
}
