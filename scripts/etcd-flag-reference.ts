/** Renders docs/reference/etcd-flags.md, which classifies every flag of etcd, from the server's option tables. */
import { type OptionName, optionNames } from '../server/config/config-options.ts';
import { discoveryOptions, listFlags, renamedOptions } from '../server/config/etcd-options.ts';
import { consequentialOptions, harmlessOptions, type IgnoredOptions } from '../server/config/ignored-options.ts';
import { markdownTable } from './markdown-table.ts';

const INTRODUCTION = `# etcd flags

<!-- Generated from server/config by npm run docs:reference. Do not edit. -->

This page shows what \`quorate\` does with each server flag of etcd 3.4 to 3.7. The same applies to the flag's
[\`ETCD_*\` variable](../operations/configuration.md#etcd-environment-variables), to its key in the config file, and to its
former name with the prefix \`experimental-\`. An unknown flag or key is an error.
`;

const QUORATE_ONLY: readonly OptionName[] = [
  'advertise-client-domain',
  'bootstrap-size',
  'bootstrap-start',
  'check-invariants',
  'client-cert-allowed-cn',
  'confirm-cluster',
  'console',
  'enable-reflection',
  'grpc-server',
  'initial-root-password-file',
  'leave-on-scale-down',
  'peer-service',
  'pressure-compaction',
  'small-revisions',
  'watch-progress-interval',
];

/** How honored flags differ from etcd's. */
const DIFFERENCES: Readonly<Record<string, string>> = {
  'config-file': 'Flags and variables still apply',
  'data-dir': "The default is ./data. etcd's own files cannot be opened",
  'force-new-cluster': "Not read from etcd's variables",
  'listen-client-http-urls': '--listen-client-urls keeps serving HTTP too',
  'listen-client-urls': 'unix:// and unixs:// URLs work for clients and metrics, but are refused as peer URLs',
  'max-concurrent-streams': 'A value above 16,384 means 16,384',
  'max-request-bytes': 'A value above 32 MiB is refused',
  'max-txn-ops': 'A value above 65,536 is refused',
  name: 'More than 64 characters are refused',
  'quota-backend-bytes': '0 means no quota',
};

export function etcdFlagReference(): string {
  const honored = [...optionNames.filter((name) => !QUORATE_ONLY.includes(name)), 'config-file', 'version'];
  const renamed = Object.entries(renamedOptions).filter(([name]) => !/\.|^experimental-/.test(name));
  const ignored = (groups: readonly IgnoredOptions[]): readonly Flag[] =>
    groups.flatMap((group) => listFlags(group).map(([name]): Flag => [name, group.behavior]));
  return `${INTRODUCTION}
## Honored

These flags work. [Server flags](server-flags.md) has their defaults, which can differ from etcd's.

${table([
  ...honored.map((name): Flag => [name, DIFFERENCES[name] ?? 'Supported']),
  ...renamed.map(([name, option]): Flag => [name, `Same as --${option.name}`]),
])}
## Refused

The member does not start, unless the value is empty or \`off\`.

${table(discoveryOptions.map((name) => [name, 'Use --initial-cluster or --discovery-srv']))}
## Not applied

These flags have no effect, which can matter. The member starts, and its warning states the consequence.

${table(ignored(consequentialOptions))}
## Harmless

These flags have no effect, and the member logs a warning. Safety, security and reachability do not depend on them.

${table(ignored(harmlessOptions))}`;
}

type Flag = readonly [name: string, note: string];

/** Flags with the same note share a row. */
function table(flags: readonly Flag[]): string {
  const names = new Map<string, string[]>();
  for (const [name, note] of flags.toSorted(([a], [b]) => (a < b ? -1 : 1)))
    names.getOrInsert(note, []).push(`\`--${name}\``);
  const rows = [...names].map(([note, group]) => [
    group.join(', '),
    `${note.replace(/--[a-z-]+|\S*[_/][^\s.]*/g, '`$&`')}.`,
  ]);
  return markdownTable(['Flags', 'Notes'], rows);
}
