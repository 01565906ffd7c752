/** The types of the command table, from which parsing, help, completion and the reference page are derived. */
import type { Command } from '../commands/command.ts';

export interface OptionSpec {
  readonly name: string;
  /** The value's placeholder in capitals, or its choices separated by `|`. Undefined for a boolean flag. */
  readonly value?: string;
  readonly summary: string;
  /** Alternative names, such as etcdctl's. Help shows only single-letter aliases. */
  readonly aliases?: readonly string[];
}

export interface CommandSpec {
  /** One or two words, such as `get` or `locks ls`. */
  readonly name: string;
  /** Alternative names, mostly etcdctl's. */
  readonly aliases?: readonly string[];
  /**
   * The synopsis of the arguments, such as `KEY [VALUE]`. Shell completion picks its candidates by these placeholders.
   * The words after `--` are the command line of another program.
   */
  readonly args: string;
  /** Replaces the placeholders of `args` for shell completion. */
  readonly completes?: string;
  readonly summary: string;
  /** Further help text, in lines of at most 100 characters. */
  readonly details?: string;
  readonly options?: readonly OptionSpec[];
  /** The command only reads, and accepts `--watch`, which repeats it. */
  readonly isRepeatable?: boolean;
  /** The command only reads. Other commands refuse empty arguments, except for VALUE, and an empty PREFIX option. */
  readonly isReadOnly?: boolean;
  /** The command accepts `--namespace`. */
  readonly isNamespaced?: boolean;
  /** etcdctl runs the words after `KEY --` as a program. This command cannot, and refuses them. */
  readonly refusesProgram?: boolean;
  /** All words after the command's name, including options, are passed to another program. */
  readonly passesOn?: boolean;
  /** The command handles SIGINT and SIGTERM itself. */
  readonly takesSignals?: boolean;
  readonly load: () => Promise<Command>;
}
