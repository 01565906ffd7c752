/** Renders the chart with helm and the manifests with kubectl, and validates both against the Kubernetes schemas. */
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { Authority } from '../harness/certificates.js';
import { configOf } from './config-of.js';
import { installKubernetesTools, type Manifest } from './kubernetes-tools.js';
import { brokenRules, type KubernetesObject, type StatefulSet } from './manifest-rules.js';

const deploy = resolve(import.meta.dirname, '../../deploy');
const ownChart = join(deploy, 'helm/quorate');
const scratch = await mkdtemp(join(tmpdir(), 'quorate-deploy-'));
const authority = new Authority();
const tools = await installKubernetesTools(scratch);

afterAll(() => Promise.all([scratch, authority.folder].map((folder) => rm(folder, { recursive: true, force: true }))));

type Rendered = KubernetesObject & Manifest;

function objectsIn(text = ''): Rendered[] {
  return parseAllDocuments(text).map((document) => document.toJS());
}

async function render(chart: string, ...args: readonly string[]): Promise<Rendered[]> {
  return objectsIn(await tools?.helm('template', 'quorate', chart, ...args));
}

async function setOf(chart: string, ...args: readonly string[]): Promise<StatefulSet> {
  const set = (await render(chart, ...args)).find(({ kind }) => kind === 'StatefulSet');
  if (set?.kind !== 'StatefulSet') throw new Error('the chart has no StatefulSet');
  return set.spec;
}

/** Sets every chart value that is empty by default. */
const everyValue = `
image: { digest: 'sha256:${'0'.repeat(64)}' }
imagePullSecrets: [{ name: registry }]
persistence: { storageClass: fast, accessMode: ReadWriteOncePod, whenDeleted: Delete }
service: { type: LoadBalancer, annotations: { example.com/internal: 'true' } }
tls: { clientSecret: quorate-clients, peerSecret: quorate-members }
networkPolicy: { clients: [{ namespaceSelector: { matchLabels: { team: billing } } }] }
nodeSelector: { disk: nvme }
tolerations: [{ key: dedicated, operator: Exists, effect: NoSchedule }]
affinity: { nodeAffinity: {} }
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: rack
    whenUnsatisfiable: DoNotSchedule
    labelSelector: { matchLabels: { app.kubernetes.io/name: quorate } }
priorityClassName: high
podAnnotations: { example.com/team: billing }
extraArgs: [--log-level=debug]
extraEnv: [{ name: UV_THREADPOOL_SIZE, value: '32' }]
`;

