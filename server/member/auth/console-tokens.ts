/**
 * Adds the tokens of the web console to a token scheme. Each login has its own token, which a logout revokes. The login's
 * record in console-logins.ts keeps the token valid, so a login ends if all members lose that record.
 */
import type { Clock } from '../../lib/clock.ts';
import type { UserRecord } from '../../state/model/auth-records.ts';
import type { AuthView } from '../../state/auth/auth-table.ts';
import type { Caller } from '../../state/model/caller.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../../state/session/session-limits.ts';
import { ConsoleLogins } from './console-logins.ts';
import type { Secrets } from './secrets.ts';
import { hasExpired } from './token-extensions.ts';
import type { TokenScheme } from './tokens.ts';

export interface ConsoleTokensDeps {
  /** Issues and verifies all other tokens. */
  readonly scheme: TokenScheme;
  readonly secrets: Pick<Secrets, 'sign' | 'isSigned' | 'newKey'>;
  readonly clock: Pick<Clock, 'wallTime'>;
  readonly ttlMs: number;
}

interface Claims {
  readonly id: string;
  readonly caller: Caller;
  /** The cluster time of the login. */
  readonly timeMs: number;
  readonly wallTimeMs: number;
}

const PREFIX = 'console.';
const FORM = /^((\d{1,16})\.(\d{1,16})\.(\d{1,16})\.[\w-]{22})\.([\w-]{43})$/;
const NONCE_LENGTH = 22;
/** How long a token is valid on a member that has not received the record of its login. */
const UNRECORDED_MS = CLUSTER_TIME_PERIOD_MS;

export class ConsoleTokens implements TokenScheme {
  readonly logins = new ConsoleLogins();
  readonly scheme: TokenScheme;
  readonly #deps: ConsoleTokensDeps;
  readonly #startedAt: number;

  constructor(deps: ConsoleTokensDeps) {
    this.#deps = deps;
    this.scheme = deps.scheme;
    this.#startedAt = deps.clock.wallTime();
  }

  issue(user: UserRecord, auth: AuthView, timeMs: number): string {
    return this.scheme.issue(user, auth, timeMs);
  }

  loginOf(token: string, auth: AuthView, timeMs: number, isCurrent = (): boolean => true): Caller | undefined {
    if (!token.startsWith(PREFIX)) return this.scheme.loginOf(token, auth, timeMs, isCurrent);
    const claims = this.#verify(token, auth);
    if (claims === undefined) return undefined;
    const { id, caller } = claims;
    const expiresAt = this.#expiryOf(claims);
    if (expiresAt === undefined || hasExpired(expiresAt, timeMs)) return undefined;
    const extended = timeMs + this.#deps.ttlMs;
    if (extended > expiresAt && isCurrent()) this.logins.add({ id, caller, expiresAt: extended, isRevoked: false });
    return caller;
  }

  onLogout(token: string, auth: AuthView, listener: () => void): (() => void) | undefined {
    const claims = this.#verify(token, auth);
    return claims && this.logins.onRevoked(claims.id, listener);
  }

  /** Returns the token of a new console login. Throws TOO_MANY_REQUESTS at the limits of console-logins.ts. */
  logIn(caller: Caller, auth: AuthView, timeMs: number): string {
    const { secrets, clock, ttlMs } = this.#deps;
    this.#assertRoom(caller, auth, timeMs);
    const nonce = secrets.sign(secrets.newKey(), '').slice(0, NONCE_LENGTH);
    const id = [caller, timeMs, Math.floor(clock.wallTime()), nonce].join('.');
    const signed = `${id}.${secrets.sign(auth.settings.tokenKey, id)}`;
    const token = PREFIX + (this.scheme.envelope?.seal(signed) ?? signed);
    this.logins.add({ id, caller, expiresAt: timeMs + ttlMs, isRevoked: false });
    this.logins.prune(timeMs);
    return token;
  }

  /**
   * Revokes a console token, even one that only other members still accept. Returns false for any other token, and for
   * one that is already revoked. Throws TOO_MANY_REQUESTS if this member has neither a record of the login nor room for it.
   */
  logOut(token: string, auth: AuthView, timeMs: number): boolean {
    const claims = this.#verify(token, auth);
    // Before the first `auth enable`, the signing key is empty, so a signature proves nothing.
    if (claims === undefined || !auth.isEnabled) return false;
    const { id, caller } = claims;
    const known = this.logins.get(id);
    if (known?.isRevoked === true) return false;
    if (known === undefined) this.#assertRoom(caller, auth, timeMs);
    const expiresAt = Math.max(timeMs, claims.timeMs) + Math.max(this.#deps.ttlMs, UNRECORDED_MS);
    this.logins.add({ id, caller, expiresAt, isRevoked: true });
    return true;
  }

  #assertRoom(caller: Caller, auth: AuthView, timeMs: number): void {
    const user = auth.userOf(caller);
    this.logins.assertRoom(caller, user !== undefined && auth.rightsOf(user).isRoot, timeMs);
  }

  /** Returns undefined if the login is revoked, or may have been. */
  #expiryOf({ id, timeMs, wallTimeMs }: Claims): number | undefined {
    const known = this.logins.get(id);
    if (known !== undefined) return known.isRevoked ? undefined : known.expiresAt;
    // The revocation of an earlier login may have been lost in the restart.
    const isSinceStart = wallTimeMs > this.#startedAt;
    return isSinceStart ? timeMs + Math.min(this.#deps.ttlMs, UNRECORDED_MS) : undefined;
  }

  /** Returns undefined unless `token` is a console token with a valid signature. */
  #verify(token: string, { settings }: AuthView): Claims | undefined {
    if (!token.startsWith(PREFIX)) return undefined;
    const { envelope } = this.scheme;
    const body = token.slice(PREFIX.length);
    const signed = envelope === undefined ? body : envelope.open(body);
    const [, id, caller, timeMs, wallTimeMs, signature = ''] = FORM.exec(signed ?? '') ?? [];
    if (id === undefined || !this.#deps.secrets.isSigned(settings.tokenKey, id, signature)) return undefined;
    return { id, caller: Number(caller), timeMs: Number(timeMs), wallTimeMs: Number(wallTimeMs) };
  }
}
