/** JSON Web Tokens with etcd's claims, for clusters in which others check tokens as well, or make them. */
import { createPublicKey } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { type Algorithm, createSigner, createVerifier } from 'fast-jwt';
import { QuorateError } from '../lib/quorate-error.js';
import type { TokenScheme } from '../member/auth/tokens.js';

export interface JwtParts {
  readonly algorithm: Algorithm;
  readonly publicKey: string | undefined;
  readonly privateKey: string | undefined;
  readonly ttlMs: number;
}

/** Reads the keys. Rejects with an Error that names the file, and what is wrong with it. As in etcd, a private key is enough. */
export async function jwtTokens({ algorithm, publicKey, privateKey, ttlMs }: JwtParts): Promise<TokenScheme> {
  const isHmac = algorithm.startsWith('HS');
  const checkedBy = isHmac ? (privateKey ?? publicKey) : (publicKey ?? privateKey);
  if (checkedBy === undefined) throw new Error(`tokens of ${algorithm} need pub-key or priv-key`);
  const verify = await made(checkedBy, (key) =>
    createVerifier({ key: isHmac ? key : publicPem(key), algorithms: [algorithm], cache: 1_000 }),
  );
  const sign =
    privateKey === undefined
      ? undefined
      : await made(privateKey, (key) => {
          const signed = createSigner({ key, algorithm, expiresIn: ttlMs });
          // Else everybody could log in, and nobody do anything.
          if (claimsOf(verify, signed({ revision: 0 })).revision !== 0)
            throw new Error(`does not belong to ${checkedBy}`);
          return signed;
        });
  return {
    issue({ name }, auth) {
      if (sign === undefined) throw new QuorateError('INVALID_AUTH_MANAGEMENT', 'this member has no key to sign with');
      return sign({ username: name, revision: auth.settings.revision });
    },
    loginOf(token, auth) {
      const { username, revision } = claimsOf(verify, token);
      const user = typeof username === 'string' ? auth.user(username) : undefined;
      if (user === undefined || typeof revision !== 'number') return undefined;
      // As in etcd: whatever has changed since, the user logs in anew.
      if (revision < auth.settings.revision) throw new QuorateError('AUTH_OLD_REVISION');
      return user.login;
    },
  };
}

/** Of either key of a pair. */
function publicPem(key: Buffer): string {
  return createPublicKey(key).export({ type: 'spki', format: 'pem' }).toString();
}

/** The bytes as they are: a secret need not be text. */
async function made<T>(file: string, make: (key: Buffer) => T): Promise<T> {
  try {
    return make(await readFile(file));
  } catch (error) {
    throw new Error(`${file} cannot be used for tokens: ${error instanceof Error ? error.message : String(error)}`, {
      cause: error,
    });
  }
}

interface Claims {
  readonly username?: unknown;
  readonly revision?: unknown;
}

function claimsOf(verify: (token: string) => unknown, token: string): Claims {
  try {
    return (verify(token) ?? {}) as Claims;
  } catch {
    return {};
  }
}
