/** The header in which the SDK sends its name on its streams. */
export const CLIENT_NAME_HEADER = 'quorate-client';

/** Returns the header's value. Header values are limited to ASCII. */
export function encodeClientName(name: string): string {
  return Buffer.from(name).toString('base64url');
}

/** The length of the header's value from which a member ignores the rest: 120 bytes of a name. */
const ENCODED_LENGTH_MAX = 160;

/** Replaces control characters, because the name reaches logs and terminals. */
export function decodeClientName(value: unknown): string {
  if (typeof value !== 'string') return '';
  return Buffer.from(value.slice(0, ENCODED_LENGTH_MAX), 'base64url')
    .toString()
    .replaceAll(/\p{Cc}/gu, '?');
}

/** Members accept 128 bytes as the name of a session, and the client appends a space and a random suffix. */
const NAME_BYTES_MAX = 111;

/** Returns the start of a client's name that its session and streams carry. It never ends within a character. */
export function shortClientName(name: string): string {
  const bytes = Buffer.alloc(NAME_BYTES_MAX);
  return bytes.toString('utf8', 0, bytes.write(name));
}

/** Returns the client's name in the name of a session, without the random suffix and without control characters. */
export function clientOfSession(sessionName: string): string {
  return sessionName.replace(/ [\da-f]{16}$/, '').replaceAll(/\p{Cc}/gu, '?');
}

/** Returns the client's name in the metadata of a lock. The run of a schedule appends its time to the name. */
export function clientNameIn(metadata: string): string {
  return metadata.replace(/ \d{4}-\d\d-\d\dT[\d:.]+Z$/, '');
}
