/** Builds the task that enables authentication in a new cluster. */
import type { ServerConfig } from '../config/config.js';
import { readRootPassword } from '../config/root-password.js';
import { FatalError } from '../host/exit-codes.js';
import { messageOf } from '../lib/quorate-error.js';
import { InitialRoot, type InitialRootParts } from '../member/auth/initial-root.js';
import { nodeSecrets } from '../secrets/node-secrets.js';

/** Returns undefined without `--initial-root-password-file`. Throws FatalError if the file has become unusable. */
export function initialRootOf(
  { initialRootPasswordFile: path = '' }: ServerConfig,
  parts: Omit<InitialRootParts, 'secrets'>,
): InitialRoot | undefined {
  try {
    return path === '' ? undefined : new InitialRoot({ ...parts, secrets: nodeSecrets }, readRootPassword(path));
  } catch (error) {
    throw new FatalError('badConfig', `initial-root-password-file: ${messageOf(error)}`, { cause: error });
  }
}
