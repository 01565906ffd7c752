/** Builds the task that enables authentication in a new or restored cluster. */
import { checkNewPassword, readRootPassword } from '../config/root-password.ts';
import { FatalError } from '../host/exit-codes.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { InitialRoot } from '../member/auth/initial-root.ts';
import { nodeSecrets } from '../secrets/node-secrets.ts';
import type { NodeParts, ProcessParts } from './parts.ts';

/** Returns undefined without an initial root password. Throws FatalError if the file has become unusable. */
export function createInitialRoot({ clock, logger }: ProcessParts, parts: NodeParts): InitialRoot | undefined {
  const { config, node, clusterId } = parts;
  const { initialRootPasswordFile: path, readInitialRootPassword } = config;
  try {
    const password = path === '' ? undefined : readRootPassword(path);
    const read = password === undefined ? readInitialRootPassword : (): string => password;
    const deps = { node, clock, clusterId, secrets: nodeSecrets, logger };
    return read && new InitialRoot(deps, () => checkNewPassword(read()));
  } catch (error) {
    throw new FatalError('badConfig', `initial-root-password-file: ${messageOf(error)}`, { cause: error });
  }
}
