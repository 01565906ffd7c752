/** What tokens look like in this cluster, as the configuration says. */
import type { ServerConfig } from '../config/config.js';
import { FatalError } from '../host/exit-codes.js';
import { type TokenScheme, Tokens } from '../member/auth/tokens.js';
import { nodeSecrets } from '../secrets/node-secrets.js';

/** Rejects with the reason `badConfig` for keys that cannot be used. */
export async function tokenSchemeOf({ authToken, authTokenTtlMs }: ServerConfig): Promise<TokenScheme> {
  if (authToken === 'simple') return new Tokens({ secrets: nodeSecrets, ttlMs: authTokenTtlMs });
  try {
    return await (await import('../secrets/jwt-tokens.js')).jwtTokens(authToken);
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    throw new FatalError('badConfig', `auth-token: ${message}`, { cause: error });
  }
}
