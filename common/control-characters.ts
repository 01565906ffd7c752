/** Escapes user data, so that it cannot control the terminal or imitate another column or line. */

const shortNames: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** Control characters and bidirectional formatting characters. */
export const CONTROL_CHARACTERS: RegExp = /[\p{Cc}\p{Bidi_Control}]/gu;

/** Returns the escape sequence of one character, such as `\n` or `\x1b`. */
export function escaped(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  const short = shortNames[character];
  if (short !== undefined) return short;
  return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`;
}

/** Escapes all control characters, including line breaks. */
export function oneLine(text: string): string {
  return text.replace(CONTROL_CHARACTERS, escaped);
}

/** Escapes control characters, but keeps line breaks and tabs. */
export function escapeMultiline(text: string): string {
  return text.replace(CONTROL_CHARACTERS, (found, at: number) => {
    const isKept = found === '\n' || found === '\t' || (found === '\r' && text[at + 1] === '\n');
    return isKept ? found : escaped(found);
  });
}

/** Escapes the C1 controls and bidirectional characters in JSON text, which `JSON.stringify` leaves raw. */
export function escapeJson(json: string): string {
  return json.replace(CONTROL_CHARACTERS, (found) =>
    found === '\n' ? found : `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
