/**
 * Checks passwords. That is slow on purpose, so only a few are checked at a time, off the event loop; who logs in again with a password
 * that was right a moment ago does not wait for it.
 */
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { LruMap } from '../../lib/lru-map.js';
import { QuorateError } from '../../lib/quorate-error.js';
import { LogThrottle } from '../../lib/log-throttle.js';
import type { UserRecord } from '../../state/model/auth-records.js';
import { hostOf, LoginLimits } from './login-limits.js';
import type { Secrets } from './secrets.js';

export interface LoginsParts {
  readonly secrets: Secrets;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
}

export interface Login {
  readonly name: string;
  readonly password: string;
  readonly address: string;
}

const AT_ONCE_MAX = 2;
const WAITING_MAX = 1_000;
const REMEMBERED_MAX = 16_384;
const REMEMBERED_MS = 10 * 60_000;
const LOG_INTERVAL_MS = 60_000;

export class Logins {
  readonly #parts: LoginsParts;
  readonly #limits: LoginLimits;
  readonly #log: LogThrottle;
  /** Of this life of this member: what it signs is of no use to anybody else. */
  readonly #key: string;
  /** Signatures of user, hash and password, and until when they count. */
  readonly #right = new LruMap<string, number>(REMEMBERED_MAX);
  /** The same of wrong ones: a program with a former password says it again and again, and guesses nothing by that. */
  readonly #wrong = new LruMap<string, number>(REMEMBERED_MAX);
  /** By the same signatures: those that are not over. */
  readonly #checks = new Map<string, Promise<boolean>>();
  /** Of no user: who guesses names waits as long for them as for others. */
  #nobody: Promise<string> | undefined;
  #running = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(parts: LoginsParts) {
    this.#parts = parts;
    this.#limits = new LoginLimits(parts.clock);
    this.#log = new LogThrottle(parts.clock, LOG_INTERVAL_MS);
    this.#key = parts.secrets.newKey();
  }

  /** `user` undefined: there is none of that name. Rejects with AUTHENTICATION_FAILED, NO_PASSWORD_USER or TOO_MANY_REQUESTS. */
  async check(login: Login, user: UserRecord | undefined): Promise<void> {
    const { secrets } = this.#parts;
    const { name, password } = login;
    if (user?.password === '') throw this.#refusal(login, user, 'NO_PASSWORD_USER');
    const signature = secrets.sign(this.#key, JSON.stringify([name, user?.password, password]));
    const isRight = this.#remembered(signature) ?? (await this.#find(login, user, signature));
    if (!isRight) throw this.#refusal(login, user, 'AUTHENTICATION_FAILED');
  }

  #remembered(signature: string): boolean | undefined {
    const now = this.#parts.clock.now();
    if ((this.#right.get(signature) ?? 0) > now) return true;
    return (this.#wrong.get(signature) ?? 0) > now ? false : undefined;
  }

  /** All who say the same at the same time wait for one check: after a restart these are all clients of a service. */
  async #find(login: Login, user: UserRecord | undefined, signature: string): Promise<boolean> {
    for (let theirs = this.#checks.get(signature); theirs !== undefined; theirs = this.#checks.get(signature)) {
      // It fails where their host has guessed too often. Then the next one asks.
      const isRight = await theirs.catch(() => undefined);
      if (isRight !== undefined) return isRight;
    }
    const own = this.#compare(login, user, signature).finally(() => this.#checks.delete(signature));
    this.#checks.set(signature, own);
    return own;
  }

  async #compare(
    { name, password, address }: Login,
    user: UserRecord | undefined,
    signature: string,
  ): Promise<boolean> {
    const { secrets, clock } = this.#parts;
    this.#limits.check(name, address);
    const hash = user?.password ?? (await (this.#nobody ??= secrets.hash(secrets.newKey())));
    return this.run(async () => {
      // Others that came at the same time may have failed meanwhile.
      this.#limits.check(name, address);
      const isRight = (await secrets.matches(password, hash)) && user !== undefined;
      if (!isRight) this.#limits.failed(name, address);
      (isRight ? this.#right : this.#wrong).set(signature, clock.now() + REMEMBERED_MS);
      return isRight;
    });
  }

  /** For the caller; the log of this member says more. A name that no user has may be a password in the wrong place. */
  #refusal(
    { address: caller }: Login,
    user: UserRecord | undefined,
    code: 'AUTHENTICATION_FAILED' | 'NO_PASSWORD_USER',
  ): QuorateError {
    const wrong = code === 'NO_PASSWORD_USER' ? 'the user has no password' : 'wrong password';
    const facts = user === undefined ? { caller, reason: 'no such user' } : { user: user.name, caller, reason: wrong };
    if (this.#log.isDue(`${hostOf(caller)} ${user?.name}`)) this.#parts.logger.warn('login refused', facts);
    return new QuorateError(code);
  }

  /** Waits for its turn. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#running >= AT_ONCE_MAX) {
      if (this.#waiting.length >= WAITING_MAX) {
        throw new QuorateError('TOO_MANY_REQUESTS', `${WAITING_MAX} passwords wait to be checked`);
      }
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    this.#running += 1;
    try {
      return await work();
    } finally {
      this.#running -= 1;
      this.#waiting.shift()?.();
    }
  }
}
