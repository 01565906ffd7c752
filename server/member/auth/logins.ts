/**
 * Verifies passwords. Hashing is deliberately slow, so only a few checks run at a time, off the event loop. Recent
 * results are cached, so a repeated login with the same password is fast.
 */
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { createLruCache } from './lru-cache.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { LogThrottle } from '../../lib/log-throttle.ts';
import type { UserRecord } from '../../state/model/auth-records.ts';
import { stripPort, LoginLimits } from './login-limits.ts';
import type { Secrets } from './secrets.ts';

export interface LoginsDeps {
  readonly secrets: Secrets;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  /** Receives the time for which each password waited for a hashing slot. */
  readonly onLoginWait?: ((ms: number) => void) | undefined;
}

export interface Login {
  readonly name: string;
  readonly password: string;
  readonly address: string;
  /** Returns true once the client has canceled the login or disconnected. Default: the client stays. */
  readonly isGone?: () => boolean;
}

interface SharedCheck {
  readonly isValid: Promise<boolean>;
  /** The identical logins that wait for the result. */
  readonly logins: Login[];
}

const CONCURRENT_MAX = 2;
const WAITING_MAX = 1_000;
const CACHED_MAX = 16_384;
const CACHE_TTL_MS = 10 * 60_000;
const LOG_INTERVAL_MS = 60_000;

export class Logins {
  readonly #deps: LoginsDeps;
  readonly #limits: LoginLimits;
  readonly #log: LogThrottle;
  /** A random secret that signs the keys of the login caches, so that the keys are useless outside this process. */
  readonly #key: string;
  /** Recent successful logins: maps the signature of (user, hash, password) to the time when the entry expires. */
  readonly #valid = createLruCache<number>(CACHED_MAX);
  /** Recent failed logins. Repeating a wrong password is not guessing, so it counts once toward the rate limit. */
  readonly #invalid = createLruCache<number>(CACHED_MAX);
  /** Password checks in progress, by the signature of (user, hash, password). */
  readonly #checks = new Map<string, SharedCheck>();
  /** A dummy hash for unknown users, so that response time does not reveal which user names exist. */
  #dummyHash: Promise<string> | undefined;
  #running = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(deps: LoginsDeps) {
    this.#deps = deps;
    this.#limits = new LoginLimits(deps.clock);
    this.#log = new LogThrottle(deps.clock, LOG_INTERVAL_MS);
    this.#key = deps.secrets.newKey();
  }

  /**
   * Verifies a login; `user` is undefined if no such user exists. Rejects with AUTHENTICATION_FAILED, NO_PASSWORD_USER,
   * TOO_MANY_REQUESTS or CANCELED.
   */
  async check(login: Login, user: UserRecord | undefined): Promise<void> {
    const { secrets } = this.#deps;
    const { name, password } = login;
    if (user?.password === '') throw this.#refusal(login, user, 'NO_PASSWORD_USER');
    const signature = secrets.sign(this.#key, JSON.stringify([name, user?.password, password]));
    const isValid = this.#cached(signature) ?? (await this.#sharedCheck(login, user, signature));
    if (!isValid) throw this.#refusal(login, user, 'AUTHENTICATION_FAILED');
  }

  #cached(signature: string): boolean | undefined {
    const now = this.#deps.clock.now();
    if ((this.#valid.get(signature) ?? 0) > now) return true;
    return (this.#invalid.get(signature) ?? 0) > now ? false : undefined;
  }

  /** Verifies a password once for identical concurrent logins, as when a service's clients all reconnect. */
  async #sharedCheck(login: Login, user: UserRecord | undefined, signature: string): Promise<boolean> {
    for (let theirs = this.#checks.get(signature); theirs !== undefined; theirs = this.#checks.get(signature)) {
      // Wait for the password check of the identical login. It rejects if that login's host is rate-limited, and one of
      // the waiting logins then runs a check of its own.
      theirs.logins.push(login);
      const isValid = await theirs.isValid.catch(() => undefined);
      if (isValid !== undefined) return isValid;
      assertAwaited([login]);
    }
    const logins = [login];
    const isValid = this.#compare(login, user, signature, logins).finally(() => this.#checks.delete(signature));
    this.#checks.set(signature, { isValid, logins });
    return isValid;
  }

  /** Computes the dummy hash once. After a failure, the next login tries again. */
  #dummy(): Promise<string> {
    const { secrets } = this.#deps;
    return (this.#dummyHash ??= secrets.hash(secrets.newKey()).catch((error: unknown) => {
      this.#dummyHash = undefined;
      throw error;
    }));
  }

  async #compare(
    { name, password, address }: Login,
    user: UserRecord | undefined,
    signature: string,
    logins: readonly Login[],
  ): Promise<boolean> {
    const { secrets, clock } = this.#deps;
    this.#limits.check(name, address);
    const hash = user?.password ?? (await this.#dummy());
    return this.run(async () => {
      assertAwaited(logins);
      // Check the failed-login limit again: other logins may have reached it while this one was queued.
      this.#limits.check(name, address);
      const isValid = (await secrets.matches(password, hash)) && user !== undefined;
      if (!isValid) this.#limits.failed(name, address);
      (isValid ? this.#valid : this.#invalid).set(signature, clock.now() + CACHE_TTL_MS);
      return isValid;
    });
  }

  /** Logs why a login failed, and returns an error without details. Never logs unknown names: they may be passwords. */
  #refusal(
    { address: caller }: Login,
    user: UserRecord | undefined,
    code: 'AUTHENTICATION_FAILED' | 'NO_PASSWORD_USER',
  ): QuorateError {
    const wrong = code === 'NO_PASSWORD_USER' ? 'the user has no password' : 'wrong password';
    const facts = user === undefined ? { caller, reason: 'no such user' } : { user: user.name, caller, reason: wrong };
    if (this.#log.isDue(`${stripPort(caller)} ${user?.name}`)) this.#deps.logger.warn('login refused', facts);
    return new QuorateError(code);
  }

  /** Runs `work` when one of the hashing slots is free. Throws TOO_MANY_REQUESTS if the queue is full. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    const { clock, onLoginWait } = this.#deps;
    const queuedAt = clock.now();
    if (this.#running < CONCURRENT_MAX) this.#running += 1;
    else if (this.#waiting.length < WAITING_MAX) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    else throw new QuorateError('TOO_MANY_REQUESTS', `${WAITING_MAX} password checks are already queued`);
    onLoginWait?.(clock.now() - queuedAt);
    try {
      return await work();
    } finally {
      // Pass the slot on without freeing it, or a new call could take it before the queued one resumes.
      const next = this.#waiting.shift();
      if (next === undefined) this.#running -= 1;
      else next();
    }
  }
}

/** Throws CANCELED if the clients of all `logins` have gone. */
function assertAwaited(logins: readonly Login[]): void {
  if (logins.every(({ isGone }) => isGone?.() === true)) throw new QuorateError('CANCELED');
}
