/** Renders the chart with helm and the manifests with kubectl, and validates both against the Kubernetes schemas. */
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { OFF_HEAP_MIB } from '../../server/host/heap-limit.ts';
import { stringify } from 'yaml';
import { Authority } from '../harness/certificates.ts';
import { requirePeer } from '../harness/etcd.ts';
import { runRuleTest } from './monitoring/rule-test.ts';
import { configOf, startedAs } from './config-of.ts';
import { installKubernetesTools } from './kubernetes-tools.ts';
import { brokenRules, type StatefulSet } from './manifest-rules.ts';
import { objectsIn, type Rendered } from './rendered-objects.ts';

const deploy = resolve(import.meta.dirname, '../../deploy');
const ownChart = join(deploy, 'helm/quorate');
const scratch = await mkdtemp(join(tmpdir(), 'quorate-deploy-'));
const authority = new Authority();
const tools = await installKubernetesTools(scratch);

afterAll(() => Promise.all([scratch, authority.folder].map((folder) => rm(folder, { recursive: true, force: true }))));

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
tls: { clientSecret: quorate-clients, peerSecret: quorate-members, extraClientPort: 2382, peerAllowedCommonNames: [members] }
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
podLabels: { team: billing }
commonLabels: { team: shop, tier: data }
podSecurityContext: { supplementalGroups: [7] }
securityContext: { readOnlyRootFilesystem: false }
helperResources: { limits: { memory: 1Gi } }
fullnameOverride: locks
smallRevisions: true
auth: { rootPasswordSecret: root }
backup: { claimName: backups }
extraVolumes: [{ name: tmp, emptyDir: {} }]
extraVolumeMounts: [{ name: tmp, mountPath: /tmp }]
extraArgs: [--log-level=debug]
extraEnv: [{ name: UV_THREADPOOL_SIZE, value: '32' }]
`;

describe.skipIf(tools === undefined)('the Helm value bootstrapSize (the initial cluster size)', () => {
  it.each([
    ['bootstrapSize=5', 5],
    ['bootstrapSize=5,foundingSize=3', 5],
    ['bootstrapSize=null,foundingSize=3', 3],
  ])('with %s bootstraps %i members', async (values, size) => {
    expect(JSON.stringify(await setOf(ownChart, '--set', values))).toContain(`"--bootstrap-size=${size}"`);
  });
});

describe.skipIf(tools === undefined)('the Helm chart', () => {
  it('passes helm lint --strict', async () => {
    expect(await tools?.helm('lint', '--strict', ownChart)).toContain('0 chart(s) failed');
  });

  it('renders valid Kubernetes objects with the default values and with every value set', async () => {
    const values = join(scratch, 'values.yaml');
    await writeFile(values, everyValue);
    // `helm upgrade --reuse-values` can pass values that lack a key of this chart.
    for (const args of [[], ['--values', values], ['--set', 'leaveOnScaleDown=false'], ['--set', 'tls=null']]) {
      const objects = await render(ownChart, ...args);
      expect(brokenRules(objects)).toEqual([]);
      expect(await tools?.validationErrors(objects)).toBe('');
    }
  });

  it('renders the same objects as the Kustomize manifests', async () => {
    const byKubectl = objectsIn(await tools?.kubectl('kustomize', join(deploy, 'kubernetes')));
    expect(comparable(await render(ownChart, '--skip-tests'))).toEqual(comparable(byKubectl));
  });

  it('renders the same objects with TLS as the Kustomize TLS overlay', async () => {
    await cp(join(deploy, 'kubernetes'), join(scratch, 'deploy/kubernetes'), { recursive: true });
    await mkdir(join(scratch, 'overlay'));
    const overlay = 'resources: [../deploy/kubernetes]\ncomponents: [../deploy/kubernetes/tls]';
    await writeFile(join(scratch, 'overlay/kustomization.yaml'), overlay);
    const byKubectl = objectsIn(await tools?.kubectl('kustomize', join(scratch, 'overlay')));
    const secrets = 'tls.clientSecret=quorate-clients,tls.peerSecret=quorate-members';
    expect(comparable(await render(ownChart, '--skip-tests', '--set', secrets))).toEqual(comparable(byKubectl));
  });

  it.each([
    ['http', true],
    ['https', false],
  ])('serves TLS on tls.extraClientPort, and %s on port 2379', async (scheme, isPlain) => {
    const values = `--set=tls.clientSecret=clients,tls.extraClientPort=2382,tls.keepPlaintext=${isPlain}`;
    const objects = await render(ownChart, values);
    const kindsWith = (text: string): string[] =>
      objects.filter((object) => JSON.stringify(object).includes(text)).map(({ kind }) => kind);
    expect(brokenRules(objects)).toEqual([]);
    expect(kindsWith('"client-tls"')).toEqual(['NetworkPolicy', 'Service', 'Service', 'StatefulSet']);
    expect(kindsWith(`=${scheme}://0.0.0.0:2379,https://0.0.0.0:2382"`)).toEqual(['StatefulSet']);
    expect(kindsWith('QUORATE_CACERT')).toEqual(isPlain ? [] : ['StatefulSet', 'Pod']);
  });

  it.each([
    ['tls.extraClientPort=2382', 'needs tls.clientSecret'],
    ['tls.clientSecret=clients,tls.keepPlaintext=true', 'needs tls.extraClientPort'],
    ['tls.clientSecret=clients,tls.extraClientPort=2380', 'already use'],
  ])('rejects %s', async (values, reason) => {
    await expect(render(ownChart, '--set', values)).rejects.toThrow(reason);
  });

  it('gives the backup job the addresses of the pods, which resolve without a quorum', async () => {
    expect(JSON.stringify(await render(ownChart, '--set=backup.claimName=backups,replicaCount=3'))).toContain(
      `"http://quorate:2379,${[0, 1, 2].map((pod) => `http://quorate-${pod}.quorate-headless:2379`).join()}"`,
    );
  });

  it('renders the type of the claim template, as the API server returns it', async () => {
    const { volumeClaimTemplates } = await setOf(ownChart);
    expect(volumeClaimTemplates).toMatchObject([{ apiVersion: 'v1', kind: 'PersistentVolumeClaim' }]);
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
    const [args, environment] = startedAs('quorate-0', template.spec.containers[0]);
    const config = configOf(
      args.map((arg) => arg.replace('/etc/quorate', mounted)),
      environment,
    );
    expect(config.advertiseClientUrls.map(({ url }) => url)).toEqual([
      'https://quorate-0.quorate-headless.team.svc.cluster.local:2379',
    ]);
    expect(config.initialCluster.flatMap(({ peerUrls }) => peerUrls).toSorted()).toEqual(
      [0, 1, 2].map((number) => `https://quorate-${number}.quorate-headless:2380`),
    );
    expect(config.clientTls.trustedCaFile).toBe(join(mounted, 'client/ca.crt'));
    const withPasswords = await setOf(ownChart, ...secrets, '--set', 'tls.clientCertAuth=false');
    expect(JSON.stringify(withPasswords)).not.toContain('--trusted-ca-file');
  });

  it('renders a ServiceMonitor with the job label quorate-etcd if enabled', async () => {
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

  it('renders a PrometheusRule with the alerts of deploy/monitoring if enabled', async () => {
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

  it('changes only the image of the StatefulSet when appVersion changes', async () => {
    const first = await setOf(ownChart);
    const next = await setOf(await chartWith(/^appVersion: .*$/m, 'appVersion: 7.0.0'));
    expect(JSON.stringify(next)).toContain('quorate:7.0.0');
    expect(JSON.parse(JSON.stringify(next).replaceAll('quorate:7.0.0', 'quorate:0.12.0'))).toEqual(first);
  });

  it.each([
    'replicas=3',
    'replicaCount=three',
    'foundingSize=5',
    'bootstrapSize=0',
    'image.digest=latest',
    'persistence.size=8GB',
    'persistence.accessMode=ReadWriteMany',
    'extraArgs[0]=log-level',
    'backup.keep=0',
    'restore.bumpRevision=-1',
    'restore.file=--help',
    'fullnameOverride=Locks',
    'tls.clientCertAuth=null',
  ])('rejects the invalid value %s', async (value) => {
    await expect(render(ownChart, '--set', value)).rejects.toThrow("values don't meet the specifications");
  });

  it.each([
    ['"replicas":3', '"replicas":"3"', 'replicas'],
    ['"Parallel"', '"AllAtOnce"', 'podManagementPolicy'],
    ['"serviceName"', '"servicename"', 'servicename'],
    ['"whenUnsatisfiable":"ScheduleAnyway",', '', 'whenUnsatisfiable'],
    ['"storage":"8Gi"', '"storage":"8 GB"', 'storage'],
    ['"readOnlyRootFilesystem"', '"readonlyRootFilesystem"', 'readonlyRootFilesystem'],
  ])(
    'fails schema validation if the rendered text %s is corrupted (negative control)',
    async (right, wrong, finding) => {
      const text = JSON.stringify(await render(ownChart));
      const mistaken = text.replace(right, wrong);
      expect(mistaken).not.toBe(text);
      expect(await tools?.validationErrors(JSON.parse(mistaken))).toContain(finding);
    },
  );
});

/** Renders the chart with a comma-separated list of values, and returns the objects of one kind. */
async function renderKind(kind: string, values: string, chart = ownChart): Promise<Rendered[]> {
  return (await render(chart, '--set', values)).filter((object) => String(object.kind) === kind);
}

describe.skipIf(tools === undefined)('the Helm chart', () => {
  it('uses defaults for values added since the first release, which helm upgrade --reuse-values omits', async () => {
    const added = `smallRevisions selectorName commonLabels tls.peerAllowedCommonNames
      fullnameOverride clusterDomain helperResources tls.certManager auth restore podLabels podSecurityContext
      securityContext platformAssignsIds extraVolumes extraVolumeMounts prometheusRule.backupOnly`.split(/\s+/);
    const without = (keys: string[]) => [...added, ...keys].flatMap((key) => ['--set', `${key}=null`]);
    expect(await render(ownChart, ...without(['backup']))).toEqual(await render(ownChart));
    const backups = ['--set', 'backup.claimName=backups,prometheusRule.enabled=true'];
    const defaults = ['schedule', 'keep', 'timeoutMinutes', 'alertAfterHours'].map((key) => `backup.${key}`);
    expect(await render(ownChart, ...backups, ...without(defaults))).toEqual(await render(ownChart, ...backups));
  });

  it('starts members with --small-revisions if smallRevisions is set', async () => {
    const { template } = await setOf(ownChart, '--set', 'smallRevisions=true');
    expect(configOf(...startedAs('quorate-0', template.spec.containers[0])).smallRevisions).toBe(true);
  });

  it('restricts the peer port to tls.peerAllowedCommonNames, and rejects a list that cannot work', async () => {
    const names = ['--set', 'tls.peerAllowedCommonNames={a: b,c}'];
    const { template } = await setOf(ownChart, ...names, '--set', 'tls.peerSecret=members');
    expect(template.spec.containers[0].args).toContain('--peer-cert-allowed-cn=a: b,c');
    await expect(render(ownChart, ...names)).rejects.toThrow('needs tls.peerSecret');
    await expect(render(ownChart, ...names, '--set', 'tls.certManager.enabled=true')).rejects.toThrow(
      'must include quorate',
    );
  });

  it('configures quoratectl inside the member pods to log in with the root password', async () => {
    const { template } = await setOf(ownChart, '--set', 'auth.rootPasswordSecret=root');
    const [args, environment] = startedAs('quorate-0', template.spec.containers[0]);
    expect(environment['QUORATE_USER']).toBe('root');
    expect(args).toContain(`--initial-root-password-file=${environment['QUORATE_PASSWORD_FILE']}`);
  });

  it('admits its test and backup pods to the client port in the NetworkPolicy', async () => {
    const values = 'backup.claimName=backups,networkPolicy.clients[0].ipBlock.cidr=10.0.0.0/8';
    const own = { 'app.kubernetes.io/name': 'quorate', 'app.kubernetes.io/instance': 'quorate' };
    const labelled = (component: string) => ({
      metadata: { labels: { ...own, 'app.kubernetes.io/component': component } },
    });
    expect(await renderKind('Pod', values)).toMatchObject([labelled('test')]);
    expect(await renderKind('CronJob', values)).toMatchObject([
      { spec: { jobTemplate: { spec: { template: labelled('backup') } } } },
    ]);
    const [policy] = await renderKind('NetworkPolicy', values);
    expect(policy).toHaveProperty('spec.ingress.1.from.0', { podSelector: { matchLabels: own } });
    await expect(renderKind('Pod', 'podLabels.app\\.kubernetes\\.io/component=member')).rejects.toThrow('must not set');
  });

  it('omits runAsUser, runAsGroup and fsGroup if platformAssignsIds is set', async () => {
    const objects = await render(ownChart, '--set', 'platformAssignsIds=true,backup.claimName=backups');
    expect(JSON.stringify(objects)).not.toMatch(/"(runAsUser|runAsGroup|fsGroup)"/);
  });

  it('requests the client and peer certificates from cert-manager, each from a separate CA', async () => {
    const values = 'tls.certManager.enabled=true,clusterDomain=example.test';
    const names = expect.arrayContaining([
      'quorate',
      '*.quorate-headless',
      '*.quorate-headless.default.svc.example.test',
    ]);
    const peer = [
      { spec: { isCA: true, secretName: 'quorate-peer-ca' } },
      { spec: { secretName: 'quorate-peer-tls', issuerRef: { name: 'quorate-peer-ca' } } },
    ];
    expect(await renderKind('Certificate', values)).toMatchObject([
      { spec: { isCA: true, secretName: 'quorate-client-ca' } },
      { spec: { secretName: 'quorate-client-tls', issuerRef: { name: 'quorate-client-ca' }, dnsNames: names } },
      ...peer,
    ]);
    expect(await renderKind('Certificate', `${values},tls.certManager.issuerRef.name=company`)).toMatchObject([
      { spec: { issuerRef: { name: 'company' } } },
      ...peer,
    ]);
    expect(JSON.stringify(await setOf(ownChart, '--set', values))).toMatch(/quorate-client-tls.*quorate-peer-tls/);
  });

  it.each([
    [`resources.limits.memory=${2 * OFF_HEAP_MIB - 1}Mi`, true],
    [`resources.limits.memory=${2 * OFF_HEAP_MIB}Mi`, false],
    ['resources.limits.memory=0.25Gi', true],
    ['resources.limits.memory=390M', true],
    ['resources.limits.memory=268435456', true],
    ['resources.limits.memory=1e9', false],
    ['resources.limits=null', false],
  ])('warns of too little memory (values: %s, warns: %s)', async (values, warns) => {
    // `helm template` does not print the notes.
    const chart = await copyChart();
    const notes = 'kind: Notes\ntext: {{ include "quorate/templates/NOTES.txt" . | quote }}';
    await writeFile(join(chart, 'templates/notes.yaml'), notes);
    expect(JSON.stringify(await renderKind('Notes', values, chart)).includes('WARNING')).toBe(warns);
  });

  it.runIf(requirePeer('promtool')).each([
    ['recent', { created: 0, status_last_successful_time: 3_600 }, false],
    ['old', { created: 0, status_last_successful_time: 0 }, true],
    ['not yet due', { created: 3_600 }, false],
    ['overdue', { created: 0 }, true],
    ['without metrics', {}, true],
  ])('fires QuorateBackupMissing only if a backup is missing (backup: %s)', async (_, metrics, fires) => {
    const values =
      'backup.claimName=b,backup.alertAfterHours=1,prometheusRule.enabled=true,prometheusRule.backupOnly=true';
    const [rule, ...others] = await renderKind('PrometheusRule', values);
    expect(others).toEqual([]);
    const file = join(scratch, 'rules.yaml');
    await writeFile(file, stringify(rule?.spec));
    const series = Object.entries(metrics).map(([name, seconds]) => ({
      series: `kube_cronjob_${name}{namespace="default", cronjob="quorate-backup"}`,
      values: `${seconds}+0x90`,
    }));
    const expr = 'count(ALERTS{alertname="QuorateBackupMissing", alertstate="firing"})';
    const test = { expr, eval_time: '90m', exp_samples: fires ? [{ labels: '{}', value: 1 }] : [] };
    await runRuleTest({ input_series: series, promql_expr_test: [test] }, file);
  });
});

interface LiveObjects {
  readonly claims?: readonly string[];
  readonly pods?: readonly string[];
  readonly replicas?: number;
  readonly restored?: string;
  /** The UIDs of the other members' claims at the time of a restore after which no member has started. */
  readonly before?: Readonly<Record<string, string>>;
  readonly job?: { readonly failed?: number; readonly succeeded?: number };
  /** Chart values that override the defaults of `renderRestore`. */
  readonly values?: string;
}

/** Renders a restore of `a.db`, with a copy of the chart in which `lookup` returns the given objects. A UID is the name. */
async function renderRestore(given: LiveObjects, ...args: readonly string[]): Promise<Rendered[]> {
  const { claims = ['backups'], pods = [], replicas, restored, before, job, values = 'replicaCount=3' } = given;
  const list = (names: readonly string[]) => ({ items: names.map((name) => ({ metadata: { name, uid: name } })) });
  const annotations = { 'quorate/restored-file': restored, 'quorate/claims-before-restore': JSON.stringify(before) };
  const live = {
    PersistentVolumeClaim: list(claims),
    Pod: list(pods),
    StatefulSet: replicas === undefined ? {} : { metadata: { annotations }, spec: { replicas } },
    Job: job === undefined ? {} : { status: job },
  };
  const chart = await copyChart();
  await writeFile(join(chart, 'live.json'), JSON.stringify(live));
  const lookup = /lookup "\S+" ("\w+") \$namespace (""|\$\w+)/g;
  for (const file of ['restore.yaml', '_restore.tpl'].map((name) => join(chart, 'templates', name))) {
    const text = await readFile(file, 'utf8');
    await writeFile(file, text.replace(lookup, 'index ($$.Files.Get "live.json" | fromJson) $1'));
  }
  const defaults =
    'backup.claimName=backups,restore.file=a.db,extraArgs={--data-dir=/var/lib/quorate/other,--log-level=debug}';
  return render(chart, '--skip-tests', '--set', defaults, '--set', values, ...args);
}

describe.skipIf(tools === undefined)('the Helm chart, when user values reuse a name that the chart defines', () => {
  const json = (values: object) =>
    Object.entries(values).map(([key, value]) => `--set-json=${key}=${JSON.stringify(value)}`);
  const variables = (...pairs: string[]) =>
    pairs.map((pair) => pair.split('=')).map(([name = '', value = '']) => ({ name, value }));

  it.each([
    ['the same definition', [{ name: 'POD_NAMESPACE', valueFrom: { fieldRef: { fieldPath: 'metadata.namespace' } } }]],
    ['a variable that the chart refers to', variables('POD_NAMESPACE=other', 'A=$(POD_NAMESPACE)')],
    ['a reference to an extra variable', variables('A=a', 'QUORATE_ENDPOINTS=$(A):1')],
    ['references to the replaced value', variables('A=$(QUORATE_NAME)', 'QUORATE_NAME=x-$(QUORATE_NAME)')],
    ['repeated and empty values', variables('A=1', 'A=$(A)2', 'A=$(A)2', 'QUORATE_ADVERTISE_CLIENT_DOMAIN=')],
  ])('renders each environment variable once, with the value defined last (case: %s)', async (_, extraEnv) => {
    const [own] = (await setOf(ownChart)).template.spec.containers;
    const [merged] = (await setOf(ownChart, ...json({ extraEnv }))).template.spec.containers;
    const [, environment] = startedAs('quorate-0', merged);
    expect(merged.env.map(({ name }) => name)).toEqual(Object.keys(environment));
    expect(environment).toMatchObject(startedAs('quorate-0', { env: [...own.env, ...extraEnv] })[1]);
  });

  it('does not rewrite an escaped $$(NAME) in the value of an overriding environment variable', async () => {
    const extraEnv = variables('QUORATE_NAME=$$(QUORATE_NAME)');
    const [{ env }] = (await setOf(ownChart, ...json({ extraEnv }))).template.spec.containers;
    expect(env.filter(({ name }) => name.endsWith('QUORATE_NAME'))).toEqual(extraEnv);
  });

  it("uses the user's volume or volume mount instead of its own", async () => {
    const extraVolumes = [{ name: 'peer-certificate', emptyDir: {} }];
    const mount = { name: 'peer-certificate', mountPath: '/etc/quorate/peer', subPath: 'a' };
    const extraVolumeMounts = [mount, { name: 'data', mountPath: '/tmp', subPath: 'tmp' }];
    const { template } = await setOf(ownChart, ...json({ 'tls.peerSecret': 'peers', extraVolumes, extraVolumeMounts }));
    expect(template.spec).toHaveProperty('volumes', extraVolumes);
    expect(template.spec.containers[0].volumeMounts.slice(1)).toEqual(extraVolumeMounts);
  });

  it("uses the user's label instead of its own", async () => {
    const labels = { 'app.kubernetes.io/version': 'mine' };
    const monitoring = { enabled: true, labels };
    const values = {
      podLabels: labels,
      serviceMonitor: monitoring,
      prometheusRule: monitoring,
      'backup.claimName': 'b',
    };
    const objects = await render(ownChart, ...json(values));
    const kinds = objects.filter((object) => JSON.stringify(object).includes('"mine"')).map(({ kind }) => kind);
    expect(kinds.toSorted().join(' ')).toBe('CronJob Pod PrometheusRule PrometheusRule ServiceMonitor StatefulSet');
  });

  it('requests no storage class for any claim if persistence.storageClass is "-"', async () => {
    const values = 'persistence.storageClass=-';
    const claim = (await renderRestore({ values })).find(({ metadata }) => metadata.name === 'data-quorate-0');
    const withoutClass = { spec: { storageClassName: '' } };
    expect(claim).toMatchObject(withoutClass);
    expect(await setOf(ownChart, '--set', values)).toMatchObject({ volumeClaimTemplates: [withoutClass] });
    expect(JSON.stringify(await setOf(ownChart))).not.toContain('storageClassName');
  });

  it("does not let the user's volumes replace the backup volume of the restore Job", async () => {
    const values = [
      'extraEnv[0].name=QUORATE_DATA_DIR,extraEnv[0].value=/mine,podLabels.helm\\.sh/chart=mine',
      'extraVolumes[0].name=backups,extraVolumes[1].name=other',
      'extraVolumeMounts[0].name=other,extraVolumeMounts[0].mountPath=/backups',
    ].join();
    const job = (await renderRestore({ values })).find(({ metadata }) => metadata.name === 'quorate-restore');
    const claims = ['data-quorate-0', 'backups'].map((claimName) => ({ persistentVolumeClaim: { claimName } }));
    const containers = [{ volumeMounts: [{ name: 'data' }, { name: 'backups' }] }];
    expect(job?.spec).toMatchObject({ template: { spec: { containers, volumes: [{ name: 'other' }, ...claims] } } });
    expect(JSON.stringify(job).match(/"QUORATE_DATA_DIR"[^}]*/g)).toEqual(['"QUORATE_DATA_DIR","value":"/mine"']);
  });
});

describe.skipIf(tools === undefined)('a restore through the Helm value restore.file', () => {
  const hooksOf = (objects: Rendered[]) => objects.filter((object) => JSON.stringify(object).includes('helm.sh/hook'));
  const first = ['backups', 'data-quorate-0'];
  const all = [...first, 'data-quorate-1', 'data-quorate-4', 'data-quorate-other-1'];
  const before = { 'data-quorate-1': 'data-quorate-1', 'data-quorate-4': 'data-quorate-4' };
  const stopped = { claims: all, replicas: 0 };
  const restored = { ...stopped, restored: 'a.db', before };
  const deleteOld = 'kubectl delete pvc --namespace default data-quorate-1 data-quorate-4\n';

  it.each<[string, LiveObjects, string | undefined]>([
    ['are recorded by the restore', { ...stopped, values: 'replicaCount=0' }, JSON.stringify(before)],
    ['stay recorded without the file', { ...restored, values: 'replicaCount=0,restore.file=' }, JSON.stringify(before)],
    ['are forgotten when the members start', { ...restored, claims: first }, undefined],
  ])(
    'tracks the volume claims from before the restore in a StatefulSet annotation (the claims %s)',
    async (_, live, recorded) => {
      const set = (await renderRestore(live)).find(({ kind }) => kind === 'StatefulSet');
      const { annotations } = (set?.metadata ?? {}) as { readonly annotations?: Readonly<Record<string, string>> };
      expect(annotations?.['quorate/claims-before-restore']).toBe(recorded);
    },
  );

  // As in a values file, --set-json yields floats, which Helm would print as 2e+09.
  it.each([
    ['restore.bumpRevision=2000000000', '--bump-revision=2000000000'],
    ['smallRevisions=true', '--small-revisions'],
    ['smallRevisions=true,restore.bumpRevision=0', '--bump-revision=0'],
  ])('passes the Helm values %s to the restore command as the flag %s', async (values, flag) => {
    expect(JSON.stringify(hooksOf(await renderRestore({}, '--set-json', values)))).toContain(`"${flag}"`);
  });

  it.each([
    ['replicaCount=0', true],
    ['replicaCount=2', true],
    ['replicaCount=1,bootstrapSize=1', true],
    ['replicaCount=1', false],
    ['replicaCount=2,bootstrapSize=4', false],
    ['replicaCount=0,restore.allowMinority=true', false],
    // `helm upgrade --reuse-values` keeps this former default.
    ['replicaCount=0,restore.waitForMajority=false', true],
  ])(
    'waits for a majority, unless only a minority starts or is allowed (values: %s, waits: %s)',
    async (values, waits) => {
      expect(JSON.stringify(await renderRestore({ values }))).toContain(`"--wait-for-majority=${waits}"`);
    },
  );

  it('lets the restore Job reach the peer port through the NetworkPolicy', async () => {
    const objects = await renderRestore({});
    const labels = {
      'app.kubernetes.io/name': 'quorate',
      'app.kubernetes.io/instance': 'quorate',
      'app.kubernetes.io/component': 'restore',
    };
    expect(hooksOf(objects).at(-1)).toMatchObject({ spec: { template: { metadata: { labels } } } });
    const policy = objects.find(({ kind }) => kind === 'NetworkPolicy');
    expect(policy).toHaveProperty('spec.ingress.0.from.1', { podSelector: { matchLabels: labels } });
  });

  it("creates pod 0's volume claim and a Job, and annotates the StatefulSet with the file name", async () => {
    const objects = await renderRestore({});
    const set = await setOf(ownChart);
    expect(hooksOf(objects)).toMatchObject([
      { kind: 'PersistentVolumeClaim', metadata: { name: 'data-quorate-0', labels: set.selector.matchLabels } },
      {
        kind: 'Job',
        spec: {
          template: {
            spec: { containers: [{ args: ['a.db', '--wait-for-majority=true', '--data-dir=/var/lib/quorate/other'] }] },
          },
        },
      },
    ]);
    expect(await tools?.validationErrors(objects)).toBe('');
    const recorded = objects.find(({ kind }) => kind === 'StatefulSet');
    expect(recorded).toMatchObject({ metadata: { annotations: { 'quorate/restored-file': 'a.db' } } });
    expect(JSON.stringify(recorded?.spec)).not.toContain('a.db');
  });

  it.each<[string, LiveObjects, string[]]>([
    ['at 0 replicas while the other volumes exist', { ...stopped, values: 'replicaCount=0' }, ['Job']],
    ['on a retry after a timeout', { ...stopped, job: { succeeded: 1 }, values: 'replicaCount=0' }, ['Job']],
    ['on a scale-up after a failed restore', { ...stopped, job: { failed: 1 }, values: 'restore.file=' }, []],
    ['on a scale-up without the old volumes', { ...restored, claims: first }, []],
    ['on a scale-up with new volumes of the same names', { ...restored, before: { 'data-quorate-1': 'old' } }, []],
    ['on a return to the old volumes', { ...restored, claims: ['data-quorate-1'], values: 'restore.file=' }, []],
    [
      'on a scale-up to a minority that does not wait',
      { ...restored, claims: first, values: 'replicaCount=1,restore.allowMinority=true' },
      [],
    ],
    ['after a failed restore', { claims: first, replicas: 0, pods: ['quorate-restore-x1'] }, ['Job']],
    ['after a restore of another file', { claims: first, replicas: 0, restored: 'b.db' }, ['Job']],
    ['in a restored cluster', { claims: all, replicas: 3, pods: ['quorate-0'], restored: 'a.db' }, []],
    ['in a restored cluster that was scaled to 0', { claims: all, replicas: 0, restored: 'a.db' }, []],
  ])(
    'renders the restore Job only while the requested file is not recorded as restored (case: %s)',
    async (_, live, kinds) => {
      expect(hooksOf(await renderRestore(live)).map(({ kind }) => kind)).toEqual(kinds);
    },
  );

  it.each<[LiveObjects, string]>([
    [{ claims: first, replicas: 3 }, '--set replicaCount=0'],
    [{ claims: first, replicas: 0, pods: ['quorate-2'] }, '--for=delete pod/quorate-2 '],
    [stopped, 'Repeat this command with --set replicaCount=0'],
    [restored, deleteOld],
    [{ ...restored, claims: first, values: 'replicaCount=1' }, 'Start with --set replicaCount=2'],
    [{ ...restored, values: 'restore.file=' }, deleteOld],
    [{ ...stopped, job: { succeeded: 1 }, values: 'restore.file=' }, 'did not see the Job quorate-restore finish'],
    [{ ...stopped, restored: 'a.db', values: 'replicaCount=0' }, 'a.db was restored before'],
    [{ claims: first, replicas: 0, restored: 'a.db' }, 'a.db was restored before'],
    [{ claims: all, replicas: 3, restored: 'a.db', values: 'replicaCount=0' }, 'a.db was restored before'],
    [{ claims: [] }, 'the claim backups was not found'],
  ])(
    'fails with instructions if a precondition such as stopped members is not met (cluster state: %j)',
    async (live, message) => {
      await expect(renderRestore(live)).rejects.toThrow(message);
    },
  );
});

async function copyChart(): Promise<string> {
  const folder = await mkdtemp(join(scratch, 'chart-'));
  await cp(ownChart, folder, { recursive: true });
  return folder;
}

/** Copies the chart, replaces one line of its Chart.yaml, and returns the folder of the copy. */
async function chartWith(line: RegExp, changed: string): Promise<string> {
  const folder = await copyChart();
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
