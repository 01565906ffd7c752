/** Quoting in transaction scripts. etcdctl uses the string literals of Go, whose escapes can produce any byte. */
import { usageError } from '../core/failure.ts';

export const DOUBLE_QUOTED: string = String.raw`"(?:[^"\\]|\\.)*"`;

const STRING = `${DOUBLE_QUOTED}|'[^']*'`;
const STRING_OR_SUFFIX = new RegExp(`(${STRING})|.+`, 'gs');
/**
 * Matches adjacent quoted strings with an optional unquoted suffix, or else captures an unquoted word. A suffix that
 * contains a quote or starts with `--` does not match, because an escape or a space is probably missing.
 */
const WORD = new RegExp(String.raw`(?:${STRING})+(?!--)[^ \t\f\r"']*(?![^ \t\f\r])|([^ \t\f\r]+)`, 'gs');

/**
 * Splits a request into words and decodes them. Quotes are literal in a word that does not start with one. As in a
 * shell, `"a b"/c` and `'it'"'"'s'` are one word each.
 */
export function splitWords(line: string): readonly Buffer[] {
  return [...line.matchAll(WORD)].map(([word, unquoted]) => {
    if (unquoted === undefined) {
      const parts = [...word.matchAll(STRING_OR_SUFFIX)];
      return Buffer.concat(parts.map(([part, quoted]) => (quoted === undefined ? Buffer.from(part) : unquote(part))));
    }
    if (/^["']/.test(word)) throw usageError('a quoted string must end before a space or the end of the line');
    return Buffer.from(word);
  });
}

/** Decodes a string in double quotes, single quotes or backquotes. Only double quotes have escapes. Other text is returned as it is. */
export function unquote(text: string): Buffer {
  const [, quote, content = text] = /^(["'`])(.*)\1$/s.exec(text) ?? [];
  if (quote !== '"') return Buffer.from(content);
  // `split` returns the captured escapes at the odd indexes.
  return Buffer.concat(
    content.split(ESCAPE).map((part, index) => (index % 2 === 0 ? Buffer.from(part) : decodeEscape(part))),
  );
}

/** Matches one escape of a Go string, and also JSON's surrogate pairs and `\/`. */
const ESCAPE =
  /\\(u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|u[\da-fA-F]{4}|U[\da-fA-F]{8}|x[\da-fA-F]{2}|[0-3][0-7]{2}|.)/s;

const characters: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '\\': '\\',
  '"': '"',
  '/': '/',
};

/** Returns the bytes of an escape sequence, which is given without its leading backslash. */
function decodeEscape(sequence: string): Buffer {
  const character = characters[sequence];
  if (character !== undefined) return Buffer.from(character);
  if (/^x../.test(sequence)) return Buffer.from(sequence.slice(1), 'hex');
  if (/^\d../.test(sequence)) return Buffer.from([Number.parseInt(sequence, 8)]);
  const codes = sequence.split('\\').map((part) => Number.parseInt(part.slice(1), 16));
  const text = codes.every((code) => code <= 0x10ffff) ? String.fromCodePoint(...codes) : undefined;
  if (text === undefined || /\p{Surrogate}/u.test(text)) throw usageError(`\\${sequence} is not a valid escape`);
  return Buffer.from(text);
}
