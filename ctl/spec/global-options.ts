/** Options that every command accepts, anywhere on the command line. */
import type { OptionSpec } from './spec.js';

export const globalOptions: readonly OptionSpec[] = [
  { name: 'endpoints', value: 'LIST', summary: 'members, as host:port or URL; one is enough to find the others' },
  { name: 'context', value: 'CONTEXT', summary: 'a cluster of the contexts file' },
  { name: 'user', value: 'NAME', summary: 'who asks' },
  { name: 'password-file', value: 'FILE', summary: 'the password of that user' },
  { name: 'cacert', value: 'FILE', summary: 'who vouches for the members, in PEM' },
  { name: 'cert', value: 'FILE', summary: 'the certificate of this client, in PEM' },
  { name: 'key', value: 'FILE', summary: 'its key, in PEM' },
  {
    name: 'timeout',
    value: 'TIME',
    summary: 'how long the cluster may take to answer; default 5s',
    aliases: ['command-timeout'],
  },
  {
    name: 'output',
    value: 'table|json|jsonl|raw',
    summary: 'default: table',
    aliases: ['o', 'write-out', 'w'],
  },
  { name: 'no-color', summary: 'no colours on a terminal; so does the variable NO_COLOR' },
  { name: 'help', summary: 'explain the command', aliases: ['h'] },
];

export const watchOption: OptionSpec = {
  name: 'watch',
  value: 'TIME',
  summary: 'do it again and again, with so much time between',
};

export const namespaceOption: OptionSpec = {
  name: 'namespace',
  value: 'PREFIX',
  summary: 'client namespace: the prefix of every key and name',
};
