/** Renders the current Helm chart with the default values and the documented values of the previous release. */
import { cp, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { installKubernetesTools } from '../../deploy/kubernetes-tools.ts';
import { brokenRules } from '../../deploy/manifest-rules.ts';
import { objectsIn, type Rendered } from '../../deploy/rendered-objects.ts';
import { needsHistory, releaseSources } from './old-release.ts';

const CHART = 'deploy/helm/quorate';
const currentChart = resolve(import.meta.dirname, '../../..', CHART);
const scratch = await mkdtemp(join(tmpdir(), 'quorate-chart-values-'));
const tools = await installKubernetesTools(scratch);

afterAll(() => rm(scratch, { recursive: true, force: true }));

/** Values that the released chart describes in prose or in values.yaml, and the JSON that each must produce. */
const DESCRIBED: Readonly<Record<string, string>> = {
  'replicaCount=5': '"replicas":5',
  'updatePartition=2': '"partition":2',
  'persistence.size=9Gi': '"storage":"9Gi"',
  'persistence.storageClass=fast': '"storageClassName":"fast"',
  'resources.limits.memory=3Gi': '"memory":"3Gi"',
  'service.type=LoadBalancer': '"type":"LoadBalancer"',
  'serviceMonitor.enabled=true': '"kind":"ServiceMonitor"',
  'prometheusRule.enabled=true': '"kind":"PrometheusRule"',
  'networkPolicy.clients[0].namespaceSelector.matchLabels.team=billing': '"team":"billing"',
  'nodeSelector.disk=nvme': '"nodeSelector":{"disk":"nvme"}',
  'podAnnotations.owner=billing': '"annotations":{"owner":"billing"}',
  'extraArgs={--log-level=debug}': '"--log-level=debug"]',
  'extraEnv[0].name=POD_NAMESPACE,extraEnv[0].value=mine': '{"name":"POD_NAMESPACE","value":"mine"}',
};

/** Returns the `--set` assignments that are equivalent to a tree of values. */
function assignments(value: unknown, path: readonly string[] = []): string[] {
  if (typeof value !== 'object' || value === null) return [`${path.join('.')}=${String(value)}`];
  return Object.entries(value).flatMap(([key, child]) => assignments(child, [...path, key]));
}

/** Returns the assignments in the YAML blocks and helm commands of the release's Kubernetes guide. */
async function documentedValues(defaults: object): Promise<string[]> {
  const text = await readFile(join(await releaseSources(), 'docs/operations/kubernetes.md'), 'utf8');
  const blocks = [...text.matchAll(/^```yaml\n(.*?)^```/gms)]
    .map(([, block = '']): object => parse(block))
    .filter((block) => Object.keys(block).every((key) => key in defaults));
  const flags = [...text.matchAll(/--set ([^\s`]+)/g)].map(([, assignment = '']) => assignment);
  // A restore needs a live cluster. DESCRIBED has a number for the placeholder in replicaCount=COUNT.
  // `locks` is an alias in a parent chart. An empty value undoes an earlier assignment.
  const usable = flags.filter((flag) => !/^(restore\.|locks\.|replicaCount=)|=$/.test(flag));
  return [...blocks.flatMap((block) => assignments(block)), ...usable];
}

async function render(chart: string, ...args: readonly string[]): Promise<Rendered[]> {
  return objectsIn(await tools?.helm('template', 'quorate', chart, ...args));
}

async function expectValid(objects: readonly Rendered[]): Promise<void> {
  const builtIn = objects.filter(({ apiVersion }) => !apiVersion.startsWith('monitoring.coreos.com'));
  expect(brokenRules(builtIn)).toEqual([]);
  expect(await tools?.validationErrors(builtIn)).toBe('');
  const names = statefulSetOf(objects).spec.template.spec.containers[0].env.map(({ name }) => name);
  expect(names).toEqual([...new Set(names)]);
}

function statefulSetOf(objects: readonly Rendered[]) {
  const set = objects.find((object) => object.kind === 'StatefulSet');
  if (set === undefined) throw new Error('the chart has no StatefulSet');
  return set;
}

/** Returns the fields of the StatefulSet that Kubernetes does not let an upgrade change. */
function immutableFields(objects: readonly Rendered[]): object {
  const { selector, serviceName, podManagementPolicy, volumeClaimTemplates } = statefulSetOf(objects).spec;
  // The API server discards the type of a claim template before it compares, and returns these values.
  const claims = volumeClaimTemplates.map((claim) => ({ apiVersion: 'v1', kind: 'PersistentVolumeClaim', ...claim }));
  return { selector, serviceName, podManagementPolicy, claims };
}

const namesOf = (objects: readonly Rendered[]) => objects.map(({ kind, metadata }) => `${kind} ${metadata.name}`);

describe.runIf(needsHistory() && tools !== undefined)('the current Helm chart', () => {
  it.each(['--values', '--reuse-values'])(
    'renders a valid upgrade that keeps the values of the previous release (helm %s)',
    async (mode) => {
      const oldChart = join(await releaseSources(), CHART);
      const oldValues = join(oldChart, 'values.yaml');
      const chart = await mkdtemp(join(scratch, 'chart-'));
      await cp(currentChart, chart, { recursive: true });
      if (mode === '--reuse-values') await cp(oldValues, join(chart, 'values.yaml'));
      const documented = await documentedValues(parse(await readFile(oldValues, 'utf8')));
      expect(documented).toContain('tls.peerSecret=quorate-members');
      const effects = Object.fromEntries(documented.map((assignment) => [assignment, assignment.replace(/^.*?=/, '')]));

      for (const values of [{}, { ...effects, ...DESCRIBED }]) {
        const args = [`--values=${oldValues}`, ...Object.keys(values).map((assignment) => `--set=${assignment}`)];
        const [before, after] = await Promise.all([render(oldChart, ...args), render(chart, ...args)]);
        await expectValid(after);
        expect(namesOf(after)).toEqual(expect.arrayContaining(namesOf(before)));
        expect(immutableFields(after)).toEqual(immutableFields(before));
        const json = JSON.stringify(after);
        expect(Object.entries<string>(values).filter(([, effect]) => !json.includes(effect))).toEqual([]);
      }
    },
  );
});
