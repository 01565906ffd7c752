/** The flag syntax of `quorate` and its subcommands. Every subcommand accepts the server's flags besides its own. */
import { parseArgs } from 'node:util';
import { isSwitch, optionNames } from './config-options.ts';
import { etcdFlags } from './etcd-options.ts';
import { removedOptions } from './removed-options.ts';

/** A `switch` needs no value. A separate `value` must not start with `--`, but a `secret` may. */
export type FlagKind = 'switch' | 'value' | 'secret';

export const serverFlags: ReadonlyMap<string, FlagKind> = new Map([
  ...etcdFlags.map(([name, isAlone]) => [name, isAlone ? 'switch' : 'value'] as const),
  ...optionNames.map((name) => [name, isSwitch(name) ? 'switch' : 'value'] as const),
  ...removedOptions.keys().map((name) => [name, 'value'] as const),
  ['config-file', 'value'],
]);

export interface Argument {
  /** Undefined for a positional argument. */
  readonly name: string | undefined;
  /** The flag as messages name it, or the positional argument. */
  readonly text: string;
  /** "true" for a switch without a value. Undefined if a flag lacks its value. */
  readonly value: string | undefined;
  /** The positions of the argument and its value on the command line. */
  readonly indexes: readonly number[];
}

/** Splits a command line into flags and positional arguments. The result includes unknown flags. */
export function readFlags(args: readonly string[], extra: Readonly<Record<string, FlagKind>> = {}): Argument[] {
  const kinds = new Map([...serverFlags, ...Object.entries(extra)]);
  const options: Record<string, { type: 'string' | 'boolean'; short?: string }> = {
    help: { type: 'boolean', short: 'h' },
  };
  for (const [name, kind] of kinds) options[name] = { type: kind === 'switch' ? 'boolean' : 'string' };
  // etcd accepts `-name` for `--name`, and old systemd units use it.
  const isKnown = (name = ''): boolean => kinds.has(name) || name === 'help' || name === 'version';
  const dashed = args.map((arg) => (isKnown(/^-([a-z][a-z-]+)(=|$)/.exec(arg)?.[1]) ? `-${arg}` : arg));
  // parseArgs would split any other such word into letters, and read the `h` of `-Dhttp.port=80` as a request for help.
  const words = dashed.map((arg) => (/^-[^-]./.test(arg) ? `-${arg}` : arg));
  return parseArgs({ args: words, options, strict: false, tokens: true }).tokens.flatMap((token): Argument[] => {
    const { index } = token;
    if (token.kind === 'option-terminator') return [];
    if (token.kind === 'positional')
      return [{ name: undefined, text: args[index] ?? '', value: undefined, indexes: [index] }];
    const { name, rawName } = token;
    const text = words[index] === dashed[index] ? rawName : rawName.slice(1);
    const kind = kinds.get(name);
    if (token.inlineValue !== false)
      return [{ name, text, value: token.value ?? (kind === 'switch' ? 'true' : undefined), indexes: [index] }];
    const isMissing = kind !== 'secret' && dashed[index + 1]?.startsWith('--') === true;
    return [{ name, text, value: isMissing ? undefined : args[index + 1], indexes: [index, index + 1] }];
  });
}
