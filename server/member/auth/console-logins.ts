/**
 * Records the logins of the web console on this member and its peers, and which of them are revoked. No record is
 * dropped before it expires, because that could revive a token. At a limit, new logins are refused instead.
 */
import { QuorateError } from '../../lib/quorate-error.js';
import type { Caller } from '../../state/model/caller.js';
import { hasExpired, type TokenExtension } from './token-extensions.js';

export interface ConsoleLogin extends TokenExtension {
  readonly caller: Caller;
  readonly isRevoked: boolean;
}

/** Limits on the unexpired logins, including revoked ones. A member also keeps the logins that its peers have admitted. */
export const CONSOLE_LOGINS_MAX = 8_000;
export const CONSOLE_LOGINS_PER_USER_MAX = 1_000;

export class ConsoleLogins {
  readonly #all = new Map<string, ConsoleLogin>();
  readonly #unsent = new Set<string>();

  get(id: string): ConsoleLogin | undefined {
    return this.#all.get(id);
  }

  /** Throws TOO_MANY_REQUESTS unless there is room for another login of `caller`. */
  assertRoom(caller: Caller, timeMs: number): void {
    this.dropExpired(timeMs);
    const unexpired = this.all().filter(({ expiresAt }) => !hasExpired(expiresAt, timeMs));
    if (unexpired.length >= CONSOLE_LOGINS_MAX) throw tooMany(`the cluster has ${CONSOLE_LOGINS_MAX}`);
    if (unexpired.filter((one) => one.caller === caller).length >= CONSOLE_LOGINS_PER_USER_MAX)
      throw tooMany(`the user has ${CONSOLE_LOGINS_PER_USER_MAX}`);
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
      if (one.isRevoked && !isRevoked) this.#unsent.add(one.id);
      this.#all.set(one.id, {
        ...one,
        expiresAt: Math.max(expiresAt, one.expiresAt),
        isRevoked: isRevoked || one.isRevoked,
      });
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
   * Drops the expired logins. An expired revocation stays while there is room: a member that was
   * cut off has dated it by a stale cluster time, and its peers may have extended the login meanwhile.
   */
  dropExpired(timeMs: number): void {
    this.#drop(({ expiresAt, isRevoked }) => !isRevoked && hasExpired(expiresAt, timeMs));
    this.#drop(({ expiresAt }) => this.#all.size > CONSOLE_LOGINS_MAX && hasExpired(expiresAt, timeMs));
  }

  #drop(isObsolete: (login: ConsoleLogin) => boolean): void {
    for (const login of this.#all.values()) if (isObsolete(login)) this.#all.delete(login.id);
  }
}

function tooMany(count: string): QuorateError {
  return new QuorateError('TOO_MANY_REQUESTS', `${count} recent console logins: wait until their tokens expire`);
}
