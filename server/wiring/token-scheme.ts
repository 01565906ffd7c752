import type { ServerConfig } from '../config/config.js';
import { FatalError } from '../host/exit-codes.js';
import { messageOf } from '../lib/quorate-error.js';
import { type TokenScheme, Tokens } from '../member/auth/tokens.js';
import { nodeSecrets } from '../secrets/node-secrets.js';

/** Returns the configured token scheme (simple or JWT). Rejects with FatalError `badConfig` for an unusable JWT key. */
export async function loadTokenScheme({ authToken, authTokenTtlMs }: ServerConfig): Promise<TokenScheme> {
  if (authToken === 'simple') return new Tokens({ secrets: nodeSecrets, ttlMs: authTokenTtlMs });
  try {
    return await (await import('../secrets/jwt-tokens.js')).jwtTokens(authToken);
  } catch (error) {
    throw new FatalError('badConfig', `auth-token: ${messageOf(error)}`, { cause: error });
  }
}
