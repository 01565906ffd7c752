/**
 * Options of etcd 3.4 to 3.7 that Quorate names differently or lacks, so that it starts with an existing etcd
 * configuration. Most are ignored with a warning. Those that decide which cluster is bootstrapped are rejected.
 */
import type { OptionName } from './config-options.ts';
import { consequentialOptions, harmlessOptions, type IgnoredOptions } from './ignored-options.ts';

interface Renamed {
  readonly name: OptionName;
  /** Set for durations, which etcd's config file gives as a number of nanoseconds. */
  readonly isDuration?: true;
}

const PROGRESS: Renamed = { name: 'watch-progress-interval', isDuration: true };

export const renamedOptions: Readonly<Record<string, Renamed>> = {
  ...securityOptions('client-transport-security', {
    'cert-file': 'cert-file',
    'key-file': 'key-file',
    'trusted-ca-file': 'trusted-ca-file',
    'client-cert-auth': 'client-cert-auth',
    'allowed-cn': 'client-cert-allowed-cn',
    'allowed-hostname': 'client-cert-allowed-hostname',
    'auto-tls': 'auto-tls',
  }),
  ...securityOptions('peer-transport-security', {
    'cert-file': 'peer-cert-file',
    'key-file': 'peer-key-file',
    'client-cert-file': 'peer-client-cert-file',
    'client-key-file': 'peer-client-key-file',
    'trusted-ca-file': 'peer-trusted-ca-file',
    'client-cert-auth': 'peer-client-cert-auth',
    'allowed-cn': 'peer-cert-allowed-cn',
    'allowed-hostname': 'peer-cert-allowed-hostname',
    'auto-tls': 'peer-auto-tls',
  }),
  'watch-progress-notify-interval': PROGRESS,
  'experimental-watch-progress-notify-interval': PROGRESS,
  'experimental-snapshot-catchup-entries': { name: 'snapshot-catchup-entries' },
  'experimental-snapshot-catch-up-entries': { name: 'snapshot-catchup-entries' },
  'experimental-max-learners': { name: 'max-learners' },
};

/** Maps the keys of one TLS section of etcd's config file to Quorate options. */
function securityOptions(section: string, options: Readonly<Record<string, OptionName>>) {
  return Object.fromEntries(Object.entries(options).map(([key, name]) => [`${section}.${key}`, { name }]));
}

/** These options are rejected, because ignoring one would bootstrap an unintended cluster. */
export const discoveryOptions = words(`discovery discovery-config discovery-endpoints discovery-token proxy`);

function words(text = ''): readonly string[] {
  return text.match(/\S+/g) ?? [];
}

type Flag = readonly [name: string, isSwitch: boolean];

export function listFlags({ switches, flags }: Pick<IgnoredOptions, 'switches' | 'flags'>): readonly Flag[] {
  return [...words(switches).map((name): Flag => [name, true]), ...words(flags).map((name): Flag => [name, false])];
}

/** Adds each flag's name with the prefix that etcd used until the feature was stable. */
function withExperimental(flags: readonly Flag[]): readonly Flag[] {
  return flags.flatMap(([name, isSwitch]): Flag[] => [
    [name, isSwitch],
    [`experimental-${name}`, isSwitch],
  ]);
}

/** Every etcd flag that Quorate recognizes, and whether it is a boolean that needs no value. */
export const etcdFlags: readonly Flag[] = [
  ...Object.keys(renamedOptions).flatMap((name): Flag[] => (name.includes('.') ? [] : [[name, false]])),
  ...withExperimental(discoveryOptions.map((name) => [name, false])),
  ...withExperimental([...harmlessOptions, ...consequentialOptions].flatMap(listFlags)),
];

function listOptionNames(group: IgnoredOptions): readonly string[] {
  return [...withExperimental(listFlags(group)).map(([name]) => name), ...words(group.keys)];
}

const IGNORED = 'is an etcd option that quorate does not support: ignored';

const warnings: ReadonlyMap<string, string> = new Map([
  ...harmlessOptions.flatMap(listOptionNames).map((name) => [name, IGNORED] as const),
  ...discoveryOptions.map((name) => [`experimental-${name}`, IGNORED] as const),
  ...consequentialOptions.flatMap((group) =>
    listOptionNames(group).map((name) => [name, `${IGNORED}. ${group.behavior}`] as const),
  ),
]);

export interface Verdict {
  readonly isRefused: boolean;
  /** The message, without the option's name at its start. */
  readonly text: string;
}

/** Returns whether an unsupported etcd option is ignored or refused, or undefined if `name` is not an etcd option. */
export function classifyEtcdOption(name: string, value: string | readonly string[]): Verdict | undefined {
  const isDiscovery = discoveryOptions.includes(name.split('.')[0] ?? '');
  if (isDiscovery && value !== 'off' && value !== '')
    return { isRefused: true, text: 'is not supported: list the members of the cluster in initial-cluster' };
  const text = isDiscovery ? IGNORED : warnings.get(name);
  return text === undefined ? undefined : { isRefused: false, text };
}