describe.skipIf(tools === undefined)('deploy/', () => {
  it('has a chart that helm finds in order', async () => {
    expect(await tools?.helm('lint', '--strict', ownChart)).toContain('0 chart(s) failed');
  });

  it('has a chart that Kubernetes understands, with few values and with all', async () => {
    const values = join(scratch, 'values.yaml');
    await writeFile(values, everyValue);
    // `helm upgrade --reuse-values` can pass the values of an older chart that had no `tls` key.
    for (const args of [[], ['--values', values], ['--set', 'leaveOnScaleDown=false'], ['--set', 'tls=null']]) {
      const objects = await render(ownChart, ...args);
      expect(brokenRules(objects)).toEqual([]);
      expect(await tools?.validationErrors(objects)).toBe('');
    }
  });

  it('has equal objects for kubectl and for helm', async () => {
    const byKubectl = objectsIn(await tools?.kubectl('kustomize', join(deploy, 'kubernetes')));
    expect(comparable(await render(ownChart))).toEqual(comparable(byKubectl));
  });

  it('starts members with the certificates of its Secrets', async () => {
    const secrets = ['--set', 'tls.clientSecret=clients,tls.peerSecret=members'];
    const { template } = await setOf(ownChart, ...secrets);
    const mounted = join(scratch, 'etc');
    for (const folder of ['client', 'peer']) {
      await mkdir(join(mounted, folder), { recursive: true });
      const { cert, key } = authority.issue('quorate-0');
      const files = { 'tls.crt': cert, 'tls.key': key, 'ca.crt': authority.cert };
      for (const [name, text] of Object.entries(files)) await writeFile(join(mounted, folder, name), text);
    }
    const args = template.spec.containers[0].args.map((arg) => arg.replace('/etc/quorate', mounted));
    const config = configOf(args, { QUORATE_NAME: 'quorate-0' });
    expect(config.advertiseClientUrls.map(({ url }) => url)).toEqual(['https://quorate-0.quorate-headless:2379']);
    expect(config.initialCluster.flatMap(({ peerUrls }) => peerUrls).toSorted()).toEqual(
      [0, 1, 2].map((number) => `https://quorate-${number}.quorate-headless:2380`),
    );
    expect(config.clientTls.trustedCaFile).toBe(join(mounted, 'client/ca.crt'));
    const withPasswords = await setOf(ownChart, ...secrets, '--set', 'tls.clientCertAuth=false');
    expect(JSON.stringify(withPasswords)).not.toContain('--trusted-ca-file');
  });

  it('has its members scraped as those of etcd, where that is wanted', async () => {
    const wanted = ['--set', 'serviceMonitor.enabled=true,serviceMonitor.labels.release=prometheus'];
    const before = await render(ownChart);
    const [monitor, ...others] = (await render(ownChart, ...wanted)).filter(
      (object) => !before.some(({ kind, metadata }) => kind === object.kind && metadata.name === object.metadata.name),
    );
    expect(others).toEqual([]);
    expect(monitor).toMatchObject({
      apiVersion: 'monitoring.coreos.com/v1',
      kind: 'ServiceMonitor',
      metadata: { labels: { release: 'prometheus' } },
      spec: {
        selector: { matchLabels: { 'app.kubernetes.io/instance': 'quorate' } },
        endpoints: [{ port: 'metrics', relabelings: [{ targetLabel: 'job', replacement: 'quorate-etcd' }] }],
      },
    });
  });

  it('has the alerts of deploy/monitoring, where they are wanted', async () => {
    const wanted = ['--set', 'prometheusRule.enabled=true,prometheusRule.labels.release=prometheus'];
    const rules = (await render(ownChart, ...wanted)).filter(({ kind }) => String(kind) === 'PrometheusRule');
    const [spec] = objectsIn(await readFile(join(deploy, 'monitoring/quorate-alerts.yaml'), 'utf8'));
    expect(rules).toMatchObject([{ metadata: { labels: { release: 'prometheus' } }, spec }]);
    expect((await render(ownChart)).map(({ kind }) => String(kind))).not.toContain('PrometheusRule');
  });

  it('restarts no pod when the number of replicas or the version of the chart changes', async () => {
    const first = await setOf(ownChart);
    const nextChart = await chartWith(/^version: .*$/m, 'version: 7.0.0');
    for (const chart of [ownChart, nextChart]) {
      for (const replicas of [1, 3, 5]) {
        const next = await setOf(chart, '--set', `replicaCount=${replicas}`);
        expect(next).toEqual({ ...first, replicas });
      }
    }
  });

  it('can be updated to a new release: only the image changes', async () => {
    const first = await setOf(ownChart);
    const next = await setOf(await chartWith(/^appVersion: .*$/m, 'appVersion: 7.0.0'));
    expect(JSON.stringify(next)).toContain('quorate:7.0.0');
    expect(JSON.parse(JSON.stringify(next).replaceAll('quorate:7.0.0', 'quorate:0.2.0'))).toEqual(first);
  });

  it.each([
    'replicas=3',
    'replicaCount=three',
    'foundingSize=0',
    'image.digest=latest',
    'persistence.size=8GB',
    'persistence.accessMode=ReadWriteMany',
    'extraArgs[0]=log-level',
  ])('has a chart that refuses the value %s', async (value) => {
    await expect(render(ownChart, '--set', value)).rejects.toThrow("values don't meet the specifications");
  });

  it.each([
    ['"replicas":3', '"replicas":"3"', 'replicas'],
    ['"Parallel"', '"AllAtOnce"', 'podManagementPolicy'],
    ['"serviceName"', '"servicename"', 'servicename'],
    ['"whenUnsatisfiable":"ScheduleAnyway",', '', 'whenUnsatisfiable'],
    ['"storage":"8Gi"', '"storage":"8 GB"', 'storage'],
    ['"readOnlyRootFilesystem"', '"readonlyRootFilesystem"', 'readonlyRootFilesystem'],
  ])('would not pass with a mistake in %s', async (right, wrong, finding) => {
    const text = JSON.stringify(await render(ownChart));
    const mistaken = text.replace(right, wrong);
    expect(mistaken).not.toBe(text);
    expect(await tools?.validationErrors(JSON.parse(mistaken))).toContain(finding);
  });
});

/** Copies the chart, replaces one line of its Chart.yaml, and returns the folder of the copy. */
async function chartWith(line: RegExp, changed: string): Promise<string> {
  const folder = await mkdtemp(join(scratch, 'chart-'));
  await cp(ownChart, folder, { recursive: true });
  const file = join(folder, 'Chart.yaml');
  await writeFile(file, (await readFile(file, 'utf8')).replace(line, changed));
  return folder;
}

/** Indexes objects by kind and name, without the labels that only helm adds. */
function comparable(objects: readonly Rendered[]): Readonly<Record<string, unknown>> {
  const ofHelm = ['app.kubernetes.io/version', 'app.kubernetes.io/managed-by', 'helm.sh/chart'];
  return Object.fromEntries(
    objects.map(({ metadata, ...rest }) => {
      const labels = Object.entries(metadata.labels).filter(([key]) => !ofHelm.includes(key));
      return [
        `${rest.kind} ${metadata.name}`,
        { ...rest, metadata: { ...metadata, labels: Object.fromEntries(labels) } },
      ];
    }),
  );
}
