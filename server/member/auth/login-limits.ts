/** How often somebody may try wrong passwords: counted for a user from one host, and for the host. */
import type { Clock } from '../../lib/clock.js';
import { QuorateError } from '../../lib/quorate-error.js';
import { NAME_LENGTH_MAX } from '../../state/auth/auth-limits.js';

const PERIOD_MS = 60_000;
export const FAILURES_OF_USER_MAX = 20;
/** Behind one address may be a whole office. */
export const FAILURES_OF_HOST_MAX = 1_000;
/** Beyond it the count begins anew: by then many hosts are at it, and no count of ours stops them. */
const COUNTED_MAX = 65_536;

export class LoginLimits {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #failures = new Map<string, number>();
  #endsAt = 0;

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** `address`: with its port, which counts for nothing. Throws TOO_MANY_REQUESTS. */
  check(user: string, address: string): void {
    this.#begin();
    const host = hostOf(address);
    this.#checkOne(keyOf(user, host), FAILURES_OF_USER_MAX);
    this.#checkOne(host, FAILURES_OF_HOST_MAX);
  }

  failed(user: string, address: string): void {
    this.#begin();
    const host = hostOf(address);
    for (const key of [keyOf(user, host), host]) this.#failures.set(key, (this.#failures.get(key) ?? 0) + 1);
  }

  #checkOne(key: string, max: number): void {
    if ((this.#failures.get(key) ?? 0) < max) return;
    const seconds = Math.ceil((this.#endsAt - this.#clock.now()) / 1_000);
    throw new QuorateError('TOO_MANY_REQUESTS', `${max} logins have failed: the next one in ${seconds} s`);
  }

  #begin(): void {
    const now = this.#clock.now();
    if (now < this.#endsAt && this.#failures.size < COUNTED_MAX) return;
    this.#failures.clear();
    this.#endsAt = now + PERIOD_MS;
  }
}

export function hostOf(address: string): string {
  return address.replace(/:\d+$/, '');
}

/** No host has a space. Names that are too long for a user are counted together: they would take memory. */
function keyOf(user: string, host: string): string {
  return `${host} ${user.length > NAME_LENGTH_MAX ? '' : user}`;
}
