/** Reads a recorded `quoratectl` transcript, and compares the parts of a result that scripts depend on. */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { exitCodes } from '../../../ctl/core/exit.ts';
import type { Outcome } from '../../ctl/fake-host.ts';

export interface RecordedCommand extends Omit<Outcome, 'bytes'> {
  readonly command: string;
}

/** The JSON fields that may be missing, each with its entry in CHANGELOG.md. */
const REMOVED_FIELDS = ['.consumers[].isExcluded: boolean'];

/** Parses a file that test/ctl/transcript.ts wrote. */
export function readTranscript(file: string): readonly RecordedCommand[] {
  const [, ...entries] = readFileSync(file, 'utf8').split(/^\$ quoratectl /m);
  return entries.map((entry) => {
    const [, command = '', output = '', errors = '', code = '0'] =
      /^(.*?)\n(.*?)(?:stderr:\n(.*?))?(?:(?<=\n)exit code (\d+)\n)?\n$/s.exec(entry) ?? [];
    return { command, output: output.replace(/⏎\n$/, ''), errors, code: Number(code) };
  });
}

/** Checks the exit code, the JSON fields and the raw output. Tables and messages may change, and JSON may gain fields. */
export function expectCompatible(actual: Outcome, recorded: RecordedCommand): void {
  // A later release may accept a command line that used to be invalid.
  if (recorded.code === exitCodes.usage) return;
  const label = `quoratectl ${recorded.command}\n${actual.errors}`;
  expect.soft(actual.code, label).toBe(recorded.code);
  if (recorded.command.endsWith(' -o raw')) {
    expect.soft(maskVaryingWords(actual.output), label).toBe(maskVaryingWords(recorded.output));
  } else if (/ -o jsonl?$/.test(recorded.command)) {
    const fields = new Set([...jsonFields(actual), ...REMOVED_FIELDS]);
    expect
      .soft(
        jsonFields(recorded).filter((field) => !fields.has(field)),
        label,
      )
      .toEqual([]);
  }
}

/** Masks each word that contains a digit, a hash or a transcript's placeholder: IDs, versions, addresses and times. */
function maskVaryingWords(text: string): string {
  return text.replace(/[^\s=]+/g, (word) =>
    /\d|^[a-f]{8}$|^N$|MEMBER|FOLDER|HASH|TIME|INSTANT/.test(word) ? '#' : word,
  );
}

/** Lists the fields of all JSON documents on stdout, and of a JSON error on stderr. */
function jsonFields({ output, errors }: Omit<Outcome, 'bytes'>): readonly string[] {
  const documents = [...output.split(/^(?=[[{])/m), ...(errors.match(/^\{"error".*/gm) ?? [])].filter(Boolean);
  // Transcripts replace measured numbers with N.
  return documents.flatMap((text) => fieldsOf(JSON.parse(text.replaceAll('": N', '": 0')), ''));
}

/** Returns the path and type of a value and of everything in it, such as `.members[].name: string`. */
function fieldsOf(value: unknown, path: string): readonly string[] {
  if (value === null) return [`${path}: null`];
  if (Array.isArray(value)) return [`${path}: array`, ...value.flatMap((item) => fieldsOf(item, `${path}[]`))];
  const children = typeof value === 'object' ? Object.entries(value) : [];
  return [`${path}: ${typeof value}`, ...children.flatMap(([name, child]) => fieldsOf(child, `${path}.${name}`))];
}
