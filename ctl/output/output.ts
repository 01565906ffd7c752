/** Prints results in the selected format. A terminal and a pipe get the same bytes, except for colors. */
import type { Host } from '../core/host.js';
import { jsonText } from './text.js';
import type { View } from './view.js';

export const formats = ['table', 'json', 'jsonl', 'raw'] as const;
export type Format = (typeof formats)[number];

/** ANSI codes that turn a color on and off. Color only emphasizes what the text already states. */
const codes = { bold: [1, 22], red: [31, 39], yellow: [33, 39], green: [32, 39], faint: [2, 22] } as const;

export class Output {
  readonly #format: Format;
  readonly #hasColors: boolean;
  readonly #host: Host;
  #progressAt: number | undefined;

  constructor(host: Host, format: Format, hasColors: boolean) {
    this.#host = host;
    this.#format = format;
    this.#hasColors = hasColors && format === 'table';
  }

  get isTable(): boolean {
    return this.#format === 'table';
  }

  /** Prints a command's complete result. */
  async show(view: View): Promise<void> {
    if (this.#format === 'jsonl') return this.#host.print((view.items ?? [view.json]).map(line).join(''));
    if (this.#format === 'json') return this.#host.print(`${jsonText(view.json, 2)}\n`);
    if (view.note !== undefined) this.note(view.note);
    await this.#showPlain(view);
  }

  /** Prints one result of a stream. In both JSON formats it takes one line. */
  async event(view: View): Promise<void> {
    if (this.#format === 'json' || this.#format === 'jsonl') return this.#host.print(line(view.json));
    await this.#showPlain(view);
  }

  /** Prints an informational line to stderr. */
  note(text: string): void {
    this.#host.printError(`${text}\n`);
  }

  /** Prints `text` to stderr at most once per interval, and not in the first one, so a short command prints nothing. */
  progress(text: string): void {
    const now = performance.now();
    if (now - (this.#progressAt ??= now) < this.#host.progressMs) return;
    this.#progressAt = now;
    this.note(`${text} so far`);
  }

  /** Clears a terminal that shows tables, so that the next result replaces the previous one. */
  async clear(): Promise<void> {
    this.#progressAt = undefined;
    if (this.#host.isTerminal && this.#format === 'table') await this.#host.print('\x1b[H\x1b[2J');
  }

  paint(color: keyof typeof codes, text: string): string {
    const [on, off] = codes[color];
    return this.#hasColors ? `\x1b[${on}m${text}\x1b[${off}m` : text;
  }

  async #showPlain(view: View): Promise<void> {
    if (this.#format === 'raw') return this.#host.print(view.raw());
    const text = view.text();
    if (text !== '') await this.#host.print(text.endsWith('\n') ? text : `${text}\n`);
  }
}

function line(value: unknown): string {
  return `${jsonText(value)}\n`;
}
