/** Renders help texts from the command table. */
import { type Column, grid } from '../output/grid.ts';
import { globalOptions } from '../spec/global-options.ts';
import type { Group } from '../spec/commands.ts';
import type { CommandSpec, OptionSpec } from '../spec/spec.ts';
import { optionsFor } from './command-line.ts';

const INTRODUCTION = `quoratectl inspects and administers a Quorate or etcd cluster.

Usage: quoratectl COMMAND [ARGUMENTS] [OPTIONS]`;

const EXIT_CODES = `Exit codes: 0 success; 1 failed or unhealthy; 2 invalid usage; 3 not found; 4 unreachable or no
leader; 5 outcome of the write unknown; 6 access denied; 7 condition false; 130 interrupted`;

export function overview(groups: readonly Group[]): string {
  const lists = groups.map(({ title, commands }) => `${title}\n${commandList(commands)}`);
  const more = 'Run `quoratectl help COMMAND` for the details and options of a command.';
  return [INTRODUCTION, ...lists, `Global options\n${optionList(globalOptions)}`, EXIT_CODES, more].join('\n\n');
}

/** Returns the help for a command group such as `locks`, or undefined if there is no such group. */
export function groupHelp(word: string, commands: readonly CommandSpec[]): string | undefined {
  const own = commands.filter(({ name }) => name.startsWith(`${word} `));
  return own.length === 0 ? undefined : `Usage: quoratectl ${word} COMMAND\n\n${commandList(own)}`;
}

export function commandHelp(command: CommandSpec): string {
  const { name, args, summary, details, aliases = [] } = command;
  const own = optionsFor(command).filter((option) => !globalOptions.includes(option));
  return [
    `Usage: quoratectl ${name} ${args}`.trimEnd(),
    `${summary[0]?.toUpperCase()}${summary.slice(1)}.`,
    ...(details === undefined ? [] : [details]),
    ...(own.length === 0 ? [] : [`Options\n${optionList(own)}`]),
    ...(aliases.length === 0 ? [] : [`Aliases: ${aliases.join(', ')}`]),
    '`quoratectl help` lists the global options.',
  ].join('\n\n');
}

function commandList(commands: readonly CommandSpec[]): string {
  return table(commands.map(({ name, args, summary }) => [`${name} ${args}`.trimEnd(), summary]));
}

function optionList(options: readonly OptionSpec[]): string {
  return table(options.map((option) => [optionText(option), option.summary]));
}

export function optionText({ name, value, aliases = [] }: OptionSpec): string {
  const letters = aliases.filter((alias) => alias.length === 1).slice(0, 1);
  const names = [...letters.map((letter) => `-${letter}`), `--${name}`].join(', ');
  return value === undefined ? names : `${names} ${value}`;
}

type Row = readonly [string, string];
const columns: readonly Column<Row>[] = [
  { title: '', of: ([first]) => `  ${first}` },
  { title: '', of: ([, second]) => second },
];

function table(rows: readonly Row[]): string {
  return grid(columns, rows).slice(1);
}
