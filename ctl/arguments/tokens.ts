/** Splits a command line into options and positional words with `parseArgs`. */
import { parseArgs } from 'node:util';
import { parseBoolean } from '../../common/flag-values.ts';
import type { Values } from '../core/options.ts';
import type { OptionSpec } from '../spec/spec.ts';

export interface Tokens {
  readonly positionals: readonly { readonly index: number; readonly value: string }[];
  /** The index of `--`, or Infinity without one. */
  readonly end: number;
  /** The options by their main name. */
  readonly values: Values;
}

/** The parser has refused an option. The error omits the option's value, which may be a password. */
export class OptionError extends Error {
  override readonly name: string = 'OptionError';
  /** The option as it was written, with its dashes. */
  readonly option: string;

  constructor(option: string) {
    super(`invalid option ${option}`);
    this.option = option;
  }
}

/**
 * Tokenizes before the command is known. This works because an option takes a value in all commands or in none. With
 * `strict`, it throws OptionError for an unknown option, a missing value, and a value that looks like an option.
 */
export function readTokens(args: readonly string[], options: readonly OptionSpec[], strict: boolean): Tokens {
  const byName = new Map(options.flatMap((one) => [one.name, ...(one.aliases ?? [])].map((name) => [name, one])));
  const positionals: { index: number; value: string }[] = [];
  const values = new Map<string, string | boolean>();
  let end = Infinity;
  for (const token of parse(args, byName, strict)) {
    const { index } = token;
    const word = args[index] ?? '';
    if (token.kind === 'option-terminator') end = index;
    else if (token.kind === 'positional') positionals.push({ index, value: word });
    else {
      const name = byName.get(token.name)?.name ?? token.name;
      const value = token.inlineValue === false ? args[index + 1] : token.value;
      const [written, switchValue] = word.split('=');
      // Single letters cannot be grouped, or the word `-host` would mean `-h -o st`.
      if (strict && value === undefined && written !== token.rawName) throw new OptionError(written ?? '');
      if (value === undefined) values.set(name, parseBoolean(switchValue) ?? true);
      else if (name === 'endpoints') values.set(name, [values.get(name), value].filter(Boolean).join(','));
      else values.set(name, value);
    }
  }
  return { positionals, end, values };
}

function parse(args: readonly string[], byName: ReadonlyMap<string, OptionSpec>, strict: boolean) {
  const options = Object.fromEntries(
    [...byName].map(([name, { value }]) => {
      const type = value === undefined ? ('boolean' as const) : ('string' as const);
      return [name, name.length === 1 ? { type, short: name } : { type }] as const;
    }),
  );
  // The strict parser refuses two forms that are valid here: etcdctl's `--prefix=false`, and `--min -5`. It gets
  // `--prefix` and `--min 5` instead, and the caller reads the values from `args`.
  const plain = args.map((word, index) => {
    const [, name = '', value] = /^--([a-z-]+)=(\w+)$/.exec(word) ?? [];
    if (options[name]?.type === 'boolean' && parseBoolean(value) !== undefined) return `--${name}`;
    const previous = byName.get(/^--(.+)/.exec(args[index - 1] ?? '')?.[1] ?? '');
    return previous?.value === 'NUMBER' && /^-\d+$/.test(word) ? word.slice(1) : word;
  });
  try {
    return parseArgs({ args: plain, options, strict, allowPositionals: true, tokens: true }).tokens;
  } catch (error) {
    // The error has the option only in its message, as in "Option '-o, --output <value>' argument missing".
    throw new OptionError(/'(-[^\s',]*)/.exec(String(error))?.[1] ?? '');
  }
}
