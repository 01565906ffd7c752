import type { ServerConfig } from '../config/config.js';
import { FatalError } from '../host/exit-codes.js';
import { messageOf } from '../lib/quorate-error.js';
import { TokenSharing } from '../member/auth/token-sharing.js';
import { type TokenScheme, Tokens } from '../member/auth/tokens.js';
import { nodeSecrets } from '../secrets/node-secrets.js';
import type { NodeParts, ProcessParts } from './parts.js';

/** Returns the configured token scheme (simple or JWT). Rejects with FatalError `badConfig` for an unusable JWT key. */
export async function loadTokenScheme({ authToken, authTokenTtlMs }: ServerConfig): Promise<TokenScheme> {
  if (authToken === 'simple') return new Tokens({ secrets: nodeSecrets, ttlMs: authTokenTtlMs });
  try {
    return await (await import('../secrets/jwt-tokens.js')).jwtTokens(authToken);
  } catch (error) {
    throw new FatalError('badConfig', `auth-token: ${messageOf(error)}`, { cause: error });
  }
}

/** Returns undefined for JSON Web Tokens, which have a fixed expiry. */
export function createTokenSharing(
  { tokens: { extensions }, clock }: ProcessParts,
  { config, node, transport }: NodeParts,
): TokenSharing | undefined {
  if (extensions === undefined) return undefined;
  const ttlMs = config.authTokenTtlMs;
  return new TokenSharing({
    node,
    clock,
    extensions,
    ttlMs,
    send: (peer, request) => transport.reports.delegate(peer, request),
  });
}
