/**
 * Parses the Raft golden files. A file opens with comment lines that state its purpose, followed by blocks
 * separated by blank lines. A block has commands, a line of four dashes, and the expected output. A comment may precede
 * any command.
 */
export interface GoldenBlock {
  /** The 1-based line number of the first command. */
  readonly line: number;
  /** The block's commands and comments, as written in the file. */
  readonly source: readonly string[];
  readonly commands: readonly string[];
  readonly expected: readonly string[];
}

export interface GoldenFile {
  readonly purpose: readonly string[];
  readonly blocks: readonly GoldenBlock[];
}

const DIVIDER = '----';

export function parseGoldenFile(text: string): GoldenFile {
  const purpose: string[] = [];
  const blocks: GoldenBlock[] = [];
  let chunk: string[] = [];
  let line = 0;
  const close = (): void => {
    if (chunk.length === 0) return;
    if (blocks.length === 0 && purpose.length === 0) purpose.push(...chunk);
    else blocks.push(parseBlock(chunk, line - chunk.length));
    chunk = [];
  };
  for (const row of text.split('\n')) {
    line += 1;
    if (row.trim() === '') close();
    else chunk.push(row);
  }
  close();
  if (!purpose.every((row) => row.startsWith('#')))
    throw new Error('a golden file opens with its purpose, in comment lines');
  return { purpose, blocks };
}

function parseBlock(rows: readonly string[], line: number): GoldenBlock {
  const divider = rows.indexOf(DIVIDER);
  const source = divider === -1 ? rows : rows.slice(0, divider);
  const commands = source.filter((row) => !row.startsWith('#'));
  if (commands.length === 0) throw new Error(`line ${line}: a block without a command`);
  return { line, source, commands, expected: divider === -1 ? [] : rows.slice(divider + 1) };
}

/** Renders the golden file with `outputs` as the expected output of each block. */
export function renderGoldenFile(file: GoldenFile, outputs: readonly (readonly string[])[]): string {
  const blocks = file.blocks.map((block, place) => [...block.source, DIVIDER, ...(outputs[place] ?? [])].join('\n'));
  return `${[file.purpose.join('\n'), ...blocks].join('\n\n')}\n`;
}

/** A parsed command: positional words, flags and `key=value` pairs. A value in parentheses is a list. */
export class Command {
  readonly name: string;
  readonly #words: string[] = [];
  readonly #values = new Map<string, string>();
  readonly #used = new Set<string>();
  readonly text: string;

  constructor(text: string) {
    this.text = text;
    for (const [token, key, value] of text.matchAll(/([A-Za-z]+)=(\([^)]*\)|\S+)|\S+/g)) {
      if (key === undefined || value === undefined) this.#words.push(token);
      else this.#values.set(key, value);
    }
    this.name = this.#words.shift() ?? '';
  }

  /** Consumes the next positional word. */
  word(): string {
    const word = this.#words.shift();
    if (word === undefined) throw new Error(`a word is missing in: ${this.text}`);
    return word;
  }

  optionalWord(): string | undefined {
    return this.#words.shift();
  }

  words(): readonly string[] {
    return this.#words.splice(0);
  }

  flag(name: string): boolean {
    const place = this.#words.indexOf(name);
    if (place !== -1) this.#words.splice(place, 1);
    return place !== -1;
  }

  value(key: string): string | undefined {
    this.#used.add(key);
    return this.#values.get(key);
  }

  number(key: string, otherwise: number): number {
    const value = this.value(key);
    return value === undefined ? otherwise : toNumber(value);
  }

  list(key: string): readonly string[] {
    const value = this.value(key) ?? '()';
    return value
      .slice(1, -1)
      .split(' ')
      .filter((item) => item !== '');
  }

  /** Consumes all remaining `key=value` pairs as numbers. */
  otherNumbers(): Readonly<Record<string, number>> {
    const others = [...this.#values].filter(([key]) => !this.#used.has(key));
    for (const [key] of others) this.#used.add(key);
    return Object.fromEntries(others.map(([key, value]) => [key, toNumber(value)]));
  }

  /** Throws if an argument was not consumed, so that a misspelled argument is not silently ignored. */
  assertAllUsed(): void {
    const left = [...this.#words, ...[...this.#values.keys()].filter((key) => !this.#used.has(key))];
    if (left.length > 0) throw new Error(`not understood: ${left.join(' ')} in: ${this.text}`);
  }
}

export function toNumber(text: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value)) throw new Error(`not a number: ${text}`);
  return value;
}
