/** Prints results in the selected format. A terminal and a pipe get the same bytes, except for colors. */
import { styleText } from 'node:util';
import type { Host } from '../core/host.ts';
import { oneLine } from '../../common/control-characters.ts';
import { jsonText } from './text.ts';
import type { View } from './view.ts';

export const formats = ['table', 'json', 'jsonl', 'raw'] as const;
export type Format = (typeof formats)[number];

/** Color only emphasizes what the text already states. */
export type Color = 'bold' | 'red' | 'yellow' | 'green' | 'dim';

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

  /** Prints an informational line to stderr, with control characters escaped. */
  note(text: string): void {
    this.#host.printError(`${oneLine(text)}\n`);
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

  paint(color: Color, text: string): string {
    return this.#hasColors ? styleText(color, text, { validateStream: false }) : text;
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
