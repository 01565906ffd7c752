/** Text of users in lines for people: nothing in it may steer a terminal, or look like another column or line. */

const shortNames: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** Control characters, and those that change the direction of writing. */
const UNSEEN = /[\p{Cc}\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/gu;

function escaped(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  const short = shortNames[character];
  if (short !== undefined) return short;
  return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`;
}

/** On one line. */
export function oneLine(text: string): string {
  return text.replace(UNSEEN, escaped);
}

/** As it is, but for what would steer a terminal. */
export function manyLines(text: string): string {
  return text.replace(UNSEEN, (found, at: number) => {
    const isKept = found === '\n' || found === '\t' || (found === '\r' && text[at + 1] === '\n');
    return isKept ? found : escaped(found);
  });
}

/** Returns JSON that also escapes C1 controls and bidirectional characters, which `JSON.stringify` leaves raw. */
export function jsonText(value: unknown, indent?: number): string {
  return JSON.stringify(value, undefined, indent).replace(UNSEEN, (found) =>
    found === '\n' ? found : `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** As it is typed into a shell. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Undefined: the bytes are no text. */
export function textOf(bytes: Uint8Array): string | undefined {
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/** For people: bytes that are no text are written as `\x..`. */
export function shownBytes(bytes: Uint8Array): string {
  return (
    textOf(bytes) ??
    Buffer.from(bytes)
      .toString('latin1')
      .replace(/[^ -~]/g, escaped)
  );
}

/** For programs, as the client does it: text, or `{ base64 }`. */
export function jsonBytes(bytes: Uint8Array): string | { readonly base64: string } {
  return textOf(bytes) ?? { base64: Buffer.from(bytes).toString('base64') };
}

const sizes = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

export function shownSize(bytes: number): string {
  const power = Math.min(sizes.length - 1, bytes < 1 ? 0 : Math.floor(Math.log2(bytes) / 10));
  const value = bytes / 1_024 ** power;
  return `${power === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${sizes[power]}`;
}

export function counted(count: number, one: string, many = `${one}s`): string {
  return `${count} ${count === 1 ? one : many}`;
}
