import type { ServerConfig } from '../config/config.js';
import { FatalError } from '../host/exit-codes.js';
import type { Clock } from '../lib/clock.js';
import { messageOf } from '../lib/quorate-error.js';
import { ConsoleTokens } from '../member/auth/console-tokens.js';
import { TokenExtensions } from '../member/auth/token-extensions.js';
import { TokenSharing } from '../member/auth/token-sharing.js';
import { type TokenScheme, Tokens } from '../member/auth/tokens.js';
import { nodeSecrets } from '../secrets/node-secrets.js';
import type { NodeParts, ProcessParts } from './parts.js';

/** Returns the configured token scheme (simple or JWT). Rejects with FatalError `badConfig` for an unusable JWT key. */
export async function loadTokenScheme(config: ServerConfig, clock: Clock): Promise<ConsoleTokens> {
  const ttlMs = config.authToken === 'simple' ? config.authTokenTtlMs : config.authToken.ttlMs;
  return new ConsoleTokens({ scheme: await configuredScheme(config), secrets: nodeSecrets, clock, ttlMs });
}

async function configuredScheme({ authToken, authTokenTtlMs }: ServerConfig): Promise<TokenScheme> {
  if (authToken === 'simple') return new Tokens({ secrets: nodeSecrets, ttlMs: authTokenTtlMs });
  try {
    return await (await import('../secrets/jwt-tokens.js')).jwtTokens(authToken);
  } catch (error) {
    throw new FatalError('badConfig', `auth-token: ${messageOf(error)}`, { cause: error });
  }
}

export function createTokenSharing(
  { tokens, clock }: ProcessParts,
  { config, node, transport }: NodeParts,
): TokenSharing {
  return new TokenSharing({
    node,
    clock,
    // JSON Web Tokens have a fixed expiry, so their extensions stay empty.
    extensions: tokens.scheme.extensions ?? new TokenExtensions(),
    logins: tokens.logins,
    ttlMs: config.authTokenTtlMs,
    send: (peer, request) => transport.reports.delegate(peer, request),
  });
}
