import { readFileSync, statSync } from 'node:fs';
import { decodeSavedSecret } from '../../common/saved-text.ts';

const PASSWORD_FILE_BYTES_MAX = 65_536;

/** Returns the password in a file. Throws if the file is unreadable or too large. */
export function readPassword(path: string): string {
  const { size } = statSync(path);
  if (size > PASSWORD_FILE_BYTES_MAX)
    throw new Error(`the file has ${size} bytes, and the limit is ${PASSWORD_FILE_BYTES_MAX}`);
  return decodeSavedSecret(readFileSync(path));
}
