/** Parses a command line into a command, its arguments and its options. Options may appear anywhere. */
import { parseArgs } from 'node:util';
import { closestMatch } from 'leven';
import { parseBoolean } from '#common/flag-values.js';
import { usageError } from '../core/failure.js';
import { ParsedOptions, type Values } from '../core/options.js';
import { globalOptions, namespaceOption, watchOption } from '../spec/global-options.js';
import type { CommandSpec, OptionSpec } from '../spec/spec.js';

export interface CommandLine {
  /** Undefined if the words match no command. */
  readonly command: CommandSpec | undefined;
  /** All positional words, including the command's name. */
  readonly words: readonly string[];
  readonly args: readonly string[];
  readonly rest: readonly string[];
  readonly values: Values;
  /** Whether `--` appears between two arguments. */
  readonly hasSplitArgs: boolean;
}

const DISTANCE_MAX = 3;

type Token = NonNullable<ReturnType<typeof tokensOf>>[number];

/** Parses without validating, because errors must be printed in the output format that the same line selects. */
export function readCommandLine(args: readonly string[], commands: readonly CommandSpec[]): CommandLine {
  const tokens = tokensOf(args, commands);
  const positionals = tokens.filter((token) => token.kind === 'positional');
  const words = positionals.map((token) => token.value);
  const found = commandFrom(words, commands);
  const command = found?.command;
  const last = positionals[(found?.length ?? 0) - 1];
  if (command?.passesOn === true && last !== undefined) {
    const own = tokens.filter(({ index }) => index <= last.index);
    const values = valuesOf(own, optionsOf(commands));
    return { command, words, args: [], rest: args.slice(last.index + 1), values, hasSplitArgs: false };
  }
  const end = tokens.find(({ kind }) => kind === 'option-terminator')?.index ?? Infinity;
  const takesRest = /(^|\s)-- /.test(command?.args ?? '');
  const argTokens = positionals.slice(found?.length ?? 0);
  return {
    command,
    words,
    args: argTokens.filter(({ index }) => !takesRest || index < end).map(({ value }) => value),
    rest: takesRest ? args.slice(end + 1) : [],
    values: valuesOf(tokens, optionsOf(commands)),
    hasSplitArgs: argTokens.some(({ index }) => index < end) && argTokens.some(({ index }) => index > end),
  };
}

/** Throws a usage Failure for an option that the command does not take, and for too few or too many arguments. */
export function checkCommandLine(line: CommandLine, commands: readonly CommandSpec[]): void {
  const { command, args, rest, values } = line;
  if (command === undefined) return;
  const taken = optionsFor(command);
  for (const [name, value] of values) {
    const option = taken.find((known) => known.name === name);
    if (option === undefined && command.passesOn === true) {
      throw usageError(`${dashed(name)} must come after \`${command.name}\``);
    }
    if (option === undefined) throw unknownOption(name, command, taken, commands);
    checkValue(option, value);
  }
  // This command passes its words to another program, which validates them.
  if (command.passesOn === true) return;
  if (command.refusesProgram === true && line.hasSplitArgs) {
    throw usageError(
      `${command.name} cannot run a program after --`,
      'pipe its output into the program; for keys that begin with a dash, write -- before KEY',
    );
  }
  const usage = `quoratectl ${command.name} ${command.args}`.trim();
  const wanted = command.args
    .replace(/(^|\s)-- .*/, '')
    .split(/\s+/)
    .filter(Boolean);
  const least = wanted.filter((word) => !word.startsWith('[')).length;
  const most = wanted.some((word) => word.includes('...')) ? Infinity : wanted.length;
  if (args.length < least) throw usageError(`${wanted[args.length]} is missing: ${usage}`);
  if (args.length > most && command.args === 'USER') {
    // The extra word is probably a password, so the error does not quote it.
    throw usageError(`too many arguments: ${usage}`, 'passwords are read from the terminal or from stdin');
  }
  if (args.length > most) {
    const hint = /-- /.test(command.args) ? 'put -- before the command to run' : undefined;
    throw usageError(`unexpected argument ${JSON.stringify(args[most])}: ${usage}`, hint);
  }
  if (/(^|\s)-- [A-Z]/.test(command.args) && rest.length === 0)
    throw usageError(`a command is missing after --: ${usage}`);
}

