/**
 * Records the logins of the web console on this member and its peers, and which of them are revoked. With too many active
 * logins, the least recently used ones end. No revocation is dropped before it expires, because that could revive a
 * token: with too many of them, new logins are refused.
 */
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Caller } from '../../state/model/caller.ts';
import { hasExpired, type TokenExtension } from './token-extensions.ts';

export interface ConsoleLogin extends TokenExtension {
  readonly caller: Caller;
  readonly isRevoked: boolean;
}

/** Limits on the active logins, and separately on the revoked ones. An active login can always be revoked. */
export const CONSOLE_LOGINS_MAX = 8_000;
export const CONSOLE_LOGINS_PER_USER_MAX = 1_000;

export class ConsoleLogins {
  readonly #all = new Map<string, ConsoleLogin>();
  readonly #unsent = new Set<string>();
  readonly #subscriptions = new Set<{ readonly id: string; readonly listener: () => void }>();

  get(id: string): ConsoleLogin | undefined {
    return this.#all.get(id);
  }

  /** Throws TOO_MANY_REQUESTS unless there is room to revoke another login of `caller`. Other users cannot block root. */
  assertRoom(caller: Caller, isRoot: boolean, timeMs: number): void {
    const revoked = this.all().filter(({ isRevoked, expiresAt }) => isRevoked && !hasExpired(expiresAt, timeMs));
    if (!isRoot && revoked.length >= CONSOLE_LOGINS_MAX) throw tooMany(`the cluster has ${CONSOLE_LOGINS_MAX}`);
    if (revoked.filter((one) => one.caller === caller).length >= CONSOLE_LOGINS_PER_USER_MAX)
      throw tooMany(`the user has ${CONSOLE_LOGINS_PER_USER_MAX}`);
  }

  /** Calls `listener` when the login is revoked. Returns a function that unsubscribes. */
  onRevoked(id: string, listener: () => void): () => void {
    const subscription = { id, listener };
    this.#subscriptions.add(subscription);
    return () => void this.#subscriptions.delete(subscription);
  }

  /** Records a login, use or logout on this member. */
  add(login: ConsoleLogin): void {
    this.merge([login]);
    this.#unsent.add(login.id);
  }

  /** Records a peer's logins. A revocation is final, and is passed on in case its sender cannot reach every member. */
  merge(logins: readonly ConsoleLogin[]): void {
    for (const one of logins) {
      const { expiresAt = 0, isRevoked = false } = this.#all.get(one.id) ?? {};
      this.#all.set(one.id, {
        ...one,
        expiresAt: Math.max(expiresAt, one.expiresAt),
        isRevoked: isRevoked || one.isRevoked,
      });
      if (isRevoked || !one.isRevoked) continue;
      this.#unsent.add(one.id);
      for (const { id, listener } of this.#subscriptions) if (id === one.id) listener();
    }
  }

  /** Returns the logins that the peers need to learn of since the last call. */
  takeUnsent(): ConsoleLogin[] {
    const unsent = [...this.#unsent].flatMap((id) => this.#all.get(id) ?? []);
    this.#unsent.clear();
    return unsent;
  }

  all(): ConsoleLogin[] {
    return [...this.#all.values()];
  }

  /**
   * Drops the expired logins and those beyond the limits. An expired revocation stays while there is room: a member that
   * was cut off has dated it by a stale cluster time, and its peers may have extended the login meanwhile.
   */
  prune(timeMs: number): void {
    const isExpired = ({ expiresAt }: ConsoleLogin): boolean => hasExpired(expiresAt, timeMs);
    const revoked = this.all().filter(({ isRevoked }) => isRevoked);
    const active = this.all().filter(({ isRevoked }) => !isRevoked);
    const obsolete = [
      ...active.filter(isExpired),
      ...beyondLimits(active.filter((one) => !isExpired(one))),
      ...revoked.filter(isExpired).slice(0, Math.max(0, revoked.length - CONSOLE_LOGINS_MAX)),
    ];
    for (const { id } of obsolete) this.#all.delete(id);
  }
}

/** Returns the logins that must end: the least recently used ones of the users with the most logins. */
function beyondLimits(logins: readonly ConsoleLogin[]): ConsoleLogin[] {
  const counts = new Map<Caller, number>();
  const lastUsedFirst = logins.toReversed().toSorted((a, b) => b.expiresAt - a.expiresAt);
  const ranked = lastUsedFirst.map((login) => {
    const rankInUser = counts.get(login.caller) ?? 0;
    counts.set(login.caller, rankInUser + 1);
    return { login, rankInUser };
  });
  return ranked
    .toSorted((a, b) => a.rankInUser - b.rankInUser)
    .filter(({ rankInUser }, place) => rankInUser >= CONSOLE_LOGINS_PER_USER_MAX || place >= CONSOLE_LOGINS_MAX)
    .map(({ login }) => login);
}

function tooMany(count: string): QuorateError {
  return new QuorateError('TOO_MANY_REQUESTS', `${count} recent console logouts: wait until their tokens expire`);
}
