/**
 * Checks rules that the Kubernetes schemas do not cover: references between objects must resolve, and the StatefulSet
 * must have the settings that a Raft cluster needs.
 */
import type { Variable } from './config-of.ts';

type Labels = Readonly<Record<string, string>>;

interface Port {
  readonly name?: string;
  readonly port?: string | number;
  readonly targetPort?: string | number;
  readonly containerPort?: number;
}

interface Probe {
  readonly httpGet: { readonly port: string | number };
}

interface Container {
  readonly args: readonly string[];
  readonly env: readonly Variable[];
  readonly ports: readonly Port[];
  readonly startupProbe: Probe;
  readonly livenessProbe?: Probe;
  readonly readinessProbe: Probe;
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

export interface StatefulSet {
  readonly replicas: number;
  readonly serviceName: string;
  readonly podManagementPolicy?: string;
  readonly selector: { readonly matchLabels: Labels };
  readonly template: {
    readonly metadata: { readonly labels: Labels };
    readonly spec: {
      readonly serviceAccountName: string;
      readonly automountServiceAccountToken: boolean;
      readonly topologySpreadConstraints: readonly { readonly labelSelector: { readonly matchLabels: Labels } }[];
      readonly containers: readonly [Container];
    };
  };
  readonly volumeClaimTemplates: readonly { readonly metadata: { readonly name: string; readonly labels?: Labels } }[];
}

interface Service {
  readonly clusterIP?: string;
  readonly publishNotReadyAddresses?: boolean;
  readonly selector: Labels;
  readonly ports: readonly Port[];
}

interface Policy {
  readonly podSelector: { readonly matchLabels: Labels };
  readonly ingress: readonly {
    readonly from?: readonly { readonly podSelector?: { readonly matchLabels: Labels } }[];
    readonly ports: readonly Port[];
  }[];
}

interface Budget {
  readonly selector: { readonly matchLabels: Labels };
}

interface Named<Kind extends string, Spec> {
  readonly kind: Kind;
  readonly metadata: { readonly name: string; readonly labels: Labels };
  readonly spec: Spec;
}

export type KubernetesObject =
  | Named<'StatefulSet', StatefulSet>
  | Named<'Service', Service>
  | Named<'PodDisruptionBudget', Budget>
  | Named<'NetworkPolicy', Policy>
  | Named<'ServiceAccount' | 'Pod' | 'CronJob', unknown>
  | (Named<'Role', undefined> & { readonly rules: readonly object[] })
  | (Named<'RoleBinding', undefined> & {
      readonly roleRef: { readonly name: string };
      readonly subjects: readonly { readonly name: string }[];
    });

/** Returns the value of a flag such as --data-dir=/data. As in the server, the last occurrence wins. */
function argument({ args }: Pick<Container, 'args'>, flag: string): string {
  return args.findLast((arg) => arg.startsWith(`--${flag}=`))?.slice(flag.length + 3) ?? '';
}

/** Returns one message for each violated rule. */
export function brokenRules(objects: readonly KubernetesObject[]): string[] {
  const sets = objects.filter((object) => object.kind === 'StatefulSet');
  const [set] = sets;
  if (set === undefined || sets.length > 1) return [`there are ${sets.length} StatefulSets`];
  return [
    ...objects.flatMap((object) => brokenReferences(object, set.spec)),
    ...brokenSet(set.spec, objects),
    ...brokenRights(set, objects),
    ...brokenContainer(set.spec),
  ];
}

function brokenReferences(object: KubernetesObject, set: StatefulSet): string[] {
  const pod = set.template.metadata.labels;
  const known = set.template.spec.containers[0].ports.map(({ name }) => name);
  const name = `${object.kind} ${object.metadata.name}`;
  const selectors = selectorsOf(object).filter((selector) => !selects(selector, pod));
  const ports = portsOf(object).filter((port) => !known.includes(String(port)));
  return [
    ...selectors.map((selector) => `${name} selects no pod: ${JSON.stringify(selector)}`),
    ...ports.map((port) => `${name} leads to port "${port}", which no container names`),
  ];
}

function selects(selector: Labels, labels: Labels): boolean {
  const wanted = Object.entries(selector);
  return wanted.length > 0 && wanted.every(([key, value]) => labels[key] === value);
}

function selectorsOf({ kind, spec }: KubernetesObject): readonly Labels[] {
  switch (kind) {
    case 'StatefulSet':
      return [spec.selector, ...spec.template.spec.topologySpreadConstraints.map((spread) => spread.labelSelector)].map(
        ({ matchLabels }) => matchLabels,
      );
    case 'Service':
      return [spec.selector];
    case 'PodDisruptionBudget':
      return [spec.selector.matchLabels];
    case 'NetworkPolicy': {
      const sources = spec.ingress.flatMap(({ from = [] }) => from.map(({ podSelector }) => podSelector));
      return [spec.podSelector, ...sources]
        .flatMap((selector) => (selector === undefined ? [] : [selector.matchLabels]))
        .filter((labels) => labels['app.kubernetes.io/component'] !== 'restore');
    }
    default:
      return [];
  }
}

function portsOf({ kind, spec }: KubernetesObject): readonly (string | number | undefined)[] {
  switch (kind) {
    case 'StatefulSet': {
      const { startupProbe, livenessProbe, readinessProbe } = spec.template.spec.containers[0];
      return [startupProbe, livenessProbe, readinessProbe].flatMap((probe) => probe?.httpGet.port ?? []);
    }
    case 'Service':
      return spec.ports.map(({ targetPort }) => targetPort);
    case 'NetworkPolicy':
      return spec.ingress.flatMap(({ ports }) => ports.map(({ port }) => port));
    default:
      return [];
  }
}

function brokenSet(set: StatefulSet, objects: readonly KubernetesObject[]): string[] {
  const service = objects.find(({ kind, metadata }) => kind === 'Service' && metadata.name === set.serviceName);
  const headless = service?.kind === 'Service' ? service.spec : undefined;
  const account = set.template.spec.serviceAccountName;
  const forEver = [set.selector.matchLabels, ...set.volumeClaimTemplates.map(({ metadata }) => metadata.labels ?? {})];
  const checks: readonly (readonly [boolean, string])[] = [
    [headless?.clusterIP === 'None', `serviceName "${set.serviceName}" is no headless Service`],
    [headless?.publishNotReadyAddresses === true, 'members cannot find each other before they are ready'],
    [set.podManagementPolicy === 'Parallel', 'the second pod waits for the first, which waits for the second'],
    [
      objects.some(({ kind, metadata }) => kind === 'ServiceAccount' && metadata.name === account),
      `there is no ServiceAccount "${account}"`,
    ],
    [
      forEver.every((labels) => !Object.keys(labels).some((key) => /version|chart|managed-by/.test(key))),
      'a label that changes with the version stands where nothing may change',
    ],
  ];
  return checks.filter(([holds]) => !holds).map(([, text]) => text);
}

/** Checks that pods can read their StatefulSet with --leave-on-scale-down, and have no API token without that flag. */
function brokenRights(set: KubernetesObject & { readonly spec: StatefulSet }, objects: readonly KubernetesObject[]) {
  const { serviceAccountName: account, automountServiceAccountToken: hasToken, containers } = set.spec.template.spec;
  if (!containers[0].args.includes('--leave-on-scale-down')) return hasToken ? ['pods have rights for nothing'] : [];
  const { name } = set.metadata;
  const roles = objects
    .filter((object) => object.kind === 'RoleBinding')
    .filter(({ subjects }) => subjects.some((subject) => subject.name === account))
    .map(({ roleRef }) => roleRef.name);
  const mayRead = objects
    .filter((object) => object.kind === 'Role' && roles.includes(object.metadata.name))
    .some((role) => role.kind === 'Role' && role.rules.some((rule) => JSON.stringify(rule) === readsOnly(name)));
  return hasToken && mayRead ? [] : [`members cannot read the StatefulSet "${name}"`];
}

function readsOnly(set: string): string {
  return JSON.stringify({ apiGroups: ['apps'], resources: ['statefulsets'], resourceNames: [set], verbs: ['get'] });
}

function brokenContainer(set: StatefulSet): string[] {
  const [container] = set.template.spec.containers;
  const claims = set.volumeClaimTemplates.map(({ metadata }) => metadata.name);
  const mounts = container.volumeMounts.filter(({ name }) => claims.includes(name));
  const files = container.args.flatMap((arg) => /^--[a-z-]+-file=(.*)/.exec(arg)?.[1] ?? []);
  const missing = files.filter(
    (file) => !container.volumeMounts.some(({ mountPath }) => file.startsWith(`${mountPath}/`)),
  );
  const dataDir = argument(container, 'data-dir');
  const service = argument(container, 'peer-service');
  const listening = container.ports.filter(
    ({ name, containerPort }) =>
      !argument(container, `listen-${name?.replace('-tls', '')}-urls`)
        .replaceAll('https:', 'http:')
        .split(',')
        .includes(`http://0.0.0.0:${containerPort}`),
  );
  return [
    ...listening.map(({ name }) => `the member does not listen on the container's port "${name}"`),
    ...(service === set.serviceName ? [] : [`members look for each other at "${service}"`]),
    ...missing.map((file) => `"${file}" is in no volume`),
    ...(mounts.some(({ mountPath }) => dataDir.startsWith(`${mountPath}/`)) ? [] : [`"${dataDir}" is in no volume`]),
  ];
}
