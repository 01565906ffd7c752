/** The client's user name and password, which may come from a file that changes while the client runs. */
import { messageOf } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import { type Logger, warnEveryMinute } from '../lib/logger.ts';

/** The user name and password for a cluster that has authentication enabled. */
export interface Credentials {
  readonly user: string;
  readonly password: string;
}

/** A user name with a password that can be rotated while the client runs. */
export interface FileCredentials {
  readonly user: string;
  /**
   * The path of a file with the password, which is read for each login. Line endings at its end are ignored. If the
   * cluster rejects the password, the client tries the last one that was accepted.
   */
  readonly passwordFile: string;
  readonly password?: never;
}

/** Credentials whose password file, if any, has been read once. They can be sent to the renewer thread. */
export interface LoadedCredentials extends Credentials {
  /** The absolute path of the regular file from which `password` came. */
  readonly source?: string | undefined;
  /** See `Login.fallback`. */
  readonly fallback?: LoadedCredentials | undefined;
}

/** Supplies the credentials for each login. */
export class CredentialSource {
  readonly #loaded: LoadedCredentials;
  readonly #readFile: (path: string) => string;
  readonly #clock: Clock;
  readonly #logger: Pick<Logger, 'warn'>;
  /** The credentials of the last successful login. They bridge the time in which only the file has a new password. */
  accepted: Credentials | undefined;
  /** The credentials that `read` last offered although the password file no longer has them. */
  #previous: Credentials | undefined;

  constructor(
    loaded: LoadedCredentials,
    readFile: (path: string) => string,
    clock: Clock,
    logger: Pick<Logger, 'warn'>,
  ) {
    this.#loaded = loaded;
    this.#readFile = readFile;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** The password file, if the password can change. */
  get file(): string | undefined {
    return this.#loaded.source ?? this.#loaded.fallback?.source;
  }

  /** False if `user` or `password` is missing at run time, for example because of an unset environment variable. */
  get isComplete(): boolean {
    const { user, password }: Partial<Credentials> = this.#loaded;
    return typeof user === 'string' && typeof password === 'string';
  }

  /** Reads the password file, and returns the credentials to try, in order. */
  read(): Candidates {
    const { fallback } = this.#loaded;
    const current: Candidates = [this.#reread(this.#loaded), ...(fallback ? [this.#reread(fallback)] : [])];
    const { accepted } = this;
    if (this.file === undefined || accepted === undefined) return current;
    const isListed = current.some(({ user, password }) => user === accepted.user && password === accepted.password);
    if (isListed) return current;
    this.#previous = accepted;
    return [...current, accepted];
  }

  /** Records a successful login with one of the results of `read`. */
  accept(credentials: Credentials): void {
    if (credentials === this.#previous)
      this.warn('logged in with the previous password, because the cluster rejects the password file', this.file);
    this.accepted = credentials;
  }

  /** Logs `message` at most once a minute. */
  warn(message: string, detail: string | undefined): void {
    warnEveryMinute(this.#logger, this.#clock.now(), message, detail);
  }

  #reread({ user, password, source }: LoadedCredentials): Credentials {
    try {
      return { user, password: source === undefined ? password : this.#readFile(source) };
    } catch (error) {
      this.warn(
        'cannot read the password file, so the previous password stays in use',
        `${source}: ${messageOf(error)}`,
      );
      return { user, password: this.accepted?.password ?? password };
    }
  }
}

export type Candidates = readonly [Credentials, ...Credentials[]];
