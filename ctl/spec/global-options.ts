/** Options that every command accepts, anywhere on the command line. */
import type { OptionSpec } from './spec.ts';

export const globalOptions: readonly OptionSpec[] = [
  { name: 'endpoints', value: 'LIST', summary: 'comma-separated members, as host:port or URL; default 127.0.0.1:2379' },
  { name: 'context', value: 'CONTEXT', summary: 'use the settings of this context' },
  { name: 'user', value: 'NAME', summary: 'user name for authentication' },
  { name: 'password-file', value: 'FILE', summary: 'file that contains the password' },
  { name: 'cacert', value: 'FILE', summary: 'CA certificate that verifies the members (PEM)' },
  { name: 'cert', value: 'FILE', summary: 'client certificate (PEM)' },
  { name: 'key', value: 'FILE', summary: 'private key of the client certificate (PEM)' },
  {
    name: 'timeout',
    value: 'TIME',
    summary: 'request timeout; default 5s',
    aliases: ['command-timeout'],
  },
  {
    name: 'output',
    value: 'table|json|jsonl|raw',
    summary: 'output format; default table',
    aliases: ['o', 'write-out', 'w'],
  },
  { name: 'no-color', summary: 'disable colors, as the variable NO_COLOR does' },
  { name: 'help', summary: 'show help for the command', aliases: ['h'] },
];

export const watchOption: OptionSpec = {
  name: 'watch',
  value: 'TIME',
  summary: 'repeat the command at this interval',
};

export const namespaceOption: OptionSpec = {
  name: 'namespace',
  value: 'PREFIX',
  summary: 'client namespace: the prefix of every key and name',
};
