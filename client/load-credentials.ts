/** Turns the option `auth` into the credentials with which a client starts. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Credentials, FileCredentials, LoadedCredentials } from './calls/credentials.ts';
import { invalid } from './core/numbers.ts';
import { invalidArgument, messageOf } from './core/quorate-error.ts';
import type { Logger } from './lib/logger.ts';
import { readPassword } from './transport/password-file.ts';

type AuthOption = (Credentials | FileCredentials) & { readonly passwordFile?: string; readonly fallback?: AuthOption };

/** Reads the password file of the option `auth`, if it has one. Throws INVALID_ARGUMENT. */
export function loadCredentials(auth: AuthOption, logger: Logger): LoadedCredentials {
  const { user, password, passwordFile, fallback } = auth;
  if (passwordFile !== undefined && password === undefined) return loadFile(user, passwordFile);
  if (passwordFile !== undefined)
    throw invalidArgument('auth.password and auth.passwordFile exclude each other: remove one');
  // The application's own object stays in use, because its `password` may be a getter.
  if (fallback?.passwordFile === undefined || password === undefined) return auth as Credentials;
  try {
    return { user, password, fallback: loadCredentials(fallback, logger) };
  } catch (error) {
    logger.warn(`using only the password in the user variable: ${messageOf(error)}`);
    return { user, password };
  }
}

function loadFile(user: string, path: string): LoadedCredentials {
  if (typeof path !== 'string') throw invalid('auth.passwordFile must be a path', typeof path);
  try {
    // A pipe can be read only once.
    return { user, password: readPassword(path), source: statSync(path).isFile() ? resolve(path) : undefined };
  } catch (error) {
    throw invalidArgument(`cannot read the password: ${path}: ${messageOf(error)}`, { cause: error });
  }
}
