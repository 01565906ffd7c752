/** JSON Web Tokens with etcd's claims, for setups in which other programs also issue or verify tokens. */
import { createPublicKey } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createSigner, createVerifier } from 'fast-jwt';
import type { JwtOptions } from '../config/auth-token.ts';
import { messageOf, QuorateError } from '../lib/quorate-error.ts';
import type { TokenScheme } from '../member/auth/tokens.ts';

/** Loads the keys; as in etcd, a private key suffices. Rejects with an Error that names the file and the reason. */
export async function jwtTokens({ algorithm, publicKey, privateKey, ttlMs }: JwtOptions): Promise<TokenScheme> {
  const isHmac = algorithm.startsWith('HS');
  const verifyKeyFile = isHmac ? (privateKey ?? publicKey) : (publicKey ?? privateKey);
  if (verifyKeyFile === undefined) throw new Error(`tokens of ${algorithm} need pub-key or priv-key`);
  const verify = await loadKey(verifyKeyFile, (key) =>
    createVerifier({ key: isHmac ? key : publicPem(key), algorithms: [algorithm], cache: 1_000 }),
  );
  const sign =
    privateKey === undefined
      ? undefined
      : await loadKey(privateKey, (key) => {
          const signed = createSigner({ key, algorithm, expiresIn: ttlMs });
          // With mismatched keys, logins would succeed but every token would be rejected.
          if (claimsOf(verify, signed({ revision: 0 })).revision !== 0)
            throw new Error(`does not match the public key in ${verifyKeyFile}`);
          return signed;
        });
  const tokenWith = (claims: Claims): string => {
    if (sign === undefined) throw new QuorateError('INVALID_AUTH_MANAGEMENT', 'this member has no JWT signing key');
    return sign(claims);
  };
  return {
    // Without the claim `username`, an envelope is no credential for a verifier that knows nothing of logouts.
    envelope: {
      seal: (text) => tokenWith({ sealed: text }),
      open(token) {
        const { sealed } = claimsOf(verify, token);
        return typeof sealed === 'string' ? sealed : undefined;
      },
    },
    issue: ({ name }, auth) => tokenWith({ username: name, revision: auth.settings.revision }),
    loginOf(token, auth) {
      const { username, revision } = claimsOf(verify, token);
      const user = typeof username === 'string' ? auth.user(username) : undefined;
      if (user === undefined || typeof revision !== 'number') return undefined;
      // As in etcd, any change to users or roles invalidates older tokens, and the user must log in again.
      if (revision < auth.settings.revision) throw new QuorateError('AUTH_OLD_REVISION');
      return user.login;
    },
  };
}

/** Returns the public key as PEM, given either the public or the private key. */
function publicPem(key: Buffer): string {
  return createPublicKey(key).export({ type: 'spki', format: 'pem' }).toString();
}

/** Reads a key file and passes its raw bytes to `make`, since an HMAC secret may be binary. Errors name the file. */
async function loadKey<T>(file: string, make: (key: Buffer) => T): Promise<T> {
  try {
    return make(await readFile(file));
  } catch (error) {
    throw new Error(`${file} cannot be used for tokens: ${messageOf(error)}`, { cause: error });
  }
}

interface Claims {
  readonly username?: unknown;
  readonly revision?: unknown;
  readonly sealed?: unknown;
}

function claimsOf(verify: (token: string) => unknown, token: string): Claims {
  try {
    return (verify(token) ?? {}) as Claims;
  } catch {
    return {};
  }
}
