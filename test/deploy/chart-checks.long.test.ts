/** The chart refuses values that publish an open store, have no effect, or give invalid names. */
import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { installKubernetesTools } from './kubernetes-tools.ts';
import { objectsIn } from './rendered-objects.ts';

const chart = resolve(import.meta.dirname, '../../deploy/helm/quorate');
const scratch = await mkdtemp(join(tmpdir(), 'quorate-chart-checks-'));
const tools = await installKubernetesTools(scratch);

afterAll(() => rm(scratch, { recursive: true, force: true }));

/** Resolves with the manifests, or with the error's text. */
async function outcomeOf(...args: readonly string[]): Promise<string> {
  return (await tools?.helm('template', ...args).catch((error: { stderr: string }) => error.stderr)) ?? '';
}

const outcomeWith = (values: string, ...args: readonly string[]): Promise<string> =>
  outcomeOf('quorate', chart, `--set=${values}`, ...args);

/** Copies the chart, and makes `lookup` in one template return the given objects by kind. */
async function chartSeeing(template: string, live: object): Promise<string> {
  const copy = await mkdtemp(join(scratch, 'chart-'));
  await cp(chart, copy, { recursive: true });
  await writeFile(join(copy, 'live.json'), JSON.stringify(live));
  const file = join(copy, 'templates', template);
  const text = await readFile(file, 'utf8');
  await writeFile(
    file,
    text.replace(/lookup "\S+" ("\w+") \S+ \$name/g, 'index ($$.Files.Get "live.json" | fromJson) $1'),
  );
  return copy;
}

const RENDERED = 'kind: StatefulSet';

it
  .skipIf(tools === undefined)
  .each([
    'extraArgs={--storage-engine=rocksdb}',
    'extraEnv[0].name=QUORATE_STORAGE_ENGINE,extraEnv[0].value=classic-level',
  ])('the chart refuses the removed option in %s before it restarts a pod', async (values) => {
  expect(await outcomeWith(values)).toContain('were removed: delete the setting from extraArgs or extraEnv');
});

describe.skipIf(tools === undefined)('a chart Service that is published outside Kubernetes', () => {
  const refused = 'without authentication, so anyone';
  const certificates = 'tls.clientSecret=clients';
  const twoPorts = `${certificates},tls.extraClientPort=2382`;

  it.each([
    ['replicaCount=3', refused],
    ['service.type=NodePort', refused],
    [`${certificates},tls.clientCertAuth=false`, refused],
    [`${twoPorts},tls.keepPlaintext=true`, refused],
    [`${certificates},extraArgs={--trusted-ca-file=}`, refused],
    [`${twoPorts},extraArgs[0]=--listen-client-urls=https://0.0.0.0:2379\\,http://0.0.0.0:2382`, refused],
    ['extraEnv[0].name=ETCD_ROOT_PASSWORD,extraEnv[0].value=', refused],
    ['service.allowUnauthenticated=true', RENDERED],
    ['auth.rootPasswordSecret=root', RENDERED],
    [twoPorts, RENDERED],
    ['tls.certManager.enabled=true', RENDERED],
    ['extraArgs={--initial-root-password-file=/password}', RENDERED],
    ['extraEnv[0].name=ETCD_ROOT_PASSWORD,extraEnv[0].valueFrom.secretKeyRef.name=root', RENDERED],
  ])('with %s gives "%s"', async (values, outcome) => {
    expect(await outcomeWith(`service.type=LoadBalancer,${values}`)).toContain(outcome);
  });

  const password = ['--initial-root-password-file=/password'];

  it.each([
    ['ClusterIP', [], 3, 'would publish running pods'],
    ['ClusterIP', password, 1, 'would publish running pods'],
    ['ClusterIP', password, 3, RENDERED],
    ['LoadBalancer', [], 3, RENDERED],
  ])('from a %s Service, the flags %j and %i of 3 updated pods gives "%s"', async (type, args, updated, outcome) => {
    const copy = await chartSeeing('_security.tpl', {
      Service: { spec: { type } },
      StatefulSet: {
        spec: { template: { spec: { containers: [{ args }] } } },
        status: { replicas: 3, updatedReplicas: updated },
      },
    });
    const values = '--set=service.type=LoadBalancer,auth.rootPasswordSecret=root';
    expect(await outcomeOf('quorate', copy, values, '--is-upgrade')).toContain(outcome);
  });
});

