/** Renders docs/reference/server-flags.md from the server's option table. */
import { type FlagHelp, flagsByTopic } from '../server/config/usage.ts';
import { markdownTable } from './markdown-table.ts';

const HEAD = ['Flag', 'Environment variable', 'Default', 'Description'];
const INTRODUCTION = `# Server flags

<!-- Generated from server/config/config-options.ts by npm run docs:reference. Do not edit. -->

This page lists every flag of the \`quorate\` command. [Configuration](../operations/configuration.md) has examples.
[\`quorate dev\`](dev.md) has its own page.

- You can give each setting as a flag, as an environment variable, or as a key in the config file. Flags override
  environment variables, which override the config file. An empty environment variable counts as unset, except for the root password.
- [etcd's \`ETCD_*\` variables](../operations/configuration.md#etcd-environment-variables) also work, with the lowest precedence.
- The keys of the config file and the options of \`createConfig\` are the flag names without the leading dashes.
- Lists are comma-separated. In the config file they can also be arrays.
- A boolean flag without a value means \`true\`. To turn one off, write \`--auto-tls=false\`.
- A time in milliseconds can also be a Go duration, such as \`100ms\` or \`1m30s\`.
`;

export function flagReference(): string {
  const sections = flagsByTopic().map(([topic, flags]) => `## ${topic}\n\n${markdownTable(HEAD, flags.map(cellsOf))}`);
  return [INTRODUCTION, ...sections].join('\n');
}

function cellsOf({ name, variable = '', defaultValue, description }: FlagHelp): readonly string[] {
  const code = (text: string): string => (text === '' ? '' : `\`${text}\``);
  // Format flags, URLs and words with Markdown special characters as inline code.
  const text = description.replace(/--[a-z-]+|https:[^\s,]+|[^\s(]*[_*=@][^\s)]*/g, code);
  return [code(`--${name}`), code(variable), code(defaultValue), `${text}.`];
}
