/** Renders the chart as the two dependencies that docs/operations/kubernetes.md shows. */
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { installKubernetesTools } from './kubernetes-tools.js';
import { brokenRules } from './manifest-rules.js';
import { objectsIn, type Rendered } from './rendered-objects.js';

const root = resolve(import.meta.dirname, '../..');
const scratch = await mkdtemp(join(tmpdir(), 'quorate-subchart-'));
const tools = await installKubernetesTools(scratch);
const ALL_OBJECTS = [
  'backup.claimName=b',
  'serviceMonitor.enabled=true',
  'prometheusRule.enabled=true',
  'tls.certManager.enabled=true',
  'networkPolicy.clients[0].ipBlock.cidr=10.0.0.0/8',
].map((value) => `locks.${value}`);
let parent: string;

afterAll(() => rm(scratch, { recursive: true, force: true }));

/** Creates the parent chart. In its subcharts, `lookup` returns `installed` as the StatefulSet. */
async function createParent(installed?: object): Promise<string> {
  const folder = await mkdtemp(join(scratch, 'charts-'));
  await cp(join(root, 'deploy/helm/quorate'), join(folder, 'quorate'), { recursive: true });
  if (installed !== undefined) {
    const file = join(folder, 'quorate/templates/_helpers.tpl');
    const text = await readFile(file, 'utf8');
    await writeFile(file, text.replace(/lookup .*\)/, `fromJson \`${JSON.stringify(installed)}\``));
  }
  const guide = await readFile(join(root, 'docs/operations/kubernetes.md'), 'utf8');
  const dependencies = /mentions subchart -->\n```yaml\n([^`]*)/.exec(guide)?.[1];
  const chart = join(folder, 'shop');
  await mkdir(join(chart, 'templates'), { recursive: true });
  await writeFile(join(chart, 'Chart.yaml'), `apiVersion: v2\nname: shop\nversion: 1.0.0\n${dependencies}`);
  await tools?.helm('dependency', 'update', '--skip-refresh', chart);
  return chart;
}

/** Renders only the alias `locks`, unless `values` enable the other dependency. */
async function render(values: readonly string[], chart = parent): Promise<Rendered[]> {
  const args = ['quorate.enabled=false', 'locks.enabled=true', ...values].map((value) => `--set=${value}`);
  return objectsIn(await tools?.helm('template', 'shop', chart, ...args));
}

/** Returns the distinct string values of `key` at any depth. */
function valuesOf(key: string, objects: readonly Rendered[]): string[] {
  return [...new Set(JSON.stringify(objects).match(new RegExp(`(?<="${key}":")[^"]*`, 'g')))];
}

describe.skipIf(tools === undefined)('the chart as a dependency', () => {
  beforeAll(async () => {
    parent = await createParent();
  });

  it('is switched by enabled, which is refused without a condition', async () => {
    expect(valuesOf('serviceName', await render([]))).toEqual(['shop-locks-headless']);
    expect(valuesOf('serviceName', await render(['quorate.enabled=true']))).toHaveLength(2);
    await expect(tools?.helm('template', join(parent, '../quorate'), '--set=enabled=false')).rejects.toThrow(
      'condition: quorate.enabled',
    );
  });

  it.each([
    ['its alias', ALL_OBJECTS, 'locks'],
    ['the released name without an alias', ['quorate.enabled=true', 'locks.enabled=false'], 'quorate'],
    ['selectorName', ['locks.selectorName=quorate'], 'quorate'],
  ])('labels and selects by %s', async (_, values, name) => {
    expect(valuesOf('app.kubernetes.io/name', await render(values))).toEqual([name]);
  });

  it('keeps the selector of an alias that an earlier chart installed', async () => {
    const chart = await createParent({ spec: { selector: { matchLabels: { 'app.kubernetes.io/name': 'quorate' } } } });
    expect(valuesOf('app.kubernetes.io/name', await render(ALL_OBJECTS, chart))).toEqual(['quorate']);
  });

  it.each([
    ['quorate', 'mirror.test/quorate'],
    ['team/quorate', 'mirror.test/team/quorate'],
    ['own.test/quorate', 'own.test/quorate'],
    ['localhost/quorate', 'localhost/quorate'],
  ])('with global.imageRegistry, pulls %s from %s', async (repository, image) => {
    const values = ['global.imageRegistry=mirror.test', `locks.image.repository=${repository}`, 'locks.image.tag=v'];
    expect(valuesOf('image', await render([...ALL_OBJECTS, ...values]))).toEqual([`${image}:v`]);
  });

  it('adds global.imagePullSecrets, as names or objects', async () => {
    const objects = await render([
      'global.imagePullSecrets[0]=b,global.imagePullSecrets[1].name=a,locks.imagePullSecrets[0].name=a',
    ]);
    expect(brokenRules(objects)).toEqual([]);
    expect(objects.find(({ kind }) => kind === 'StatefulSet')).toHaveProperty('spec.template.spec.imagePullSecrets', [
      { name: 'a' },
      { name: 'b' },
    ]);
  });

  it('adds commonLabels to all objects and pods, and to no immutable field', async () => {
    const objects = await render([...ALL_OBJECTS, 'locks.commonLabels.team=shop']);
    for (const object of objects) expect(object).toHaveProperty('metadata.labels.team', 'shop');
    const set = objects.find(({ kind }) => kind === 'StatefulSet');
    expect(set).toHaveProperty('spec.template.metadata.labels.team', 'shop');
    expect(JSON.stringify(set?.spec).match(/"team"/g)).toHaveLength(1);
    await expect(render(['locks.commonLabels.app\\.kubernetes\\.io/name=shop'])).rejects.toThrow(
      'commonLabels must not set',
    );
  });

  it("names its own values in error messages, not the parent's", async () => {
    const chart = await createParent();
    await writeFile(
      join(chart, '../quorate/templates/error.yaml'),
      '{{ include "quorate.fail" (list . "--set replicaCount=0") }}',
    );
    await tools?.helm('dependency', 'update', '--skip-refresh', chart);
    await expect(render([], chart)).rejects.toThrow('--set locks.replicaCount=0');
  });
});
