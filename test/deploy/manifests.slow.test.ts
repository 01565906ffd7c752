/** Checks of `deploy/` that need no Kubernetes tools. chart.long.test.ts has the checks that use helm and kubectl. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { MOVE_MS_MAX } from '../../server/bootstrap/move-clients.ts';
import { exitCodes } from '../../server/host/exit-codes.ts';
import { leaveMsMax } from '../../server/membership/leave.ts';
import { stopTimeoutMs } from '../../server/run.ts';
import { actionlint, requirePeer } from '../harness/etcd.ts';
import { configOf, startedAs, type Variable } from './config-of.ts';
import { brokenRules, type KubernetesObject } from './manifest-rules.ts';

const deploy = resolve(import.meta.dirname, '../../deploy');
const read = (file: string): Promise<string> => readFile(join(deploy, file), 'utf8');

const { resources }: { readonly resources: readonly string[] } = parse(await read('kubernetes/kustomization.yaml'));
const manifests = (await Promise.all(resources.map((file) => read(`kubernetes/${file}`)))).join('\n---\n');

function objectsIn(text: string): KubernetesObject[] {
  return parseAllDocuments(text).map((document) => {
    expect(document.errors).toEqual([]);
    return document.toJS();
  });
}

it('the restore pod has the name, volume and initial cluster of the first StatefulSet pod', async () => {
  const { spec: own }: Restoring = parse(await read('kubernetes/restore-pod.yaml'));
  const set: { spec: { template: Restoring } } = parse(await read('kubernetes/statefulset.yaml'));
  const first = set.spec.template.spec;
  expect(own.securityContext).toEqual(first.securityContext);
  expect(own.volumes[0]?.persistentVolumeClaim?.claimName).toBe('data-quorate-0');
  expect(own.containers[0]?.volumeMounts).toEqual(first.containers[0]?.volumeMounts);
  const [restored, member] = [own, first].map(({ containers }) => configOf(...startedAs('quorate-0', containers[0])));
  for (const key of ['name', 'dataDir', 'initialCluster'] as const) expect(restored?.[key]).toEqual(member?.[key]);
});

it('the grace period of a pod covers the slowest scale-down', async () => {
  const { spec } = parse(await read('kubernetes/statefulset.yaml')).spec.template;
  const afterSignalMs =
    (spec.terminationGracePeriodSeconds - spec.containers[0].lifecycle.preStop.sleep.seconds) * 1_000;
  expect(afterSignalMs).toBeGreaterThan(MOVE_MS_MAX + leaveMsMax + stopTimeoutMs);
});

it('the NetworkPolicy admits the restore pod to the peer port', async () => {
  const { metadata } = parse(await read('kubernetes/restore-pod.yaml'));
  expect(parse(await read('kubernetes/network-policy.yaml')).spec.ingress).toContainEqual({
    from: expect.arrayContaining([{ podSelector: { matchLabels: metadata.labels } }]),
    ports: [{ port: 'peer' }],
  });
});

it('the Kubernetes pod for restoring a backup exits with 0 on SIGTERM', async () => {
  const { spec }: Restoring = parse(await read('kubernetes/restore-pod.yaml'));
  const [shell = '', flag = '', script = ''] = spec.containers[0].command;
  const pod = spawn(shell, [flag, script.replace('sleep infinity', '(echo started; exec cat <&3)')], {
    stdio: ['ignore', 'pipe', 'ignore', 'pipe'],
  });
  onTestFinished(() => void pod.stdio[3]?.destroy());
  await once(pod.stdout ?? pod, 'data');
  pod.kill('SIGTERM');
  expect(await once(pod, 'exit')).toEqual([0, null]);
});

it("the lock file has RocksDB's binding for every platform, so that the image builds on amd64 and arm64", async () => {
  const { packages } = JSON.parse(await read('../package-lock.json'));
  const bindings = Object.keys(packages['node_modules/@harperfast/rocksdb-js'].optionalDependencies);
  expect(bindings).toEqual(
    expect.arrayContaining(['x64', 'arm64'].map((cpu) => `@harperfast/rocksdb-js-linux-${cpu}-glibc`)),
  );
  expect(bindings.filter((name) => packages[`node_modules/${name}`] === undefined)).toEqual([]);
});

it.runIf(requirePeer('actionlint'))('actionlint accepts every workflow', async () => {
  const { stdout } = await promisify(execFile)(actionlint, [], { cwd: join(deploy, '..') });
  expect(stdout).toBe('');
});

it('the release workflow publishes both npm packages with provenance and without a stored token', async () => {
  const { npm } = parse(await read('../.github/workflows/release.yaml')).jobs;
  expect(npm.strategy.matrix.folder).toEqual(['.', './client/dist/package']);
  expect(npm.permissions['id-token']).toBe('write');
  expect(JSON.stringify(npm.steps)).toMatch(/npm pkg set repository.*npm ci.*npm publish .* --provenance/);
  expect(JSON.stringify(npm)).not.toContain('secrets.');
});

it('the commands in the Kubernetes guide use the same image name for docker push and the restore pod', async () => {
  const guide = await read('../docs/operations/kubernetes.md');
  const [, from = '', to = ''] = /sed 's\|(.+)\|(.+)\|' deploy\/kubernetes\/restore-pod.yaml/.exec(guide) ?? [];
  const [, pushed] = /docker push (\S+)/.exec(guide) ?? [];
  const pod: Restoring = parse((await read('kubernetes/restore-pod.yaml')).replace(from, to));
  expect(pod.spec.containers[0]?.image).toBe(pushed);
});

interface Restoring {
  readonly spec: {
    readonly securityContext: object;
    readonly volumes: readonly { readonly persistentVolumeClaim?: { readonly claimName: string } }[];
    readonly containers: readonly [
      {
        readonly image: string;
        readonly command: readonly string[];
        readonly args?: readonly string[];
        readonly env: readonly Variable[];
        readonly volumeMounts: readonly object[];
      },
    ];
  };
}

describe('the Kubernetes manifests', () => {
  it('have consistent names, selectors, ports and flags', () => {
    expect(brokenRules(objectsIn(manifests))).toEqual([]);
  });

  it.each([
    ['name: quorate-headless\n', 'name: quorate-peers\n', 'serviceName "quorate-headless" is no headless Service'],
    ['  publishNotReadyAddresses: true\n', '', 'members cannot find each other before they are ready'],
    ['podManagementPolicy: Parallel', 'podManagementPolicy: OrderedReady', 'the second pod waits for the first'],
    ['serviceAccountName: quorate', 'serviceAccountName: default', 'there is no ServiceAccount "default"'],
    [
      /(template:\n {4}metadata:\n {6}labels:\n {8}app.kubernetes.io\/name: )quorate/,
      '$1other',
      'PodDisruptionBudget quorate selects no pod',
    ],
    [
      /(matchLabels:\n)( +)(app)/,
      '$1$2app.kubernetes.io/version: 0.1.0\n$2$3',
      'a label that changes with the version stands where nothing may change',
    ],
    ['targetPort: client', 'targetPort: clients', 'Service quorate leads to port "clients"'],
    ['data_corruption\n              port: metrics', 'data_corruption\n              port: health', 'port "health"'],
    ['- port: peer', '- port: peers', 'NetworkPolicy quorate leads to port "peers"'],
    ['containerPort: 2380', 'containerPort: 2390', 'does not listen on the container\'s port "peer"'],
    ['--peer-service=quorate-headless', '--peer-service=quorate', 'members look for each other at "quorate"'],
    ['resourceNames: [quorate]', 'resourceNames: [other]', 'members cannot read the StatefulSet "quorate"'],
    ['            - --leave-on-scale-down\n', '', 'pods have rights for nothing'],
    ['--data-dir=/var/lib/quorate/data', '--data-dir=/data', '"/data" is in no volume'],
  ])('fail the consistency check if an error is injected into %s', (right, wrong, finding) => {
    const mistaken = manifests.replace(right, wrong);
    expect(mistaken).not.toBe(manifests);
    expect(brokenRules(objectsIn(mistaken)).join('\n')).toContain(finding);
  });

  it.each([0, 3])('give pod %i the correct advertised URLs and initial cluster', (number) => {
    const set = objectsIn(manifests).find(({ kind }) => kind === 'StatefulSet');
    if (set?.kind !== 'StatefulSet') throw new Error('there is no StatefulSet');
    const { containers } = set.spec.template.spec;
    const [args, environment] = startedAs(`quorate-${number}`, containers[0]);
    const config = configOf(args, environment);
    const { hostname } = new URL(environment['QUORATE_ENDPOINTS'] ?? '');
    expect(set.spec.template.spec).toMatchObject({ hostAliases: [{ ip: '127.0.0.1', hostnames: [hostname] }] });
    expect(config.advertiseClientUrls.map(({ url }) => url)).toEqual([
      `http://quorate-${number}.quorate-headless.team.svc.cluster.local:2379`,
    ]);
    expect(config.initialClusterState).toBe(number < set.spec.replicas ? 'new' : 'existing');
    expect(config.initialCluster.length).toBe(Math.max(set.spec.replicas, number + 1));
  });
});

it('compose.yaml configures three members with the same initial cluster', async () => {
  const { services } = parse(await read('compose.yaml'), { merge: true });
  const members = Object.entries<{ readonly environment: Record<string, string> }>(services);
  expect(members.map(([name]) => name)).toEqual(['quorate-0', 'quorate-1', 'quorate-2']);
  for (const [name, { environment }] of members) {
    const config = configOf([], environment);
    expect(config.name).toBe(name);
    expect(config.initialCluster.map((member) => member.name)).toEqual(members.map(([other]) => other));
    expect(config.advertiseClientUrls.map(({ url }) => url)).toEqual([`http://${name}:2379`]);
  }
});

it('compose.yaml builds the image in exactly one service, and never pulls it from a registry', async () => {
  const services = Object.values<object>(parse(await read('compose.yaml'), { merge: true }).services);
  expect(services.filter((service) => 'build' in service)).toHaveLength(1);
  for (const service of services) expect(service).toMatchObject({ image: 'quorate:0.12.0', pull_policy: 'never' });
});

it('compose.yaml has no space in its health check, because Podman 4.3 splits arguments there', async () => {
  const { services } = parse(await read('compose.yaml'), { merge: true });
  expect(services['quorate-0'].healthcheck.test.join('')).toMatch(/^\S+readyz\S+$/);
});

it('the systemd unit waits indefinitely for sd_notify readiness, and accepts it from a child process', async () => {
  const unit = await read('systemd/quorate.service');
  for (const line of ['Type=notify', 'NotifyAccess=all', 'TimeoutStartSec=infinity']) {
    expect(unit.split('\n')).toContain(line);
  }
});

it('the systemd unit does not restart a member after the exit codes of permanent errors', async () => {
  const unit = await read('systemd/quorate.service');
  const codes = /^RestartPreventExitStatus=(.*)$/m.exec(unit)?.[1]?.split(' ').map(Number);
  const { badConfig, badDataDir, storageUnavailable, newerRelease, removed } = exitCodes;
  expect(codes).toEqual([badConfig, badDataDir, storageUnavailable, newerRelease, removed]);
});
