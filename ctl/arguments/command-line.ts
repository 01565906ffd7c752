/** Parses a command line into a command, its arguments and its options. Options may appear anywhere. */
import { closestMatch } from 'leven';
import { usageError } from '../core/failure.ts';
import { ParsedOptions, type Values } from '../core/options.ts';
import { globalOptions, namespaceOption, watchOption } from '../spec/global-options.ts';
import type { CommandSpec, OptionSpec } from '../spec/spec.ts';
import { OptionError, readTokens } from './tokens.ts';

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

/** Parses a command line. Throws a usage Failure for an invalid option, and for one that the command does not take. */
export function readCommandLine(args: readonly string[], commands: readonly CommandSpec[]): CommandLine {
  try {
    const line = split(args, commands, true);
    const taken = optionsFor(line.command).map(({ name }) => name);
    const foreign = line.values.keys().find((name) => !taken.includes(name));
    if (line.command !== undefined && foreign !== undefined) throw new OptionError(`--${foreign}`);
    return line;
  } catch (error) {
    if (!(error instanceof OptionError)) throw error;
    throw optionFailure(error.option, guessCommandLine(args, commands).command, commands);
  }
}

/** Reads a line that may be incomplete or invalid, for shell completion and error messages. Never run the result. */
export function guessCommandLine(args: readonly string[], commands: readonly CommandSpec[]): CommandLine {
  return split(args, commands, false);
}

function split(args: readonly string[], commands: readonly CommandSpec[], strict: boolean): CommandLine {
  const ownCount = countOwnWords(args, commands);
  const { positionals, end, values } = readTokens(args.slice(0, ownCount), optionsOf(commands), strict);
  const words = positionals.map(({ value }) => value);
  const found = commandFrom(words, commands);
  const command = found?.command;
  const takesRest = /(^|\s)-- /.test(command?.args ?? '');
  const argTokens = positionals.slice(found?.length ?? 0);
  return {
    command,
    words,
    args: argTokens.filter(({ index }) => !takesRest || index < end).map(({ value }) => value),
    rest: args.slice(takesRest ? end + 1 : ownCount),
    values,
    hasSplitArgs: argTokens.some(({ index }) => index < end) && argTokens.some(({ index }) => index > end),
  };
}

/** Returns the number of words to parse. The words after the name of a `passesOn` command belong to another program. */
function countOwnWords(args: readonly string[], commands: readonly CommandSpec[]): number {
  const { positionals } = readTokens(args, optionsOf(commands), false);
  const found = commandFrom(
    positionals.map(({ value }) => value),
    commands,
  );
  const last = found?.command.passesOn === true ? positionals[found.length - 1] : undefined;
  return last === undefined ? args.length : last.index + 1;
}

/** Throws a usage Failure for too few or too many arguments, and for an empty one in a command that changes data. */
export function checkArguments(line: CommandLine, command: CommandSpec): void {
  const { args, rest } = line;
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
  if (command.isRepeatable !== true && command.isReadOnly !== true) refuseEmptyWords(line, wanted);
}

/** An unset shell variable becomes an empty word, which would select every key, or the keys of every namespace. */
function refuseEmptyWords({ command, args, values }: CommandLine, placeholders: readonly string[]): void {
  const options = optionsFor(command);
  const prefix = options.find(({ name, value }) => value === 'PREFIX' && values.get(name) === '');
  if (prefix !== undefined) throw usageError(`--${prefix.name} is empty`, 'give it a value, or omit the option');
  for (const [place, arg] of args.entries()) {
    const placeholder = placeholders[place]?.replace(/[[\]]/g, '');
    const takesAll = placeholder === 'KEY' && options.some(({ name }) => name === 'all');
    if (arg !== '' || placeholder === 'VALUE' || (takesAll && values.get('all') === true)) continue;
    throw usageError(`${placeholder} is empty`, takesAll ? 'to select every key, use --all' : undefined);
  }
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

/** Explains why an option was refused. `written` has the option's dashes, but not its value. */
function optionFailure(written: string, command: CommandSpec | undefined, commands: readonly CommandSpec[]): Error {
  const name = /^(?:--|-(?=.$))(.*)/.exec(written)?.[1];
  const isNamed = (option: OptionSpec): boolean => [option.name, ...(option.aliases ?? [])].includes(name ?? '');
  const taken = command === undefined ? optionsOf(commands) : optionsFor(command);
  const option = taken.find(isNamed);
  if (option?.value !== undefined) {
    const hint = `write a value that starts with a dash as --${option.name}=VALUE`;
    return usageError(`--${option.name} needs a value: ${option.value}`, hint);
  }
  if (option !== undefined) return usageError(`--${option.name} takes no value`);
  if (command?.passesOn === true) return usageError(`${written} must come after \`${command.name}\``);
  if (!/^--[a-z]/i.test(written))
    return usageError(`there is no option ${written}`, 'put -- before arguments that start with a dash');
  if (command === undefined) return usageError(`there is no option ${written}`, '`quoratectl help` lists the options');
  // Single-letter aliases are not suggested, because their edit distance to any short word is small.
  const names = taken.flatMap(({ name: own, aliases = [] }) => [own, ...aliases]).filter((own) => own.length > 1);
  const near = names.find((own) => `--${own}`.startsWith(written)) ?? closest(written.slice(2), names);
  return usageError(
    optionsOf(commands).some(isNamed) ? `${command.name} does not take ${written}` : `there is no option ${written}`,
    near === undefined ? `\`quoratectl help ${command.name}\` lists them` : `did you mean --${near}?`,
  );
}

function closest(text: string, known: readonly string[]): string | undefined {
  return closestMatch(text, [...known], { maxDistance: Math.min(DISTANCE_MAX, (text.length + 1) >> 1) });
}
