/**
 * Reads a config file as people and editors save it: YAML, of which JSON is a part, in UTF-8 or UTF-16. Values stay the
 * text that was written, so that a name like 1.10 is not taken for a number.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import stripJsonComments from 'strip-json-comments';
import type * as Yaml from 'yaml';
import { decodeSavedText } from '../lib/saved-text.js';

export interface FileEntry {
  /** A key below another one is "client-transport-security.cert-file". */
  readonly key: string;
  /** "/etc/quorate.yml:3" */
  readonly place: string;
  /** Empty when the key has none. */
  readonly value: string | readonly string[];
}

/** A config file is a handful of lines; something larger was named by mistake. */
const FILE_BYTES_MAX = 1024 * 1024;

/** Throws an Error whose message names the file and, where there is one, the line. */
export function readConfigFile(path: string): readonly FileEntry[] {
  // Loaded here, because it takes a tenth of a start, and most starts read no file.
  const yaml: typeof Yaml = createRequire(import.meta.url)('yaml');
  const { isAlias, isMap, isScalar, isSeq, LineCounter, parseDocument } = yaml;
  const lines = new LineCounter();
  const place = (offset = 0): string => `${path}:${lines.linePos(offset).line}`;
  const document = parseDocument(withoutJsonComments(plain(readText(path))), { lineCounter: lines });
  const [error] = document.errors;
  if (error !== undefined) throw new Error(`${place(error.pos[0])}: ${firstLine(error.message)}`);

  const resolve = (node: unknown): unknown => (isAlias(node) ? node.resolve(document) : node);
  const textOf = (node: unknown): string | undefined => {
    const found = resolve(node);
    if (found === null) return '';
    if (!isScalar(found)) return undefined;
    return found.value === null ? '' : (found.source ?? '').trim();
  };
  const entriesOf = (map: Yaml.YAMLMap, above: string): FileEntry[] =>
    map.items.flatMap((pair) => {
      const at = place(isScalar(pair.key) ? pair.key.range?.[0] : 0);
      const key = `${above}${textOf(pair.key) ?? ''}`;
      if (isMap(pair.value)) return entriesOf(pair.value, `${key}.`);
      const node = resolve(pair.value);
      const texts = isSeq(node) ? node.items.map(textOf) : [textOf(node)];
      if (!texts.every((text) => text !== undefined))
        throw new Error(`${at}: ${key}: must be a text or a list of texts`);
      return { key, place: at, value: isSeq(node) ? texts : (texts[0] ?? '') };
    });

  const { contents } = document;
  if (isMap(contents)) return entriesOf(contents, '');
  if (textOf(contents) === '') return [];
  throw new Error(`${place()}: must hold options: lines of "name: value", or one JSON object`);
}

/** YAML knows no line end that is a carriage return alone, and no space that web pages keep from breaking. */
function plain(text: string): string {
  return text.replace(/\r\n?/g, '\n').replaceAll('\u00a0', ' ');
}

/** They become spaces, so that lines keep their numbers. Only in what begins as JSON does: YAML has plain URLs. */
function withoutJsonComments(text: string): string {
  const stripped = stripJsonComments(text);
  return /^\s*\{\s*"/.test(stripped) ? stripped : text;
}

function readText(path: string): string {
  try {
    const bytes = readFileSync(path);
    if (bytes.length > FILE_BYTES_MAX) throw new Error(`${bytes.length} bytes, more than ${FILE_BYTES_MAX}`);
    return decodeSavedText(bytes);
  } catch (error) {
    throw new Error(`config file ${path}: ${error instanceof Error ? error.message : String(error)}`, { cause: error });
  }
}

/** The lines that follow repeat the text. */
function firstLine(message: string): string {
  return message.split('\n')[0]?.replace(/:$/, '') ?? message;
}
