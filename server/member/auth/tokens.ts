/**
 * Signed auth tokens that any member can verify locally. A token holds a login id and an expiry on the replicated
 * clock, and is signed with a replicated key. As in etcd, each use extends its life. token-sharing.ts passes the
 * extensions to the other members.
 */
import { createLruCache } from './lru-cache.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { UserRecord } from '../../state/model/auth-records.ts';
import type { AuthView } from '../../state/auth/auth-table.ts';
import type { Caller } from '../../state/model/caller.ts';
import type { Secrets } from './secrets.ts';
import { hasExpired, TokenExtensions } from './token-extensions.ts';

/** Issues and verifies auth tokens. `timeMs` is the current time on the cluster's replicated clock. */
export interface TokenScheme {
  /** Absent if a use does not extend a token. */
  readonly extensions?: TokenExtensions;
  /** Signs and verifies the console's tokens a second time. Present if the replicated key alone must not grant access. */
  readonly envelope?: { seal(text: string): string; open(sealed: string): string | undefined };
  /** Returns a token for `user`. Throws if this member is not configured to issue tokens. */
  issue(user: UserRecord, auth: AuthView, timeMs: number): string;
  /** Returns the token's user, or undefined if the token is invalid or expired. May throw AUTH_OLD_REVISION. */
  loginOf(token: string, auth: AuthView, timeMs: number, isCurrent?: () => boolean): Caller | undefined;
  /** Calls `listener` at the token's logout. Returns a function that unsubscribes, or undefined if it has no logout. */
  onLogout?(token: string, auth: AuthView, listener: () => void): (() => void) | undefined;
}

export interface TokensDeps {
  readonly secrets: Pick<Secrets, 'sign' | 'isSigned'>;
  readonly ttlMs: number;
}

interface Known {
  readonly id: string;
  readonly login: Caller;
  /** The signing key that the token was verified with. The cache entry is invalid under any other key. */
  readonly key: ByteString;
  /** The signed expiry. */
  readonly expiresAt: number;
}

/** Size of the cache of verified tokens. */
const KNOWN_MAX = 16_384;
const RADIX = 36;
const FORM = /^([0-9a-z]{1,11})\.([0-9a-z]{1,11})\.([\w-]{43})$/;

export class Tokens implements TokenScheme {
  readonly extensions = new TokenExtensions();
  readonly #deps: TokensDeps;
  readonly #known = createLruCache<Known>(KNOWN_MAX);

  constructor(deps: TokensDeps) {
    this.#deps = deps;
  }

  issue({ login }: UserRecord, { settings }: AuthView, timeMs: number): string {
    const { secrets, ttlMs } = this.#deps;
    const content = `${login.toString(RADIX)}.${(timeMs + ttlMs).toString(RADIX)}`;
    return `${content}.${secrets.sign(settings.tokenKey, content)}`;
  }

  loginOf(token: string, { settings }: AuthView, timeMs: number, isCurrent = (): boolean => true): Caller | undefined {
    const key = settings.tokenKey;
    const known = this.#known.get(token) ?? this.#checked(key, token);
    if (known === undefined || known.key !== key) return undefined;
    const expiresAt = Math.max(known.expiresAt, this.extensions.expiryOf(known.id));
    if (hasExpired(expiresAt, timeMs)) return undefined;
    const extended = timeMs + this.#deps.ttlMs;
    // With a stale `timeMs`, the token may have expired already, and the extension would revive it on all members.
    if (extended > expiresAt && isCurrent()) this.extensions.add({ id: known.id, expiresAt: extended });
    return known.login;
  }

  #checked(key: ByteString, token: string): Known | undefined {
    const [, login = '', expiresAt = '', signature = ''] = FORM.exec(token) ?? [];
    const id = `${login}.${expiresAt}`;
    if (signature === '' || !this.#deps.secrets.isSigned(key, id, signature)) return undefined;
    const known = { id, login: Number.parseInt(login, RADIX), key, expiresAt: Number.parseInt(expiresAt, RADIX) };
    this.#known.set(token, known);
    return known;
  }
}
