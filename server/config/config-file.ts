/** Reads a YAML or JSON config file in UTF-8 or UTF-16. Values stay text, so the name 1.10 is not a number. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import stripJsonComments from 'strip-json-comments';
import type * as Yaml from 'yaml';
import { decodeSavedText } from '../../common/saved-text.ts';
import { messageOf } from '../lib/quorate-error.ts';

export type FileEntry = ValueEntry | MappingEntry;

interface ValueEntry {
  readonly kind: 'value';
  /** Nested keys are joined with dots: "client-transport-security.cert-file". */
  readonly key: string;
  /** File and line, such as "/etc/quorate.yml:3". */
  readonly place: string;
  /** The empty string if the key has no value. */
  readonly value: string | readonly string[];
  /** The value as a YAML 1.1 boolean or number, which is how etcd reads it: "false" for `off`, "1000" for `1e+03`. */
  readonly canonical: string | undefined;
}

/** A key whose value is a mapping. The entries of the mapping follow it. */
export interface MappingEntry {
  readonly kind: 'mapping';
  /** The empty string for the mapping of the whole file. */
  readonly key: string;
  readonly place: string;
  /** Whether the value is like `{{ name }}`, which YAML reads as a mapping whose key is another mapping. */
  readonly isPlaceholder: boolean;
}

/** Config files are small, so a larger file means that the path is wrong. */
const FILE_BYTES_MAX = 1024 * 1024;
/** The most keys in a config file, counted after YAML alias expansion, so that aliases cannot expand without bound. */
const KEYS_MAX = 1_000;

/** Returns the file's entries. Throws an Error whose message names the file and, if known, the line. */
export function readConfigFile(path: string): readonly FileEntry[] {
  // Loaded lazily: the library takes a tenth of the startup time, and most starts have no config file.
  const yaml: typeof Yaml = createRequire(import.meta.url)('yaml');
  const { isMap, isScalar, LineCounter, parseAllDocuments } = yaml;
  const lines = new LineCounter();
  const place = (offset = 0): string => `${path}:${lines.linePos(offset).line}`;
  const text = withoutJsonComments(normalizeWhitespace(readText(path)));
  const documents = parseAllDocuments(text, { lineCounter: lines, version: '1.1', merge: false });
  const [error] = documents.flatMap(({ errors }) => errors);
  if (error !== undefined) throw new Error(`${place(error.pos[0])}: ${firstLine(error.message)}`);

  const [document, second] = documents.filter(({ contents }) => !isScalar(contents) || contents.value !== null);
  if (second !== undefined)
    throw new Error(`${place(second.range[0])}: a second YAML document starts here; only one is allowed`);
  if (document === undefined) return [];
  if (isMap(document.contents)) return flattenDocument(yaml, document, place);
  throw new Error(`${place()}: must contain "name: value" lines or one JSON object`);
}

/** Flattens the mappings of a document, with aliases and merge keys (`<<`) resolved. */
function flattenDocument(yaml: typeof Yaml, document: Yaml.Document, place: (offset?: number) => string): FileEntry[] {
  const { isAlias, isMap, isScalar, isSeq } = yaml;
  const resolve = (node: unknown): unknown => (isAlias(node) ? node.resolve(document) : node);
  const placeOf = ({ key }: Yaml.Pair): string => place(isScalar(key) ? key.range?.[0] : 0);
  const textOf = (node: unknown): string | undefined => {
    const found = resolve(node);
    if (found === null) return '';
    if (!isScalar(found)) return undefined;
    return found.value === null ? '' : (found.source ?? '').trim();
  };
  let keys = 0;
  /** Returns a mapping's pairs. Its own keys override merged keys, and earlier merged mappings override later ones. */
  const pairsOf = ({ items }: Yaml.YAMLMap): Yaml.Pair[] => {
    keys += items.length;
    if (keys > KEYS_MAX) throw new Error(`${place()}: has more than ${KEYS_MAX} keys after alias expansion`);
    const own = items.filter(({ key }) => textOf(key) !== '<<');
    const merged = items.filter((pair) => !own.includes(pair)).flatMap(mergedPairs);
    const all = [...own, ...merged];
    return all.filter((pair) => all.find(({ key }) => textOf(key) === textOf(pair.key)) === pair);
  };
  const mergedPairs = (pair: Yaml.Pair): Yaml.Pair[] => {
    const node = resolve(pair.value);
    const maps = isSeq(node) ? node.items.map(resolve) : [node];
    if (!maps.every(isMap)) throw new Error(`${placeOf(pair)}: <<: must be a mapping or a list of mappings`);
    return maps.flatMap(pairsOf);
  };
  const mappingEntry = (map: Yaml.YAMLMap, key: string, at: string): MappingEntry => {
    const isPlaceholder = map.items.some((pair) => isMap(pair.key));
    return { kind: 'mapping', key, place: at, isPlaceholder };
  };
  const flatten = (map: Yaml.YAMLMap, above: string): FileEntry[] =>
    pairsOf(map).flatMap((pair): FileEntry | FileEntry[] => {
      const key = `${above}${textOf(pair.key) ?? ''}`;
      const node = resolve(pair.value);
      if (isMap(node)) return [mappingEntry(node, key, placeOf(pair)), ...flatten(node, `${key}.`)];
      const texts = isSeq(node) ? node.items.map(textOf) : [textOf(node)];
      if (!texts.every((text) => text !== undefined))
        throw new Error(`${placeOf(pair)}: ${key}: must be a string or a list of strings`);
      const typed = isScalar(node) ? node.value : undefined;
      const canonical = typeof typed === 'boolean' || typeof typed === 'number' ? String(typed) : undefined;
      return { kind: 'value', key, place: placeOf(pair), value: isSeq(node) ? texts : (texts[0] ?? ''), canonical };
    });
  const root = document.contents as Yaml.YAMLMap;
  return [mappingEntry(root, '', place()), ...flatten(root, '')];
}

/** Normalizes line ends and non-breaking spaces (pasted from web pages), which the YAML parser does not handle. */
function normalizeWhitespace(text: string): string {
  return text.replace(/\r\n?/g, '\n').replaceAll('\u00a0', ' ');
}

/** Replaces JSON comments with spaces, which keeps line numbers. Skips YAML, where `//` occurs in unquoted URLs. */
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
    throw new Error(`config file ${path}: ${messageOf(error)}`, { cause: error });
  }
}

/** Returns the first line of a YAML error message. The other lines only quote the source. */
function firstLine(message: string): string {
  return message.split('\n')[0]?.replace(/:$/, '') ?? message;
}
