/** The specs of the key commands. */
import { type CommandSpec, localOption, type OptionSpec } from './spec.js';

const prefix: OptionSpec = { name: 'prefix', summary: 'all keys that begin with KEY' };
const fromKey: OptionSpec = { name: 'from-key', summary: 'all keys from KEY on' };
const prevKv: OptionSpec = { name: 'prev-kv', summary: 'show also what was there before' };
const ifRev: OptionSpec = {
  name: 'if-rev',
  value: 'REVISION',
  summary: 'only if this is still the mod revision of the key; else exit code 7',
};
const consistency: OptionSpec = { name: 'consistency', value: 'l|s', summary: 'as in etcdctl; s is --local' };

export const keyCommands: readonly CommandSpec[] = [
  {
    name: 'get',
    args: 'KEY [END]',
    summary: 'show the value of a key, or the keys of a range',
    details: `The value is printed as text. Characters that would steer a terminal are escaped: -o raw gives the
bytes as they are, without a line end.`,
    options: [
      prefix,
      fromKey,
      { name: 'rev', value: 'REVISION', summary: 'as it was then' },
      { name: 'limit', value: 'COUNT', summary: 'at most so many keys' },
      { name: 'keys-only', summary: 'leave the values out' },
      { name: 'count-only', summary: 'only say how many keys there are' },
      { name: 'print-value-only', summary: 'leave the keys out' },
      { name: 'order', value: 'ascend|descend', summary: 'of a range' },
      { name: 'sort-by', value: 'key|version|create|modify|value', summary: 'of a range' },
      localOption,
      consistency,
    ],
    isRepeatable: true,
    load: async () => (await import('../commands/keys.js')).get,
  },
  {
    name: 'put',
    args: 'KEY [VALUE]',
    summary: 'write a key; without VALUE, stdin is the value',
    details: 'Write `--` before words that begin with a dash: quoratectl put -- KEY -5',
    options: [
      { name: 'if-absent', summary: 'only if there is no such key; else exit code 7' },
      ifRev,
      { name: 'lease', value: 'LEASE', summary: 'delete the key when this lease ends' },
      { name: 'keep-lease', summary: 'the key keeps its lease', aliases: ['ignore-lease'] },
      prevKv,
    ],
    load: async () => (await import('../commands/keys.js')).put,
  },
  {
    name: 'del',
    args: 'KEY [END]',
    summary: 'delete a key, or the keys of a range',
    options: [prefix, fromKey, ifRev, prevKv],
    load: async () => (await import('../commands/keys.js')).del,
  },
  {
    name: 'ls',
    args: '[FOLDER]',
    summary: 'list keys and folders; `/` divides names',
    options: [localOption, consistency],
    isRepeatable: true,
    load: async () => (await import('../commands/folders.js')).ls,
  },
  {
    name: 'tree',
    args: '[FOLDER]',
    summary: 'show keys as a tree',
    options: [{ name: 'depth', value: 'COUNT', summary: 'only so many levels' }, localOption, consistency],
    isRepeatable: true,
    load: async () => (await import('../commands/folders.js')).tree,
  },
  {
    name: 'watch',
    args: 'KEY [END]',
    summary: 'show what happens to a key, or to the keys of a range',
    details: 'It goes on through every outage. In JSON each event has a line of its own.',
    options: [
      prefix,
      fromKey,
      { name: 'rev', value: 'REVISION', summary: 'from this revision on' },
      { name: 'allow-future', summary: 'wait for a --rev that the cluster has not reached yet' },
      { name: 'initial', summary: 'begin with the keys as they are' },
      { name: 'events', value: 'COUNT', summary: 'end after so many' },
      prevKv,
    ],
    refusesProgram: true,
    load: async () => (await import('../commands/changes.js')).watch,
  },
  {
    name: 'history',
    args: 'KEY',
    summary: 'show all that a key was, deletions included',
    details: 'History goes back to the last compaction. Members of etcd tell it as well.',
    options: [],
    load: async () => (await import('../commands/changes.js')).history,
  },
  {
    name: 'txn',
    args: '',
    summary: 'run the transaction that stdin describes, in one step',
    details: `Three parts, divided by empty lines: conditions, what happens when all hold, and what happens
otherwise.

  value("stock") = "3"

  put stock 2

  get stock

Conditions compare value, version, create, mod or lease by =, !=, < or >. Exit code 7: some
condition did not hold.

Requests are put, get and del, with the flags of etcdctl. Double quotes take Go's escapes, such as
\\n and \\xff. If a line is invalid, the error names it and nothing changes.`,
    options: [{ name: 'interactive', summary: 'as in etcdctl; changes nothing', aliases: ['i'] }],
    load: async () => (await import('../commands/txn.js')).txn,
  },
];
