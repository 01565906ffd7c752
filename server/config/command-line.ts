/** Separates a subcommand's own flags from the server's flags. */
import { ConfigError } from './config.ts';
import { switchSchema } from './config-options.ts';
import { type Argument, type FlagKind, readFlags } from './flags.ts';

export class CommandLine<Name extends string> {
  /** The positional argument, which may stand anywhere among the flags. Empty if there is none. */
  readonly file: string;
  /** The remaining arguments, for `loadConfig`. */
  readonly others: readonly string[];
  readonly #own: readonly Argument[];

  /** Throws ConfigError if one of `flags` has no value. */
  constructor(args: readonly string[], flags: Readonly<Record<Name, FlagKind>>, { takesFile = false } = {}) {
    const all = readFlags(args, flags);
    this.#own = all.filter(({ name = '' }) => Object.hasOwn(flags, name));
    const empty = this.#own.filter(({ value = '' }) => value === '');
    if (empty.length > 0) throw new ConfigError(empty.map(({ text }) => `${text} needs a value`));
    const file = takesFile ? all.find(({ name }) => name === undefined) : undefined;
    const taken = new Set([...this.#own, file].flatMap((argument) => argument?.indexes ?? []));
    this.file = file?.text ?? '';
    this.others = args.filter((_, index) => !taken.has(index));
  }

  /** Returns the value of each occurrence of a flag. */
  all(name: Name): readonly string[] {
    return this.#own.filter((flag) => flag.name === name).map(({ value = '' }) => value);
  }

  /** Returns the value of the last occurrence of a flag. */
  get(name: Name): string | undefined {
    return this.all(name).at(-1);
  }

  /** Returns the value of a switch, which is off by default. Throws ConfigError. */
  isOn(name: Name): boolean {
    const text = this.get(name);
    const { data } = switchSchema.safeParse(text);
    if (data === undefined) throw new ConfigError([`--${name}: ${JSON.stringify(text)}: must be true or false`]);
    return data;
  }
}
