/** Reads the file of `--initial-root-password-file`. The configuration holds only its path, never the password. */
import { readFileSync, statSync } from 'node:fs';
import { decodeSavedSecret } from '../../common/saved-text.ts';
import { messageOf } from '../lib/quorate-error.ts';
import type { Problem } from './tls-options.ts';

/** A larger file means that the path is wrong. */
export const PASSWORD_BYTES_MAX = 4_096;

/** An empty path usually comes from an unset shell variable. */
export const EMPTY_PASSWORD_FILE =
  'is empty: name the password file, or omit the option to run without a root password';

/**
 * Returns `password` if root may be created with it, and throws an Error otherwise. White space at the end is invisible,
 * and a second line cannot be typed at a prompt, so either would lock the operator out.
 */
export function checkNewPassword(password: string): string {
  if (/[\r\n]/.test(password)) throw new Error('the root password contains a line break: it must be a single line');
  if (/\s$/.test(password)) throw new Error('the root password ends with white space: remove it');
  return password;
}

/** Returns the password, decoded like `quoratectl --password-file`. Throws an Error with the path and the reason. */
export function readRootPassword(path: string): string {
  try {
    const found = statSync(path, { throwIfNoEntry: false });
    if (found === undefined) throw new Error('does not exist');
    if (!found.isFile()) throw new Error('is not a regular file');
    if (found.size > PASSWORD_BYTES_MAX) throw new Error(`has ${found.size} bytes, at most ${PASSWORD_BYTES_MAX}`);
    const password = decodeSavedSecret(readFileSync(path));
    if (password === '') throw new Error('is empty: it must contain the password');
    return password;
  } catch (error) {
    throw new Error(`${path}: ${messageOf(error)}`, { cause: error });
  }
}

export function rootPasswordProblems(path: string): Problem[] {
  try {
    if (path !== '') readRootPassword(path);
    return [];
  } catch (error) {
    return [['initial-root-password-file', messageOf(error)]];
  }
}
