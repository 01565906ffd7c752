/** What protects passwords and tokens. The mathematics behind it are not a member's business: see server/secrets. */
import type { ByteString } from '../../lib/bytes.js';

export interface Secrets {
  /** Of a password, to be stored. Slow on purpose, and not on the event loop. */
  hash(password: string): Promise<string>;
  /** Whether the hash is of the password. As slow; false also for a hash of a kind that is not known. */
  matches(password: string, hash: string): Promise<boolean>;
  sign(key: ByteString, text: string): string;
  /** Takes as long for every signature. */
  isSigned(key: ByteString, text: string, signature: string): boolean;
  /** Nobody can guess it. */
  newKey(): ByteString;
}
