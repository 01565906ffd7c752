/** Decodes text files as editors and shells save them: in UTF-8 or UTF-16, with or without a byte order mark. */

/**
 * Returns the text without its byte order mark. Line endings are kept.
 *
 * @param invalid What happens to bytes that are not valid in the encoding: they throw an Error, or become U+FFFD.
 */
export function decodeSavedText(bytes: Uint8Array, invalid: 'throw' | 'replace' = 'throw'): string {
  try {
    return new TextDecoder(encodingOf(bytes), { fatal: invalid === 'throw' }).decode(bytes);
  } catch (error) {
    throw new Error('is neither UTF-8 nor UTF-16: save it as UTF-8', { cause: error });
  }
}

/** Returns the content of a password or token file without the line endings at its end. Spaces are part of the secret. */
export function decodeSavedSecret(bytes: Uint8Array): string {
  const text = decodeSavedText(bytes);
  let end = text.length;
  while (text[end - 1] === '\n' || text[end - 1] === '\r') end -= 1;
  return text.slice(0, end);
}

/**
 * Detects the text encoding by its byte order mark. Without one, a zero in exactly one of the first two bytes means
 * UTF-16, as that is how it encodes an ASCII character.
 */
function encodingOf([first, second]: Uint8Array): string {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be';
  return 'utf-8';
}
