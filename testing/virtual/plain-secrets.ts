/** An insecure Secrets implementation that is fast and deterministic, for members that exist only in a test. */
import { createHash } from 'node:crypto';
import type { Secrets } from '../../server/member/auth/secrets.ts';

export const plainSecrets: Secrets = {
  hash: (password) => Promise.resolve(`plain:${password}`),
  matches: (password, hash) => Promise.resolve(hash === `plain:${password}`),
  sign,
  isSigned: (key, text, signature) => signature === sign(key, text),
  newKey: () => 'key',
};

/** Returns a deterministic signature of the same length as a real one. */
function sign(key: string, text: string): string {
  return createHash('sha256').update(`${key} ${text}`).digest('base64url');
}
