/** Renders help texts from the command table. */
import { type Column, grid } from '../output/grid.js';
import { globalOptions } from '../spec/global-options.js';
import type { Group } from '../spec/commands.js';
import type { CommandSpec, OptionSpec } from '../spec/spec.js';
import { optionsFor } from './command-line.js';

const INTRODUCTION = `quoratectl looks into a cluster of Quorate or etcd, and steers it.

Usage: quoratectl COMMAND [ARGUMENTS] [OPTIONS]`;

const EXIT_CODES = `Exit codes: 0 done; 1 failed or unhealthy; 2 wrong usage; 3 not found; 4 nobody reachable, or no
leader; 5 the write may have happened; 6 denied; 7 a condition does not hold; 130 interrupted`;

export function overview(groups: readonly Group[]): string {
  const lists = groups.map(({ title, commands }) => `${title}\n${commandList(commands)}`);
  const more = 'quoratectl help COMMAND explains one of them, with its options.';
  return [INTRODUCTION, ...lists, `Options of all commands\n${optionList(globalOptions)}`, EXIT_CODES, more].join(
    '\n\n',
  );
}

/** Returns the help for a command group such as `locks`, or undefined if there is no such group. */
export function groupHelp(word: string, commands: readonly CommandSpec[]): string | undefined {
  const own = commands.filter(({ name }) => name.startsWith(`${word} `));
  return own.length === 0 ? undefined : `Usage: quoratectl ${word} COMMAND\n\n${commandList(own)}`;
}

export function commandHelp(command: CommandSpec): string {
  const { name, args, summary, details, options, aliases = [] } = command;
  const isGlobal = (option: OptionSpec): boolean => globalOptions.includes(option);
  const own = optionsFor(command).filter((option) => !isGlobal(option));
  return [
    `Usage: quoratectl ${name} ${args}`.trimEnd(),
    `${summary[0]?.toUpperCase()}${summary.slice(1)}.`,
    ...(details === undefined ? [] : [details]),
    ...(own.length === 0 ? [] : [`Options\n${optionList(own)}`]),
    ...(options.length === 0 && aliases.length === 0
      ? []
      : aliases.length === 0
        ? []
        : [`Also: ${aliases.join(', ')}`]),
    '`quoratectl help` lists the options of all commands.',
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
