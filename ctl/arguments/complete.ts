/** Computes shell completion candidates from the command table. */
import type { Candidate } from '../inspect/names.ts';
import type { CommandSpec, OptionSpec } from '../spec/spec.ts';
import { guessCommandLine, optionsFor } from './command-line.ts';

export interface Wanted {
  readonly candidates: readonly Candidate[];
  /** The placeholder, such as LOCK or MEMBER, whose values must be fetched from the cluster or the contexts file. */
  readonly names?: string;
}

/** Returns the completions for the partial word `typed`, given the `words` before it. */
export function nextWords(words: readonly string[], typed: string, commands: readonly CommandSpec[]): Wanted {
  const line = guessCommandLine(words, commands);
  const { command } = line;
  const known = optionsFor(command);
  const value = valueWanted(words.at(-1) ?? '', known);
  if (value !== undefined) return value.includes('|') ? only(value.split('|')) : { candidates: [], names: value };
  if (typed.startsWith('-')) return { candidates: known.map(optionCandidate) };
  if (command === undefined) return { candidates: commandWords(line.words, commands) };
  const place = (command.completes ?? command.args).split(/\s+/)[line.args.length] ?? '';
  if (place.includes('|')) return only(place.split('|'));
  return {
    candidates: place === 'SHELL' ? only(['bash', 'zsh', 'fish']).candidates : [],
    names: place.replace(/[[\].]/g, ''),
  };
}

/** Returns the value placeholder of the option `before`, or undefined if that word is not an option with a value. */
function valueWanted(before: string, options: readonly OptionSpec[]): string | undefined {
  const name = /^--?([a-z-]+)$/.exec(before)?.[1];
  return options.find(({ name: own, aliases = [] }) => name === own || (name !== undefined && aliases.includes(name)))
    ?.value;
}

function only(words: readonly string[]): Wanted {
  return { candidates: words.map((word) => ({ word, meaning: '' })) };
}

function optionCandidate({ name, summary }: OptionSpec): Candidate {
  return { word: `--${name}`, meaning: summary };
}

/** Returns the top-level commands, or the subcommands if the first word has been typed. */
function commandWords(words: readonly string[], commands: readonly CommandSpec[]): readonly Candidate[] {
  const found = new Map<string, string>();
  const [first] = words[0] === 'help' ? words.slice(1) : words;
  for (const { name, summary } of commands) {
    const [head = '', second] = name.split(' ');
    if (first === undefined) found.set(head, second === undefined ? summary : subcommandsOf(head, commands).join(', '));
    else if (first === head && second !== undefined) found.set(second, summary);
  }
  return [...found].map(([word, meaning]) => ({ word, meaning }));
}

function subcommandsOf(head: string, commands: readonly CommandSpec[]): readonly string[] {
  return commands.flatMap(({ name }) => (name.startsWith(`${head} `) ? [name.slice(head.length + 1)] : []));
}
