/** Suggested commands pass through a real shell and the parser, and errors cannot control the terminal. */
import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { type CommandLine, readCommandLine } from '../../../ctl/arguments/command-line.ts';
import type { Host } from '../../../ctl/core/host.ts';
import type { ClusterView } from '../../../ctl/inspect/doctor/cluster-view.ts';
import { workFindings } from '../../../ctl/inspect/doctor/work.ts';
import type { StuckWork } from '../../../ctl/inspect/stuck.ts';
import { Output } from '../../../ctl/output/output.ts';
import { suggest } from '../../../ctl/output/suggestion.ts';
import { oneLine } from '../../../common/control-characters.ts';
import { commands } from '../../../ctl/spec/commands.ts';
import { runCtl } from '../fake-host.ts';

const NAMES = [
  'mail',
  'a b',
  "bob's",
  'a\nb\n',
  '-h',
  '--all',
  '--',
  '-\t1',
  'a`b`',
  '$HOME*!',
  "\\n'\x1b[2J",
  'é\u202e\u009b7',
];

/** Parses the commands in `text` as an operator would paste them from the terminal or the console. */
function pasted(text: string): readonly CommandLine[] {
  return Array.from(oneLine(text).matchAll(/`quoratectl ([^`]+)`/g), ([, words]) => {
    const output = execFileSync('bash', ['-c', `printf '%s\\0' ${words}`], { encoding: 'utf8' });
    return readCommandLine(output.split('\0').slice(0, -1), commands);
  });
}

it.each(NAMES)('a suggested command keeps the argument and option value %j', (name) => {
  expect(pasted(suggest('locks force', [name], { token: 7, namespace: name }))).toMatchObject([
    { args: [name], values: new Map(Object.entries({ token: '7', namespace: name })) },
  ]);
});

it.each(NAMES)('the commands that doctor suggests for dead letters name the queue %j', (name) => {
  const work: Partial<StuckWork> = { code: 'dead-letters', namespace: '', name, count: 1, ageMs: 1, items: [] };
  const [finding] = workFindings({ stuck: { work: [work] } } as unknown as ClusterView);
  expect(pasted(finding?.advice ?? '')).toMatchObject([
    { command: { name: 'queues show' }, args: [name] },
    { command: { name: 'queues retry' }, args: [name], values: new Map([['all', true]]) },
  ]);
});

it('a suggested command has a placeholder for a name with a NUL character, which no shell can pass', () => {
  expect(suggest('queues remove', ['mail\0old'])).toBe('`quoratectl queues remove NAME`');
});

it('errors and notes escape control characters', async () => {
  const { errors } = await runCtl(['context', 'use', 'a\u009b\u202e'], {
    environment: { XDG_CONFIG_HOME: '/nonexistent' },
  });
  expect(errors).toContain(String.raw`there is no context "a\x9b\u202e"`);
  const notes: string[] = [];
  const host: Partial<Host> = { printError: (text) => void notes.push(text) };
  new Output(host as Host, 'table', false).note('a\n\x1b[2J');
  expect(notes).toEqual(['a\\n\\x1b[2J\n']);
});
