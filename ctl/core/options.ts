/** Typed access to a command's options. An invalid value throws a usage error that quotes it. */
import { parseDuration } from '../../common/flag-values.ts';
import { usageError } from './failure.ts';

export type Values = ReadonlyMap<string, string | boolean>;

export class ParsedOptions {
  readonly #values: Values;
  readonly #declared: ReadonlySet<string>;

  /** `declared` lists this command's options in the command table. Reading any other option is a bug, and throws. */
  constructor(values: Values, declared: Iterable<string>) {
    this.#values = values;
    this.#declared = new Set(declared);
  }

  has(name: string): boolean {
    const value = this.#valueOf(name);
    return value !== undefined && value !== false;
  }

  text(name: string): string | undefined {
    const value = this.#valueOf(name);
    return typeof value === 'string' ? value : undefined;
  }

  number(name: string, min = 0): number | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : wholeNumber(`--${name}`, text, min);
  }

  /** Returns the option's value in milliseconds. */
  duration(name: string, minMs = 1): number | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : parseDurationOption(`--${name}`, text, minMs);
  }

  oneOf<Word extends string>(name: string, words: readonly Word[]): Word | undefined {
    const text = this.text(name);
    const word = words.find((known) => known.toLowerCase() === text?.toLowerCase());
    if (text !== undefined && word === undefined) {
      throw usageError(`--${name} must be ${words.join(', ')}, not ${JSON.stringify(text)}`);
    }
    return word;
  }

  #valueOf(name: string): string | boolean | undefined {
    if (!this.#declared.has(name)) throw new Error(`the command table does not give this command --${name}`);
    return this.#values.get(name);
  }
}

/** Parses an integer of at least `min`. `what` names the value in the error message. */
export function wholeNumber(what: string, text: string, min = 0): number {
  const value = Number(text);
  if (/^-?\d{1,16}$/.test(text) && value >= min && value <= Number.MAX_SAFE_INTEGER) return value;
  throw usageError(`${what} must be a whole number from ${min}, not ${JSON.stringify(text)}`);
}

export function parseDurationOption(what: string, text: string, minMs = 1): number {
  const ms = parseDuration(text, { allowsDays: true });
  if (ms !== undefined && ms >= minMs) return ms;
  const least = minMs > 1 ? ` of at least ${minMs}ms` : '';
  throw usageError(`${what} must be a duration${least}, such as 500ms, 30s or 1h30m, not ${JSON.stringify(text)}`);
}
