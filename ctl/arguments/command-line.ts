/** From the words of a command line to a command, its arguments and its options. Options may stand anywhere. */
import { parseArgs } from 'node:util';
import { closestMatch } from 'leven';
import { misuse } from '../core/failure.js';
import { booleanFrom, type Values } from '../core/given.js';
import { globalOptions, namespaceOption, watchOption } from '../table/global-options.js';
import type { CommandSpec, OptionSpec } from '../table/spec.js';

export interface CommandLine {
  /** Undefined: the words name none. */
  readonly command: CommandSpec | undefined;
  /** All words that are no options, those that name the command included. */
  readonly words: readonly string[];
  readonly args: readonly string[];
  readonly rest: readonly string[];
  readonly values: Values;
}

const DISTANCE_MAX = 3;

type Token = NonNullable<ReturnType<typeof tokensOf>>[number];

/** Says nothing yet about what is wrong: the form of the answer has to be known first. */
export function readCommandLine(args: readonly string[], commands: readonly CommandSpec[]): CommandLine {
  const tokens = tokensOf(args, commands);
  const places = tokens.filter((token) => token.kind === 'positional');
  const words = places.map((token) => token.value);
  const found = commandFrom(words, commands);
  const command = found?.command;
  const last = places[(found?.length ?? 0) - 1];
  const own =
    command?.passesOn === true && last !== undefined ? tokens.filter(({ index }) => index <= last.index) : tokens;
  const end = own.find(({ kind }) => kind === 'option-terminator')?.index ?? Infinity;
  const takesRest = command !== undefined && (/(^|\s)-- /.test(command.args) || command.passesOn === true);
  const passed = command?.passesOn === true && last !== undefined ? args.slice(last.index + 1) : args.slice(end + 1);
  const isOwn = ({ index }: { readonly index: number }): boolean => !takesRest || index < end;
  return {
    command,
    words,
    args:
      command?.passesOn === true
        ? []
        : places
            .slice(found?.length ?? 0)
            .filter(isOwn)
            .map(({ value }) => value),
    rest: takesRest ? passed : [],
    values: valuesOf(own, optionsOf(commands)),
  };
}

/** Throws Failure for options that the command does not take, and for too few or too many words. */
export function checkCommandLine({ command, args, rest, values }: CommandLine, commands: readonly CommandSpec[]): void {
  // What follows is checked by whom it is for.
  if (command === undefined || command.passesOn === true) return;
  const taken = optionsFor(command);
  for (const [name, value] of values) {
    const option = taken.find((known) => known.name === name);
    if (option === undefined) throw unknownOption(name, command, taken, commands);
    if (option.value === undefined && typeof value === 'string') throw misuse(`--${name} takes no value`);
    if (option.value !== undefined && typeof value === 'boolean')
      throw misuse(`--${name} needs a value: ${option.value}`);
  }
  const usage = `quoratectl ${command.name} ${command.args}`.trim();
  const wanted = command.args
    .replace(/(^|\s)-- .*/, '')
    .split(/\s+/)
    .filter(Boolean);
  const least = wanted.filter((word) => !word.startsWith('[')).length;
  const most = wanted.some((word) => word.includes('...')) ? Infinity : wanted.length;
  if (args.length < least) throw misuse(`${wanted[args.length]} is missing: ${usage}`);
  if (args.length > most) {
    const hint = /-- /.test(command.args) ? 'write -- before the command that is to run' : undefined;
    throw misuse(`${JSON.stringify(args[most])} is one word too many: ${usage}`, hint);
  }
  if (/(^|\s)-- [A-Z]/.test(command.args) && rest.length === 0) throw misuse(`a command is missing after --: ${usage}`);
}

/** Throws Failure for an option that no command has. Its value may be a password, and must not be reported as an unknown command. */
export function checkOptionNames({ values }: CommandLine, commands: readonly CommandSpec[]): void {
  const known = optionsOf(commands);
  const unknown = [...values.keys()].find((name) => !known.some((option) => option.name === name));
  if (unknown === undefined) return;
  throw misuse(
    `there is no option ${unknown.length === 1 ? '-' : '--'}${unknown}`,
    '`quoratectl help` lists the options',
  );
}

