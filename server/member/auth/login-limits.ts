/** Rate-limits failed logins: per user and client host, and per client host. */
import type { Clock } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { NAME_LENGTH_MAX } from '../../state/auth/auth-limits.ts';

const PERIOD_MS = 60_000;
export const FAILURES_OF_USER_MAX = 20;
/** Failed logins allowed per client host and period. It is high because clients can share an address (NAT). */
export const FAILURES_OF_HOST_MAX = 1_000;
/** Above this many failure counters, all are reset. That takes a distributed attack, which no limit here stops. */
const COUNTED_MAX = 65_536;

export class LoginLimits {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #failures = new Map<string, number>();
  #endsAt = 0;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** Throws TOO_MANY_REQUESTS if the user or host has too many failed logins. Ignores the port in `address`. */
  check(user: string, address: string): void {
    this.#begin();
    const host = stripPort(address);
    this.#checkOne(loginKey(user, host), FAILURES_OF_USER_MAX);
    this.#checkOne(host, FAILURES_OF_HOST_MAX);
  }

  failed(user: string, address: string): void {
    this.#begin();
    const host = stripPort(address);
    for (const key of [loginKey(user, host), host]) this.#failures.set(key, (this.#failures.get(key) ?? 0) + 1);
  }

  #checkOne(key: string, max: number): void {
    if ((this.#failures.get(key) ?? 0) < max) return;
    const seconds = Math.ceil((this.#endsAt - this.#clock.now()) / 1_000);
    throw new QuorateError('TOO_MANY_REQUESTS', `${max} logins have failed: retry in ${seconds} s`);
  }

  #begin(): void {
    const now = this.#clock.now();
    if (now < this.#endsAt && this.#failures.size < COUNTED_MAX) return;
    this.#failures.clear();
    this.#endsAt = now + PERIOD_MS;
  }
}

export function stripPort(address: string): string {
  return address.replace(/:\d+$/, '');
}

/**
 * Returns the map key under which failed logins are counted. The separator is a space, which no host contains. All
 * overlong user names of a host share one key, to bound memory.
 */
function loginKey(user: string, host: string): string {
  return `${host} ${user.length > NAME_LENGTH_MAX ? '' : user}`;
}
