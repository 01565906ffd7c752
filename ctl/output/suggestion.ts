/** Formats the commands that errors and findings suggest, so that an operator can paste them into a shell. */
import { shellWord } from '../../common/format.ts';

/** The options by name. `true` is a switch. */
type Options = Readonly<Record<string, string | number | boolean>>;

/** Returns a command line of quoratectl between backticks. Options that are false or empty are omitted. */
export function suggest(command: string, args: readonly string[], options: Options = {}): string {
  return `\`quoratectl ${command} ${argumentsText(args, options)}\``;
}

/** Returns the words after a command's name. If an argument starts with a dash, the arguments follow `--`. */
export function argumentsText(args: readonly string[], options: Options): string {
  const flags = Object.entries(options).flatMap(([name, value]) => {
    if (value === false || value === '') return [];
    if (value === true) return [`--${name}`];
    return `${value}`.startsWith('-') ? [`--${name}=${value}`] : [`--${name}`, `${value}`];
  });
  const words = args.some((arg) => arg.startsWith('-')) ? [...flags, '--', ...args] : [...args, ...flags];
  // A shell cuts a word at a NUL character, and the rest could be the name of another object.
  return words.map((word) => (word.includes('\0') ? 'NAME' : shellWord(word))).join(' ');
}
