/** The cryptographic operations for passwords and tokens. server/secrets implements them. */
import type { ByteString } from '../../lib/bytes.ts';

export interface Secrets {
  /** Hashes a password for storage. Deliberately slow, and runs off the event loop. */
  hash(password: string): Promise<string>;
  /** Verifies a password, as slowly as `hash`. Resolves with false if the hash format is unknown. */
  matches(password: string, hash: string): Promise<boolean>;
  sign(key: ByteString, text: string): string;
  /** Verifies a signature in constant time. */
  isSigned(key: ByteString, text: string, signature: string): boolean;
  /** Returns a cryptographically random key. */
  newKey(): ByteString;
}
