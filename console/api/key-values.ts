/** Turns a key's value into text for viewing, comparing and editing, without changing or hiding any of its bytes. */
import { StringDecoder } from 'node:string_decoder';
import { escapeMultiline, formatBytes, tryDecodeUtf8, usageError } from '../../ctl/inspect/index.ts';
import { isJson } from '../protocol.ts';

/** The part of a value that the console shows. A larger value cannot be edited. */
export const VALUE_BYTES_MAX = 64 * 1024;
const JSON_DEPTH_MAX = 16;
const JSON_TOKENS = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g;
const BOM = '\uFEFF';

/** How the text of the edit dialog maps to bytes. A text field drops carriage returns, and hides a byte order mark. */
export const ENCODINGS = ['text', 'crlf', 'bom', 'bom-crlf', 'hex'] as const;
export type Encoding = (typeof ENCODINGS)[number];

export function shown(value: Buffer, isHex = tryDecodeUtf8(value) === undefined): string {
  const part = value.subarray(0, VALUE_BYTES_MAX);
  if (isHex)
    return part.toString('hex').replace(/(..)(?!$)/g, (byte, _, at: number) => byte + (at % 32 === 30 ? '\n' : ' '));
  // The decoder drops a character that the limit has cut in two.
  return escapeMultiline(tryDecodeUtf8(value) === undefined ? formatBytes(part) : new StringDecoder().write(part));
}

/** Returns the properties of a text value that its display does not reveal. */
export function invisibleParts(value: Buffer): readonly string[] {
  const text = tryDecodeUtf8(value) ?? '';
  return [
    text.startsWith(BOM) && 'starts with a byte order mark',
    text.includes('\r\n') && (/(?<!\r)\n/.test(text) ? 'has both LF and CRLF line endings' : 'has CRLF line endings'),
    /^\uFEFF?[^\S\uFEFF]/.test(text) && 'starts with whitespace',
    /[^\S\uFEFF]/.test(text.slice(-1)) && (text.endsWith('\n') ? 'ends with a line break' : 'ends with whitespace'),
    escapeMultiline(text) !== text && 'has control characters, which are shown as escapes',
  ].filter((part) => part !== false);
}

/** Returns two versions as text. Carriage returns and byte order marks are spelled out if they may be what changed. */
export function compared(before: Buffer, after: Buffer): readonly [before: string, after: string] {
  const isSameForm =
    before.length === 0 || after.length === 0 || editable(before).encoding === editable(after).encoding;
  const textOf = (value: Buffer): string =>
    isSameForm && editable(value).encoding !== 'hex'
      ? shown(value)
      : shown(value).replaceAll('\r', '\\r').replaceAll(BOM, '\\ufeff');
  return [textOf(before), textOf(after)];
}

/**
 * Indents JSON by changing only the whitespace between its tokens, so numbers, escapes, duplicate keys and their order
 * stay as they are stored. Returns undefined if the value is not JSON, or is too large or deep.
 */
export function indentedJson(value: Buffer): string | undefined {
  const text = value.length > VALUE_BYTES_MAX ? undefined : tryDecodeUtf8(value)?.replace(/^\uFEFF/, '');
  if (text === undefined || !isJson(text)) return undefined;
  let depth = 0;
  let result = '';
  const newLine = (): string => `\n${'  '.repeat(depth)}`;
  for (const [token] of text.matchAll(JSON_TOKENS)) {
    if (token === '{' || token === '[') {
      depth += 1;
      result += token + newLine();
    } else if (token === '}' || token === ']') {
      depth -= 1;
      result += newLine() + token;
    } else if (token === ',') result += token + newLine();
    else result += token === ':' ? ': ' : token;
    if (depth > JSON_DEPTH_MAX) return undefined;
  }
  return escapeMultiline(result);
}

/** Returns the text for the edit dialog. It is hex unless saving the text unchanged would write the same bytes. */
export function editable(value: Buffer): { readonly content: string; readonly encoding: Encoding } {
  const text = tryDecodeUtf8(value) ?? '';
  const content = text.replace(/^\uFEFF/, '').replaceAll('\r\n', '\n');
  const lines = text.includes('\r\n') ? 'crlf' : 'text';
  const encoding = text.startsWith(BOM) ? (lines === 'crlf' ? 'bom-crlf' : 'bom') : lines;
  const isText =
    !content.includes('\r') && escapeMultiline(content) === content && edited(content, encoding).equals(value);
  return isText ? { content, encoding } : { content: shown(value, true), encoding: 'hex' };
}

/** The inverse of `editable`. Throws a usage error for invalid hex. */
export function edited(content: string, encoding: Encoding): Buffer {
  if (encoding !== 'hex') {
    const text = encoding.endsWith('crlf') ? content.replace(/\r?\n/g, '\r\n') : content;
    return Buffer.from(encoding.startsWith('bom') ? BOM + text : text);
  }
  const digits = content.replace(/\s/g, '');
  if (digits.length % 2 === 1 || /[^\da-f]/i.test(digits))
    throw usageError('the value must consist of pairs of hexadecimal digits');
  return Buffer.from(digits, 'hex');
}