export function unknownCommand(words: readonly string[], commands: readonly CommandSpec[]): Error {
  const said = words.slice(0, 2).join(' ');
  const near = closest(
    said,
    commands.flatMap(({ name, aliases = [] }) => [name, ...aliases]),
  );
  return misuse(
    `there is no command ${JSON.stringify(said)}`,
    near === undefined ? '`quoratectl help` lists them' : `did you mean ${near}?`,
  );
}

export function optionsFor(command: CommandSpec): readonly OptionSpec[] {
  return [
    ...command.options,
    ...(command.isNamespaced === true ? [namespaceOption] : []),
    ...(command.isRepeatable === true ? [watchOption] : []),
    ...globalOptions,
  ];
}

/** The longest name that the words begin with. */
export function commandFrom(
  words: readonly string[],
  commands: readonly CommandSpec[],
): { readonly command: CommandSpec; readonly length: number } | undefined {
  for (const length of [2, 1]) {
    const name = words.slice(0, length).join(' ');
    const command = commands.find(({ name: own, aliases = [] }) => own === name || aliases.includes(name));
    if (command !== undefined && words.length >= length) return { command, length };
  }
  return undefined;
}

function optionsOf(commands: readonly CommandSpec[]): readonly OptionSpec[] {
  return [...globalOptions, namespaceOption, watchOption, ...commands.flatMap(({ options }) => options)];
}

/** An option takes a value everywhere or nowhere: which command is meant is not known yet. */
function tokensOf(args: readonly string[], commands: readonly CommandSpec[]) {
  const known = optionsOf(commands).flatMap(({ name, value, aliases = [] }) =>
    [name, ...aliases].map((alias) => {
      const type = value === undefined ? ('boolean' as const) : ('string' as const);
      return [alias, alias.length === 1 ? { type, short: alias } : { type }] as const;
    }),
  );
  const options = Object.fromEntries(known);
  return parseArgs({ args: [...args], options, strict: false, allowPositionals: true, tokens: true }).tokens;
}

function valuesOf(tokens: readonly Token[], options: readonly OptionSpec[]): Values {
  const values = new Map<string, string | boolean>();
  for (const token of tokens) {
    if (token.kind !== 'option') continue;
    const option = options.find(({ name, aliases = [] }) => name === token.name || aliases.includes(token.name));
    const isSwitch = option !== undefined && option.value === undefined;
    const { value = true } = token;
    const earlier = values.get(token.name);
    if (token.name === 'endpoints' && typeof earlier === 'string' && typeof value === 'string') {
      values.set(token.name, `${earlier},${value}`);
      continue;
    }
    // etcdctl's switches may say so in words.
    values.set(
      option?.name ?? token.name,
      isSwitch && typeof value === 'string' ? (booleanFrom(value) ?? value) : value,
    );
  }
  return values;
}

function unknownOption(
  name: string,
  command: CommandSpec,
  taken: readonly OptionSpec[],
  commands: readonly CommandSpec[],
): Error {
  if (/^\d$/.test(name)) return misuse(`-${name} is no option`, 'write -- before words that begin with a dash');
  // A single letter is near to any short word.
  const names = taken.flatMap(({ name: own, aliases = [] }) => [own, ...aliases]).filter((own) => own.length > 1);
  const begun = name.length === 1 ? undefined : names.find((own) => own.startsWith(name));
  const near = begun ?? closest(name, names);
  const isElsewhere = optionsOf(commands).some((option) => option.name === name);
  const dashed = name.length === 1 ? `-${name}` : `--${name}`;
  const reason = isElsewhere ? `${command.name} does not take ${dashed}` : `there is no option ${dashed}`;
  return misuse(
    reason,
    near === undefined ? `\`quoratectl help ${command.name}\` lists them` : `did you mean --${near}?`,
  );
}

function closest(said: string, known: readonly string[]): string | undefined {
  return closestMatch(said, [...known], { maxDistance: Math.min(DISTANCE_MAX, (said.length + 1) >> 1) });
}