/**
 * Throws Failure for an unknown option or a missing value. Call it before reporting an unknown command, because the
 * word after a misspelled option may be a password.
 */
export function checkOptionNames({ values }: CommandLine, commands: readonly CommandSpec[]): void {
  const known = optionsOf(commands);
  for (const [name, value] of values) {
    const option = known.find((one) => one.name === name);
    if (option === undefined)
      throw usageError(`there is no option ${dashed(name)}`, '`quoratectl help` lists the options');
    checkValue(option, value);
  }
}

function checkValue({ name, value: wanted }: OptionSpec, value: string | boolean): void {
  if (wanted === undefined && typeof value === 'string') throw usageError(`--${name} takes no value`);
  if (wanted !== undefined && typeof value === 'boolean') throw usageError(`--${name} needs a value: ${wanted}`);
}

export function unknownCommand(words: readonly string[], commands: readonly CommandSpec[]): Error {
  const text = words.slice(0, 2).join(' ');
  const near = closest(
    text,
    commands.flatMap(({ name, aliases = [] }) => [name, ...aliases]),
  );
  return usageError(
    `unknown command ${JSON.stringify(text)}`,
    near === undefined ? '`quoratectl help` lists the commands' : `did you mean ${near}?`,
  );
}

export function optionsFor(command: CommandSpec | undefined): readonly OptionSpec[] {
  return [
    ...(command?.options ?? []),
    ...(command?.isNamespaced === true ? [namespaceOption] : []),
    ...(command?.isRepeatable === true ? [watchOption] : []),
    ...globalOptions,
  ];
}

export function parsedOptions({ command, values }: CommandLine): ParsedOptions {
  const names = optionsFor(command).map(({ name }) => name);
  return new ParsedOptions(values, names);
}

/** Returns the command with the longest name or alias that `words` starts with, and that name's number of words. */
function commandFrom(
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
  return [...globalOptions, namespaceOption, watchOption, ...commands.flatMap(({ options = [] }) => options)];
}

/** Tokenizes before the command is known. This works because an option takes a value in all commands or in none. */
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
    const value =
      token.value === undefined || (!token.inlineValue && isOption(token.value, options)) ? true : token.value;
    const name = option?.name ?? token.name;
    const earlier = values.get(name);
    // An option that was given without its value stays an error, even if it is repeated with a value.
    if (!isSwitch && earlier === true) continue;
    if (typeof value !== 'string') values.set(name, value);
    else if (name === 'endpoints' && typeof earlier === 'string')
      values.set(name, [earlier, value].filter(Boolean).join(','));
    // As in etcdctl, a boolean flag may have a value, such as `--prefix=false`.
    else values.set(name, isSwitch ? (parseBoolean(value) ?? value) : value);
  }
  return values;
}

/**
 * Whether the word in the position of an option's value is really the next option, as in `--endpoints $UNSET
 * --user=root:secret`. Error messages must not quote such a word, because it may contain a password.
 */
function isOption(word: string, options: readonly OptionSpec[]): boolean {
  const name = /^--([^=]+)/.exec(word)?.[1];
  return name !== undefined && (name.endsWith('password') || options.some((option) => option.name === name));
}

function unknownOption(
  name: string,
  command: CommandSpec,
  taken: readonly OptionSpec[],
  commands: readonly CommandSpec[],
): Error {
  if (/^\d$/.test(name))
    return usageError(`-${name} is not an option`, 'put -- before arguments that start with a dash');
  // Single-letter aliases are not suggested, because their edit distance to any short word is small.
  const names = taken.flatMap(({ name: own, aliases = [] }) => [own, ...aliases]).filter((own) => own.length > 1);
  const begun = name.length === 1 ? undefined : names.find((own) => own.startsWith(name));
  const near = begun ?? closest(name, names);
  const isElsewhere = optionsOf(commands).some((option) => option.name === name);
  const reason = isElsewhere ? `${command.name} does not take ${dashed(name)}` : `there is no option ${dashed(name)}`;
  return usageError(
    reason,
    near === undefined ? `\`quoratectl help ${command.name}\` lists them` : `did you mean --${near}?`,
  );
}

function dashed(name: string): string {
  return name.length === 1 ? `-${name}` : `--${name}`;
}

function closest(text: string, known: readonly string[]): string | undefined {
  return closestMatch(text, [...known], { maxDistance: Math.min(DISTANCE_MAX, (text.length + 1) >> 1) });
}
