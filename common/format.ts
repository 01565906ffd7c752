/** Formats values for messages and command output. */
import { CONTROL_CHARACTERS } from './control-characters.ts';

/** Formats the ID of a lease, member or cluster as 16 hexadecimal digits. Lease IDs are signed on the wire. */
export function formatId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

/**
 * Quotes the text for a POSIX shell, if necessary. Control characters and backticks, which delimit a command in a
 * message, are escaped within `$'...'`. That form needs bash, zsh or another shell of POSIX.1-2024.
 */
export function shellWord(text: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text)) return text;
  if (text.search(CONTROL_CHARACTERS) === -1 && !text.includes('`')) return `'${text.replaceAll("'", "'\\''")}'`;
  // A quote is not written as \', which would end the word in an older shell.
  return `$'${text.replace(/['`\\]/g, octalEscape).replace(CONTROL_CHARACTERS, octalEscape)}'`;
}

function octalEscape(character: string): string {
  if (character === '\n') return '\\n';
  return Array.from(new TextEncoder().encode(character), (byte) => `\\${byte.toString(8).padStart(3, '0')}`).join('');
}
