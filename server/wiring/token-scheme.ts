import type { ServerConfig } from '../config/config.ts';
import { FatalError } from '../host/exit-codes.ts';
import type { Clock } from '../lib/clock.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { ConsoleTokens } from '../member/auth/console-tokens.ts';
import { TokenExtensions } from '../member/auth/token-extensions.ts';
import { TokenSharing } from '../member/auth/token-sharing.ts';
import { type TokenScheme, Tokens } from '../member/auth/tokens.ts';
import { nodeSecrets } from '../secrets/node-secrets.ts';
import type { NodeParts, ProcessParts } from './parts.ts';

/** Returns the configured token scheme (simple or JWT). Rejects with FatalError `badConfig` for an unusable JWT key. */
export async function loadTokenScheme(config: ServerConfig, clock: Clock): Promise<ConsoleTokens> {
  const ttlMs = config.authToken === 'simple' ? config.authTokenTtlMs : config.authToken.ttlMs;
  return new ConsoleTokens({ scheme: await configuredScheme(config), secrets: nodeSecrets, clock, ttlMs });
}

async function configuredScheme({ authToken, authTokenTtlMs }: ServerConfig): Promise<TokenScheme> {
  if (authToken === 'simple') return new Tokens({ secrets: nodeSecrets, ttlMs: authTokenTtlMs });
  try {
    return await (await import('../secrets/jwt-tokens.ts')).jwtTokens(authToken);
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
