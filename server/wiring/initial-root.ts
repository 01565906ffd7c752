/** Builds the task that enables authentication in a new cluster. */
import type { ServerConfig } from '../config/config.js';
import { readRootPassword } from '../config/root-password.js';
import { FatalError } from '../host/exit-codes.js';
import { messageOf } from '../lib/quorate-error.js';
import { InitialRoot, type InitialRootDeps } from '../member/auth/initial-root.js';
import { nodeSecrets } from '../secrets/node-secrets.js';

/** Returns undefined without an initial root password. Throws FatalError if the file has become unusable. */
export function createInitialRoot(
  { initialRootPasswordFile: path = '', readInitialRootPassword }: ServerConfig,
  deps: Omit<InitialRootDeps, 'secrets'>,
): InitialRoot | undefined {
  try {
    const password = path === '' ? undefined : readRootPassword(path);
    const read = password === undefined ? readInitialRootPassword : (): string => password;
    return read === undefined ? undefined : new InitialRoot({ ...deps, secrets: nodeSecrets }, read);
  } catch (error) {
    throw new FatalError('badConfig', `initial-root-password-file: ${messageOf(error)}`, { cause: error });
  }
}
