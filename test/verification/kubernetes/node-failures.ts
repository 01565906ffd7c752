/** Maintenance and failures of nodes, with the chart's defaults and volumes that are local to a node. */
import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { guideBlock } from './guide.ts';
import { whileHolding } from './holders.ts';
import type { Installation } from './installation.ts';
import { addNode, disconnect, powerOff, reconnect } from './node.ts';
import { expectOneMemberPerNode, PODS, type Scenario } from './scenario.ts';
import { VERSION } from './scenario-names.ts';

const WRITE_GAP_MS_MAX = 5_000;
/** Twice the default TTL, and less than Kubernetes needs to remove the pods of a silent node from a Service. */
const STILL_LISTED_MS = 20_000;
const OUTAGE_MS = 60_000;

export const nodeFailures: Scenario = {
  tls: [false],
  steps: [
    { name: 'install', run: install },
    { name: 'drain each node', run: drainEach },
    { name: 'drain two nodes at once', run: drainTwo },
    ...['quorate-1', 'quorate-0'].flatMap((pod) => [
      { name: `silent node of the leader ${pod}`, run: (each: Installation) => silenceLeader(each, pod) },
      { name: `replace the node of ${pod}`, run: (each: Installation) => replaceNode(each, pod) },
    ]),
    { name: 'two silent nodes', isOutage: true, run: silenceTwo },
  ],
};

async function install(installation: Installation): Promise<void> {
  // The scheduler prefers idle nodes, which would spread the members without the chart's help.
  const resources = { requests: { cpu: '1' } };
  const container = { name: 'busy', image: `localhost/quorate:${VERSION}`, command: ['sleep', 'infinity'], resources };
  const spec = { nodeName: 'node-1', terminationGracePeriodSeconds: 0, containers: [container] };
  installation.write('busy.json', JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'busy' }, spec }));
  await installation.shell('kubectl create --namespace default -f busy.json');
  installation.write('values.yaml', `${guideBlock('values')}persistence: { storageClass: local }\n`);
  await installation.guide('install');
  await installation.shell('kubectl delete --namespace default -f busy.json');
  await expectOneMemberPerNode(installation);
  await installation.startWorkload();
}

async function drainEach(installation: Installation): Promise<void> {
  for (const pod of PODS) {
    const node = await installation.nodeOf(pod);
    await installation.guide('drain', { NODE: node, TIMEOUT: '2m' });
    await installation.guide('uncordon', { NODE: node });
    await installation.expectMembers(3);
  }
}

async function drainTwo(installation: Installation): Promise<void> {
  const nodes = await Promise.all(PODS.slice(1).map((pod) => installation.nodeOf(pod)));
  const drains = await Promise.allSettled(nodes.map((NODE) => installation.guide('drain', { NODE, TIMEOUT: '25s' })));
  const pods = await installation.shell('kubectl get pods --no-headers');
  for (const NODE of nodes) await installation.guide('uncordon', { NODE });
  const errors = drains.flatMap((drain) => (drain.status === 'rejected' ? [String(drain.reason)] : []));
  assert.equal(errors.length, 1, errors.join());
  assert.match(errors.join(), /would violate the pod's disruption budget/);
  assert.equal(pods.match(/1\/1 +Running/g)?.length, 2, pods);
  await installation.expectMembers(3);
}

async function silenceLeader(installation: Installation, pod: string): Promise<string> {
  const beside = PODS.filter((other) => other !== pod);
  return whileHolding(installation, { beside, gapMsMax: WRITE_GAP_MS_MAX }, async () => {
    await installation.shell(`kubectl exec ${pod} -- quoratectl members lead ${pod}`);
    await disconnect(await installation.nodeOf(pod));
    await delay(STILL_LISTED_MS);
    const ready = await installation.shell(
      `kubectl get endpointslices -l kubernetes.io/service-name=quorate -o jsonpath='{..conditions.ready}'`,
    );
    assert.equal(ready, 'true true true', 'the Service still lists the silent pod');
  });
}

async function replaceNode(installation: Installation, pod: string): Promise<void> {
  const before = await installation.voters('quorate-2');
  const node = await installation.nodeOf(pod);
  await powerOff(node);
  await addNode();
  await installation.guide('replace-node', { NODE: node, POD: pod });
  await expectOneMemberPerNode(installation);
  assert.notEqual((await installation.voters())[pod], before[pod], 'the member has a new ID');
}

async function silenceTwo(installation: Installation): Promise<string> {
  const [survivor, ...others] = PODS;
  const nodes = await Promise.all(others.map((pod) => installation.nodeOf(pod)));
  return whileHolding(installation, { beside: [survivor], options: { outageGrace: 120_000 } }, async () => {
    await Promise.all(nodes.map(disconnect));
    await delay(OUTAGE_MS);
    await Promise.all(nodes.map(reconnect));
    await installation.shell('kubectl wait --for=condition=Ready pods --all --timeout=2m');
    await installation.expectMembers(3);
  });
}
