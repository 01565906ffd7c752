/** What a command is called, takes and does. Help, completion and the manual come from it. */
import type { Command } from '../commands/command.js';

export interface OptionSpec {
  readonly name: string;
  /** How its value is called; in capitals, or the words that it can be. Undefined: it is a switch. */
  readonly value?: string;
  readonly summary: string;
  /** Other names, such as those of etcdctl. Help shows only those of one letter. */
  readonly aliases?: readonly string[];
}

export interface CommandSpec {
  /** One word or two. */
  readonly name: string;
  /** What etcdctl calls it. */
  readonly aliases?: readonly string[];
  /** `KEY [VALUE]`. The words in capitals also say what completion offers. After `--` come the words of another program. */
  readonly args: string;
  readonly summary: string;
  /** What else there is to know, in lines of at most 100 characters. */
  readonly details?: string;
  readonly options: readonly OptionSpec[];
  /** `--watch` repeats it. */
  readonly isRepeatable?: boolean;
  /** The command accepts `--namespace`. */
  readonly isNamespaced?: boolean;
  /** etcdctl runs the words after `KEY --` as a program. This command cannot, and refuses them. */
  readonly refusesProgram?: boolean;
  /** All words after its name belong to another program, options as well. */
  readonly passesOn?: boolean;
  /** It does with signals what it wants. */
  readonly takesSignals?: boolean;
  readonly load: () => Promise<Command>;
}

export const localOption: OptionSpec = {
  name: 'local',
  summary: 'read what one member knows, also without a leader',
};
