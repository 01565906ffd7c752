/** Obtains an auth token with a user name and password, and replaces the token when a member rejects it. */
import type { Login } from '#common/connection-settings.js';
import type { MemberRotation } from '../core/member-rotation.js';
import { QuorateError } from '../core/quorate-error.js';
import { AUTHENTICATE, decodeToken, encodeLogin } from '../wire/auth-wire.js';
import { MalformedMessage } from '../wire/byte-reader.js';
import type { Connection, MemberConnection, Metadata } from '../transport/transport.js';
import { classifyStatus, type Fault } from './call-faults.js';

const ATTEMPT_MS = 3_000;
const ATTEMPTS_MAX = 6;

/** The user name and password for a cluster that has authentication enabled. */
export interface Credentials {
  readonly user: string;
  readonly password: string;
}

/** Supplies the auth token as gRPC metadata. */
export interface Tokens {
  metadata(): Metadata;
  /** Fetches a new token after a member rejected the current one. Rejects with QuorateError. */
  refresh(preferredMember?: string, connection?: Connection): Promise<void>;
}

/** The token source of a client without credentials. */
export const noTokens: Tokens = {
  metadata: () => ({}),
  refresh: () => Promise.reject(new QuorateError('AUTHENTICATION_FAILED', { detail: 'the client has no credentials' })),
};

export class Authenticator implements Tokens {
  readonly #credentials: Credentials;
  readonly #rotation: MemberRotation;
  readonly #connectionTo: (address: string) => MemberConnection;
  #metadata: Metadata = {};
  /** The logins in flight, by preferred connection or member. */
  readonly #logins = new Map<Connection | string | undefined, Promise<void>>();
  /** The `resolve` functions of the pending `login` calls. */
  readonly #waiters = new Set<() => void>();

  constructor(credentials: Credentials, rotation: MemberRotation, connectionTo: (address: string) => MemberConnection) {
    this.#credentials = credentials;
    this.#rotation = rotation;
    this.#connectionTo = connectionTo;
  }

  metadata(): Metadata {
    return this.#metadata;
  }

  /**
   * Fetches a new token, first from `preferredMember` on `connection` if given. Concurrent calls with the same preference
   * share a request.
   */
  refresh(preferredMember?: string, connection?: Connection): Promise<void> {
    const key = connection ?? preferredMember;
    const login =
      this.#logins.get(key) ?? this.#fetch(preferredMember, connection).finally(() => this.#logins.delete(key));
    this.#logins.set(key, login);
    return login;
  }

  /** Like `refresh`, but also resolves as soon as a concurrent `login` call succeeds at another member. */
  login(preferredMember: string | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.add(resolve);
      void this.refresh(preferredMember)
        .then(() => this.#waiters.forEach((wake) => wake()), reject)
        .finally(() => this.#waiters.delete(resolve));
    });
  }

  /** False if `user` or `password` is missing at run time, for example because of an unset environment variable. */
  get #isComplete(): boolean {
    const { user, password }: Partial<Credentials> = this.#credentials;
    return typeof user === 'string' && typeof password === 'string';
  }

  /** Logs in at `preferredMember`, and at other members if it cannot issue a token, for example without a leader. */
  async #fetch(preferredMember: string | undefined, connection: Connection | undefined): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      const isPreferred = attempt === 1 && preferredMember !== undefined;
      const member = isPreferred ? preferredMember : this.#rotation.current;
      // The preferred member may belong to another cluster, as the `endpoint` of an admin call.
      const unguarded = isPreferred ? (connection ?? this.#connectionTo(member).pooled) : undefined;
      const result = await this.#authenticate(unguarded ?? this.#connectionTo(member));
      if (typeof result === 'string') {
        this.#metadata = { token: result };
        return;
      }
      // The caller needs the token for a call to `preferredMember`, so fail at once if that member is unreachable.
      if (isPreferred && result.code === 'UNAVAILABLE')
        throw new QuorateError(result.code, { outcome: 'notApplied', detail: result.detail, member });
      if (isPreferred && result.shouldFailOver) continue;
      if (result.shouldFailOver) this.#rotation.failed(member, result.detail);
      // Authentication is disabled, so no token is needed.
      if (result.code === 'AUTH_NOT_ENABLED') return;
      if (!result.shouldFailOver && !this.#isComplete) {
        // The member reports missing credentials as a wrong password. Report the real cause instead.
        throw new QuorateError('INVALID_ARGUMENT', { detail: 'auth.user and auth.password must be strings', member });
      }
      if (!result.retryable || attempt >= ATTEMPTS_MAX) {
        const detail = result.shouldFailOver ? this.#rotation.failureSummary : result.detail;
        throw new QuorateError(result.code, { outcome: 'notApplied', detail, member });
      }
    }
  }

  #authenticate(connection: Connection, login: Login = this.#credentials): Promise<string | Fault> {
    const { fallback } = login;
    return new Promise((resolve) => {
      const body = encodeLogin(login);
      connection.unary(AUTHENTICATE, body, { timeoutMs: ATTEMPT_MS }, (status, response) => {
        if (status.name === 'OK' && response !== undefined) return resolve(tokenIn(response));
        const fault = classifyStatus(status);
        const isRejected = fault.code === 'AUTHENTICATION_FAILED' || fault.code === 'NO_PASSWORD_USER';
        resolve(isRejected && fallback !== undefined ? this.#authenticate(connection, fallback) : fault);
      });
    });
  }
}

function tokenIn(response: Uint8Array): string | Fault {
  try {
    return decodeToken(response);
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error;
    return { code: 'UNRECOGNIZED', detail: error.message, end: 'refused', retryable: true, shouldFailOver: true };
  }
}
