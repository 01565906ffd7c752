/** Renders the chart as the two dependencies that docs/operations/kubernetes.md shows. */
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { installKubernetesTools } from './kubernetes-tools.ts';
import { brokenRules } from './manifest-rules.ts';
import { objectsIn, type Rendered } from './rendered-objects.ts';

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
const guide = await readFile(join(root, 'docs/operations/kubernetes.md'), 'utf8');
const SAME_SELECTOR = 'shop-locks and shop-quorate have the same selector';
let parent: string;

afterAll(() => rm(scratch, { recursive: true, force: true }));

async function createParent(): Promise<string> {
  const folder = await mkdtemp(join(scratch, 'charts-'));
  await cp(join(root, 'deploy/helm/quorate'), join(folder, 'quorate'), { recursive: true });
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

describe.skipIf(tools === undefined)('the Helm chart as a subchart', () => {
  beforeAll(async () => {
    parent = await createParent();
  });

  it('is omitted if enabled=false, and reports an error if that value would have no effect', async () => {
    expect(valuesOf('serviceName', await render([]))).toEqual(['shop-locks-headless']);
    await expect(tools?.helm('template', join(parent, '../quorate'), '--set=enabled=false')).rejects.toThrow(
      'condition: quorate.enabled',
    );
  });

  it.each([
    ['the released name under an alias', ALL_OBJECTS, 'quorate'],
    ['the released name without an alias', ['quorate.enabled=true', 'locks.enabled=false'], 'quorate'],
    ['selectorName', [...ALL_OBJECTS, 'locks.selectorName=locks'], 'locks'],
  ])(
    'sets the label app.kubernetes.io/name to "quorate" unless selectorName overrides it (case: %s)',
    async (_, values, name) => {
      expect(valuesOf('app.kubernetes.io/name', await render(values))).toEqual([name]);
    },
  );

  it('gives two clusters different pod selectors with the example values from the documentation', async () => {
    const file = join(scratch, 'values.yaml');
    await writeFile(file, /mentions subchart-values -->\n```yaml\n([^`]*)/.exec(guide)?.[1] ?? '');
    const objects = objectsIn(await tools?.helm('template', 'shop', parent, `--values=${file}`));
    expect(valuesOf('app.kubernetes.io/name', objects).sort()).toEqual(['locks', 'quorate']);
  });

  it.each([
    ['default values', []],
    ['an upgrade', ['--is-upgrade']],
    ['equal selectorNames', ['--set=quorate.selectorName=a,locks.selectorName=a']],
  ])(
    'refuses two clusters with one pod selector, and names a setting that separates them (case: %s)',
    async (_, args) => {
      const message = await tools?.helm('template', 'shop', parent, ...args).catch(String);
      expect(message).toContain(SAME_SELECTOR);
      const remedy = `--set=${/--set (\S+)\./.exec(message ?? '')?.[1]}`;
      const objects = objectsIn(await tools?.helm('template', 'shop', parent, ...args, remedy));
      expect(valuesOf('app.kubernetes.io/name', objects)).toHaveLength(2);
    },
  );

  it.each([
    ['quorate-locks', [], 'StatefulSet quorate-locks'],
    ['a'.repeat(45), ['--set=quorate.backup.claimName=a,locks.backup.claimName=b'], 'CronJob a'],
  ])('refuses the release name %s, which gives objects of two clusters one name', async (release, args, object) => {
    const rendering = tools?.helm('template', release, parent, '--set=locks.selectorName=locks', ...args);
    await expect(rendering).rejects.toThrow(`both create the ${object}`);
  });

  it.each([
    ['quorate', 'mirror.test/quorate'],
    ['team/quorate', 'mirror.test/team/quorate'],
    ['docker.io/library/quorate', 'docker.io/library/quorate'],
    ['localhost/quorate', 'localhost/quorate'],
  ])('prepends global.imageRegistry unless the image names a registry (%s becomes %s)', async (repository, image) => {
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

  it('prefixes the --set hints in its error messages with its alias in the parent chart', async () => {
    const chart = await createParent();
    await writeFile(
      join(chart, '../quorate/templates/error.yaml'),
      '{{ include "quorate.fail" (list . "--set replicaCount=0") }}',
    );
    await tools?.helm('dependency', 'update', '--skip-refresh', chart);
    await expect(render([], chart)).rejects.toThrow('--set locks.replicaCount=0');
  });
});