/** Valid replacements for the values whose type does not suggest one. */
const CHANGED: Readonly<Record<string, unknown>> = {
  'image.digest': `sha256:${'0'.repeat(64)}`,
  'image.pullPolicy': 'Always',
  imagePullSecrets: [{ name: 'a' }],
  'persistence.size': '9Gi',
  'persistence.accessMode': 'ReadWriteOncePod',
  'persistence.whenDeleted': 'Delete',
  'service.type': 'NodePort',
  'restore.bumpRevision': 0,
  'networkPolicy.clients': [{ podSelector: {} }],
  tolerations: [{ key: 'a' }],
  topologySpreadConstraints: [{ maxSkew: 2 }],
  extraArgs: ['--log-level=debug'],
  extraEnv: [{ name: 'A' }],
  extraVolumes: [{ name: 'a' }],
  extraVolumeMounts: [{ name: 'a', mountPath: '/a' }],
};

/** Returns a `--set-json` assignment that changes the value, for each leaf of a tree of values. */
function changes(value: unknown, path: string): string[] {
  const to = (changed: unknown): string[] => [`${path}=${JSON.stringify(changed)}`];
  if (path in CHANGED) return to(CHANGED[path]);
  if (typeof value === 'boolean') return to(!value);
  if (typeof value === 'number') return to(value + 1);
  if (typeof value === 'string') return to('a');
  if (Array.isArray(value)) return to(['a']);
  const children = Object.entries(value as object);
  if (children.length === 0) return to({ a: 'b' });
  return children.flatMap(([key, child]) => changes(child, path === '' ? key : `${path}.${key}`));
}

describe.skipIf(tools === undefined)('a chart value that differs from its default', () => {
  it('changes the manifests or is refused, for every value in values.yaml', { timeout: 120_000 }, async () => {
    const unchanged = await outcomeOf('quorate', chart);
    expect(unchanged).toContain(RENDERED);
    for (const change of changes(parse(await readFile(join(chart, 'values.yaml'), 'utf8')), '')) {
      const outcome = await outcomeOf('quorate', chart, `--set-json=${change}`);
      expect(outcome === unchanged, `${change} has no effect`).toBe(false);
      expect(outcome, change).toMatch(/kind: StatefulSet|execution error/);
    }
  });

  it.each([
    [`image.digest=sha256:${'0'.repeat(64)}`, 'image.tag="a"'],
    ['service.type=NodePort,auth.rootPasswordSecret=root', 'service.allowUnauthenticated=true'],
    ['extraArgs={--listen-client-urls=http://0.0.0.0:2379}', 'tls.clientSecret="a"'],
    ['tls.clientSecret=a,tls.peerSecret=b', 'tls.certManager.enabled=true'],
    ['tls.clientSecret=a,tls.certManager.enabled=true', 'tls.certManager.extraDnsNames=["a"]'],
    ['backup.claimName=a', 'backup.alertAfterHours=1'],
    ['restore.allowMinority=true', 'restore.waitForMajority=true'],
    ['networkPolicy.enabled=false', 'networkPolicy.clients=[{}]'],
    ['prometheusRule.backupOnly=true', 'prometheusRule.enabled=true'],
  ])('is refused if %s cancels %s', async (values, change) => {
    expect(await outcomeWith(values, `--set-json=${change}`)).toContain(`${change} has no effect`);
  });

  it("is refused if it is a volume with the name of the member's claim", async () => {
    expect(await outcomeWith('extraVolumes[0].name=data')).toContain('"data" in extraVolumes has no effect');
  });

  it('is accepted in an upgrade that clears restore.file and keeps the other values of the restore', async () => {
    expect(await outcomeWith('restore.bumpRevision=5,restore.allowMinority=true', '--is-upgrade')).toContain(RENDERED);
  });
});

describe.skipIf(tools === undefined)('the release name', () => {
  it.each(['quorate'.padEnd(53, 'a'), 'shop-1.2', '4711'])(
    '%s is refused, and gives string labels with fullnameOverride',
    async (release) => {
      expect(await outcomeOf(release, chart)).toContain('--set fullnameOverride=NAME');
      const values = '--set=fullnameOverride=locks,backup.claimName=b,networkPolicy.clients[0].ipBlock.cidr=10.0.0.0/8';
      const json = JSON.stringify(objectsIn(await outcomeOf(release, chart, values)));
      expect([...new Set(json.match(/(?<=instance":)[^,}]*/g))]).toEqual([`"${release}"`]);
    },
  );

  it('may start with a digit if Kubernetes has accepted its Service', async () => {
    const copy = await chartSeeing('_names.tpl', { Service: { spec: {} } });
    expect(await outcomeOf('4711', copy, '--is-upgrade')).toContain(RENDERED);
  });

  it('cannot be replaced by a fullnameOverride that YAML reads as a boolean', async () => {
    expect(await outcomeWith('fullnameOverride=on')).toContain('"on" cannot name the objects');
  });
});
