/** Records commands and their output, normalized for snapshot comparison. */
import { expect } from 'vitest';
import { resolve } from 'node:path';
import { type Outcome, runCtl, type HostOptions } from './fake-host.ts';

export const formats = ['table', 'json', 'raw'] as const;

/** Every command line that was run, for the check that each command has a transcript. */
export const typed: string[] = [];

export class Transcript {
  readonly #hostOptions: HostOptions;
  readonly #ids = new Map<string, string>();
  readonly #known: readonly (readonly [string, string])[];
  readonly #isMeasured: boolean;
  #text = '';

  /**
   * `known` maps varying strings to placeholders. `isMeasured` also masks times and sizes, and collapses column
   * padding.
   */
  constructor(
    hostOptions: HostOptions,
    { known = [], isMeasured = false }: { known?: readonly (readonly [string, string])[]; isMeasured?: boolean } = {},
  ) {
    this.#hostOptions = hostOptions;
    this.#known = known;
    this.#isMeasured = isMeasured;
  }

  /** Runs a command in each output format. `{}` is replaced by 1, 2 and 3. */
  async all(command: string, input?: string): Promise<void> {
    for (const [place, format] of formats.entries()) {
      await this.one(`${command.replaceAll('{}', `${place + 1}`)}${format === 'table' ? '' : ` -o ${format}`}`, input);
    }
  }

  /** Runs and records one command line. */
  async one(command: string, input?: string): Promise<Outcome> {
    typed.push(command);
    const outcome = await runCtl(splitCommand(command), {
      ...this.#hostOptions,
      ...(input !== undefined && { input }),
    });
    const printed = outcome.errors === '' ? '' : `stderr:\n${outcome.errors}`;
    const code = outcome.code === 0 ? '' : `exit code ${outcome.code}\n`;
    const end = outcome.output === '' || outcome.output.endsWith('\n') ? '' : '⏎\n';
    this.#text += `$ quoratectl ${this.#normalize(command)}\n${this.#normalize(outcome.output)}${end}${this.#normalize(printed)}${code}\n`;
    return outcome;
  }

  async matches(name: string): Promise<void> {
    await expect(this.#text).toMatchFileSnapshot(resolve(import.meta.dirname, `../testdata/ctl/${name}.txt`));
  }

  #normalize(text: string): string {
    let steady = text;
    for (const [found, instead] of this.#known) steady = steady.replaceAll(found, instead);
    steady = steady.replace(/\b[0-9a-f]{32}\b/g, 'ATTEMPT').replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, maskRecentTimestamp);
    if (this.#isMeasured) steady = maskMeasurements(steady);
    // Server messages print IDs without leading zeros.
    return steady.replace(/\b[0-9a-f]{13,16}\b/g, (found) => {
      const id = found.padStart(16, '0');
      // The placeholder has the width of an ID, so that columns stay aligned.
      const known = this.#ids.get(id) ?? `id-${`${this.#ids.size + 1}`.padStart(13, '0')}`;
      this.#ids.set(id, known);
      return known;
    });
  }
}

/** Splits a command line at spaces outside single quotes. */
export function splitCommand(command: string): readonly string[] {
  return (command.match(/'[^']*'|\S+/g) ?? []).map((word) => word.replace(/^'(.*)'$/s, '$1'));
}

/** Masks timestamps within a day of now. Fixed timestamps that a test chose are kept. */
function maskRecentTimestamp(instant: string): string {
  return Math.abs(Date.parse(instant) - Date.now()) < 86_400_000 ? 'INSTANT' : instant;
}

// Hashes are masked before durations, because a hash such as `1234567d` also matches the duration pattern.
// Numbers and durations have a maximum length, because a random ID can look like either.
export function maskMeasurements(text: string): string {
  return text
    .replace(/("\w+": )-?\d+(\.\d+)?/g, '$1N')
    .replace(/^\d{1,12}$/gm, 'N')
    .replace(/\b[0-9a-f]{8}\b/g, 'HASH')
    .replace(/<?\b\d{1,11}(\.\d+)?(ms|[smhd])(\d+[smhd])?\b/g, 'TIME')
    .replace(/\b\d+(\.\d+)? [KMG]?i?B\b/g, 'SIZE')
    .replace(/\b[0-9a-f]{64}\b/g, 'SHA-256')
    .replace(/(\S) {2,}/g, '$1  ');
}
