/** Renders docs/reference/etcd-flags.md, which classifies every flag of etcd, from the server's option tables. */
import { type OptionName, optionNames } from '../server/config/config-options.js';
import { discoveryOptions, listFlags, renamedOptions } from '../server/config/etcd-options.js';
import { consequentialOptions, harmlessOptions, type IgnoredOptions } from '../server/config/ignored-options.js';
import { markdownTable } from './markdown-table.js';

const INTRODUCTION = `# etcd flags

<!-- Generated from server/config by npm run docs:reference. Do not edit. -->

This page shows what \`quorate\` does with each server flag of etcd 3.4 to 3.7. The same applies to the flag's
[\`ETCD_*\` variable](../operations/configuration.md#etcd-environment-variables), to its key in the config file, and to its
former name with the prefix \`experimental-\`. An unknown flag or key is an error.

- **Honored**: the flag works. [Server flags](server-flags.md) has its default, which can differ from etcd's.
- **Harmless**: the flag has no effect, and the member logs a warning. Safety, security and reachability do not depend on it.
- **Not applied**: the flag has no effect, which can matter. The member starts, and its warning states the consequence.
- **Refused**: the member does not start, unless the value is empty or \`off\`.
`;

const QUORATE_ONLY: readonly OptionName[] = [
  'advertise-client-domain',
  'bootstrap-size',
  'bootstrap-start',
  'check-invariants',
  'client-cert-allowed-cn',
  'enable-reflection',
  'founding-size',
  'founding-start',
  'grpc-server',
  'initial-root-password-file',
  'leave-on-scale-down',
  'peer-service',
  'pressure-compaction',
  'small-revisions',
  'storage-engine',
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
  const ignored = (groups: readonly IgnoredOptions[], verdict: string) =>
    groups.flatMap((group) => listFlags(group).map(([name]) => row(name, verdict, group.behavior)));
  const rows = [
    ...honored.map((name) => row(name, 'Honored', DIFFERENCES[name])),
    ...renamed.map(([name, option]) => row(name, 'Honored', `Same as --${option.name}`)),
    ...ignored(harmlessOptions, 'Harmless'),
    ...ignored(consequentialOptions, 'Not applied'),
    ...discoveryOptions.map((name) => row(name, 'Refused', 'Use --initial-cluster or --discovery-srv')),
  ].sort(([a], [b]) => (a < b ? -1 : 1));
  return `${INTRODUCTION}\n${markdownTable(['Flag', 'Class', 'Notes'], rows)}`;
}

function row(name: string, verdict: string, note?: string): readonly [string, string, string] {
  const text = note === undefined ? '' : `${note.replace(/--[a-z-]+|\S*[_/][^\s.]*/g, '`$&`')}.`;
  return [`\`--${name}\``, verdict, text];
}
