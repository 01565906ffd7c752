/** The specs of the key commands. */
import { allKeysOption, eventsOption, localOption, rangeOptions } from './shared-options.ts';
import type { CommandSpec, OptionSpec } from './spec.ts';

const prevKv: OptionSpec = { name: 'prev-kv', summary: 'also show the previous value' };
const lease: OptionSpec = { name: 'lease', value: 'LEASE', summary: 'attach the key to this lease' };
const ttl: OptionSpec = { name: 'ttl', value: 'DURATION', summary: 'make the key expire after this time' };
const ifRev: OptionSpec = {
  name: 'if-rev',
  value: 'REVISION',
  summary: 'require this mod revision of the key; otherwise exit with 7',
};
const consistency: OptionSpec = {
  name: 'consistency',
  value: 'l|s',
  summary: 'linearizable or serializable, as in etcdctl; s means --local',
};

export const keyCommands: readonly CommandSpec[] = [
  {
    name: 'get',
    args: 'KEY [END]',
    summary: 'show the value of a key, or the keys of a range',
    details: `The value is printed as text. Control characters are escaped. -o raw prints the exact
bytes, without a trailing newline.`,
    options: [
      ...rangeOptions,
      { name: 'rev', value: 'REVISION', summary: 'read at this revision' },
      { name: 'limit', value: 'COUNT', summary: 'maximum number of keys' },
      { name: 'keys-only', summary: 'omit the values' },
      { name: 'count-only', summary: 'print only the number of keys' },
      { name: 'print-value-only', summary: 'omit the keys' },
      { name: 'order', value: 'ascend|descend', summary: 'sort order' },
      { name: 'sort-by', value: 'key|version|create|modify|value', summary: 'field to sort by' },
      localOption,
      consistency,
    ],
    isRepeatable: true,
    load: async () => (await import('../commands/keys.ts')).get,
  },
  {
    name: 'put',
    args: 'KEY [VALUE]',
    summary: 'write a key; without VALUE, read the value from stdin',
    details: 'Put `--` before arguments that start with a dash: quoratectl put -- KEY -5',
    options: [
      { name: 'if-absent', summary: 'require that the key does not exist; otherwise exit with 7' },
      ifRev,
      lease,
      ttl,
      { name: 'keep-lease', summary: 'keep the current lease of the key', aliases: ['ignore-lease'] },
      prevKv,
    ],
    load: async () => (await import('../commands/keys.ts')).put,
  },
  {
    name: 'add',
    args: 'KEY [DELTA]',
    summary: 'atomically add DELTA (default: 1) to the integer in a key, and show the sum',
    details: 'A missing key counts as 0. Put `--` before a negative number: quoratectl add -- KEY -5',
    options: [
      { name: 'min', value: 'NUMBER', summary: 'require a sum of at least this; otherwise exit with 7' },
      { name: 'max', value: 'NUMBER', summary: 'require a sum of at most this; otherwise exit with 7' },
      { ...ttl, summary: 'if the key is created, make it expire after this time' },
    ],
    load: async () => (await import('../commands/keys.ts')).add,
  },
  {
    name: 'append',
    args: 'PREFIX [VALUE]',
    summary: 'write a value under a new key that sorts after the earlier ones of PREFIX',
    details: 'Without VALUE, the value is read from stdin.',
    options: [lease, ttl],
    load: async () => (await import('../commands/keys.ts')).append,
  },
  {
    name: 'del',
    args: '[KEY [END]]',
    summary: 'delete a key, or the keys of a range',
    options: [
      ...rangeOptions,
      { name: 'range', summary: 'select the keys from KEY up to, but not including, END' },
      allKeysOption,
      ifRev,
      prevKv,
    ],
    load: async () => (await import('../commands/keys.ts')).del,
  },
  {
    name: 'ls',
    args: '[DIR]',
    summary: 'list keys as a directory, with `/` as the separator',
    options: [localOption, consistency],
    isRepeatable: true,
    load: async () => (await import('../commands/key-tree.ts')).ls,
  },
  {
    name: 'tree',
    args: '[DIR]',
    summary: 'show keys as a tree',
    options: [{ name: 'depth', value: 'COUNT', summary: 'maximum number of levels' }, localOption, consistency],
    isRepeatable: true,
    load: async () => (await import('../commands/key-tree.ts')).tree,
  },
  {
    name: 'du',
    args: '[PREFIX]',
    summary: 'show the bytes per prefix, the largest first',
    details: `LIVE is the size of the current values, and HISTORY that of the old versions and deletions, which a compaction
frees. Sizes are those that the quota counts: each version takes its key, its value and 48 bytes. A member scans the
keys that you may read, in slices. The command does not work with etcd.`,
    options: [
      { name: 'depth', value: 'COUNT', summary: 'number of key segments to group by (default: 1)' },
      { name: 'limit', value: 'COUNT', summary: 'number of rows (default: 20, at most 1000)' },
      localOption,
      consistency,
    ],
    isReadOnly: true,
    load: async () => (await import('../commands/key-usage.ts')).du,
  },
  {
    name: 'watch',
    args: 'KEY [END]',
    summary: 'print the changes of a key or range as they happen',
    details: 'The watch resumes after outages. JSON output has one line per event.',
    options: [
      ...rangeOptions,
      { name: 'rev', value: 'REVISION', summary: 'start at this revision' },
      { name: 'allow-future', summary: 'wait for a --rev that the cluster has not reached yet' },
      { name: 'initial', summary: 'print the current keys first' },
      eventsOption,
      prevKv,
    ],
    refusesProgram: true,
    isReadOnly: true,
    load: async () => (await import('../commands/changes.ts')).watch,
  },
  {
    name: 'history',
    args: 'KEY',
    summary: 'show the past values and deletions of a key',
    details: 'History goes back to the last compaction. The command also works with etcd.',
    isReadOnly: true,
    load: async () => (await import('../commands/changes.ts')).history,
  },
  {
    name: 'txn',
    args: '',
    summary: 'run a transaction that is read from stdin',
    details: `Empty lines separate three parts: conditions, requests to run if all hold, and requests to run
otherwise.

  value("stock") = "3"

  put stock 2

  get stock

Conditions compare value, version, create, mod or lease by =, !=, < or >. Exit code 7 means that a
condition did not hold.

Requests are put, get and del, with the flags of etcdctl. Double quotes take Go's escapes, such as
\\n and \\xff. A word continues after a closing quote, so "a b"/c is one key. If a line is invalid,
the error names it and nothing changes. As on the command line, del needs --range for KEY END, and
--all for every key.`,
    options: [{ name: 'interactive', summary: 'accepted for etcdctl compatibility; has no effect', aliases: ['i'] }],
    load: async () => (await import('../commands/keys.ts')).txn,
  },
];
