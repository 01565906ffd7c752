/**
 * Tokens that every member can check by itself: they name a login and when they end, in the cluster's time, and are signed with a key that
 * all members have. As in etcd each use makes a token live longer, but only the member that sees it knows that.
 */
import { LruMap } from '../../lib/lru-map.js';
import type { ByteString } from '../../lib/bytes.js';
import type { UserRecord } from '../../state/model/auth-records.js';
import type { AuthView } from '../../state/auth/auth-table.js';
import type { Caller } from '../../state/model/caller.js';
import { CLUSTER_TIME_PERIOD_MS } from '../../state/session/session-limits.js';
import type { Secrets } from './secrets.js';

/** `timeMs`: the cluster's time. */
export interface TokenScheme {
  /** Throws where this member can make none. */
  issue(user: UserRecord, auth: AuthView, timeMs: number): string;
  /** Undefined: it is no token, or not one any more. Throws AUTH_OLD_REVISION. */
  loginOf(token: string, auth: AuthView, timeMs: number): Caller | undefined;
}

export interface TokensParts {
  readonly secrets: Pick<Secrets, 'sign' | 'isSigned'>;
  readonly ttlMs: number;
}

interface Known {
  readonly login: Caller;
  /** Of another key it says nothing. */
  readonly key: ByteString;
  endsAt: number;
}

/** Those of which a member knows the last use, and need not check the signature. */
const KNOWN_MAX = 16_384;
const RADIX = 36;
const FORM = /^([0-9a-z]{1,11})\.([0-9a-z]{1,11})\.([\w-]{43})$/;

export class Tokens implements TokenScheme {
  readonly #parts: TokensParts;
  readonly #known = new LruMap<string, Known>(KNOWN_MAX);

  constructor(parts: TokensParts) {
    this.#parts = parts;
  }

  issue({ login }: UserRecord, { settings }: AuthView, timeMs: number): string {
    const { secrets, ttlMs } = this.#parts;
    const content = `${login.toString(RADIX)}.${(timeMs + ttlMs).toString(RADIX)}`;
    return `${content}.${secrets.sign(settings.tokenKey, content)}`;
  }

  loginOf(token: string, { settings }: AuthView, timeMs: number): Caller | undefined {
    const key = settings.tokenKey;
    const known = this.#known.get(token) ?? this.#checked(key, token);
    if (known === undefined || known.key !== key) return undefined;
    // At its last use, the time that was told may have been a period old.
    if (known.endsAt + CLUSTER_TIME_PERIOD_MS < timeMs) return undefined;
    known.endsAt = Math.max(known.endsAt, timeMs + this.#parts.ttlMs);
    return known.login;
  }

  #checked(key: ByteString, token: string): Known | undefined {
    const [, login = '', endsAt = '', signature = ''] = FORM.exec(token) ?? [];
    if (signature === '' || !this.#parts.secrets.isSigned(key, `${login}.${endsAt}`, signature)) return undefined;
    const known = { login: Number.parseInt(login, RADIX), key, endsAt: Number.parseInt(endsAt, RADIX) };
    this.#known.set(token, known);
    return known;
  }
}
