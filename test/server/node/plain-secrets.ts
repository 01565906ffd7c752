/** Secrets that are none, so that tests need no slow hashes and come out the same each time. */
import { createHash } from 'node:crypto';
import type { Secrets } from '../../../server/member/auth/secrets.js';

export const plainSecrets: Secrets = {
  hash: (password) => Promise.resolve(`plain:${password}`),
  matches: (password, hash) => Promise.resolve(hash === `plain:${password}`),
  sign,
  isSigned: (key, text, signature) => signature === sign(key, text),
  newKey: () => 'key',
};

/** As long as a real one, and as different for different texts. */
function sign(key: string, text: string): string {
  return createHash('sha256').update(`${key} ${text}`).digest('base64url');
}
