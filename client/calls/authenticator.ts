/** Obtains an auth token with a user name and password, and replaces the token when a member rejects it. */
import { HEARTBEAT_MS } from '../../common/heartbeats.ts';
import { PATIENCE_MS } from '../core/connection-policy.ts';
import { QuorateError } from '../core/quorate-error.ts';
import type { Clock } from '../lib/clock.ts';
import { AUTHENTICATE, decodeToken, encodeLogin } from '../wire/auth-wire.ts';
import { MalformedMessage } from '../wire/byte-reader.ts';
import type { Connection, Metadata } from '../transport/transport.ts';
import { classifyStatus, type Fault } from './call-faults.ts';
import type { Candidates, CredentialSource, Credentials } from './credentials.ts';
import type { ConnectionManager } from './failover/connection-manager.ts';
import type { ManagedConnection } from './failover/managed-connection.ts';
import { PatientTimer } from './failover/patient-timer.ts';

const ATTEMPT_MS = 3_000;
const ATTEMPTS_MAX = 6;
/** The minimum time between logins with a password file whose content the cluster keeps rejecting. */
const REJECTED_PAUSE_MS = 2_000;
/** After this long, a rejection is no rotation in progress, and fails the waiting work. */
const REJECTED_MS_MAX = 5 * 60_000;

/** The last login, if the cluster has rejected the password file. */
interface Rejection {
  /** The rejected candidates, as JSON. */
  readonly tried: string;
  /** When the cluster first rejected these candidates. */
  readonly since: number;
  readonly retryAt: number;
  readonly error: QuorateError;
}

/** The result of a client's last login. */
export interface LastLogin {
  readonly metadata: Metadata;
  readonly accepted: Credentials | undefined;
}

/** Supplies the auth token as gRPC metadata. */
export interface Tokens {
  metadata(): Metadata;
  /** Fetches a new token after a member rejected the current one, first on `connection` if given. Rejects with QuorateError. */
  refresh(connection?: ManagedConnection): Promise<void>;
}

/** The token source of a client without credentials. */
export const noTokens = withoutLogin('the client has no credentials');

/** The token source of a client whose only credential is its certificate. */
export const certificateOnly = withoutLogin(
  'the client certificate identifies no user: add a user with its common name, and check that the member has --trusted-ca-file',
);

function withoutLogin(detail: string): Tokens {
  return { metadata: () => ({}), refresh: () => Promise.reject(new QuorateError('AUTHENTICATION_FAILED', { detail })) };
}

export class Authenticator implements Tokens {
  readonly #credentials: CredentialSource;
  readonly #connections: ConnectionManager;
  readonly #clock: Clock;
  #metadata: Metadata = {};
  /** True once a login has succeeded or has shown that authentication is disabled. */
  #hasStarted = false;
  #adopted: Credentials | undefined;
  #rejection: Rejection | undefined;
  /** The client's login in progress, and those of admin calls that name an endpoint. */
  readonly #logins = new Map<string | undefined, Promise<void>>();
  /** The requests in flight. Another one on the same connection would only add a password check. */
  readonly #requests = new Map<ManagedConnection, Promise<string | Fault>>();
  readonly #cancels = new Set<() => void>();
  /** The `resolve` functions of the pending `login` calls. */
  readonly #waiters = new Set<() => void>();

  constructor(credentials: CredentialSource, connections: ConnectionManager, clock: Clock) {
    this.#credentials = credentials;
    this.#connections = connections;
    this.#clock = clock;
  }

  metadata(): Metadata {
    return this.#metadata;
  }

  get lastLogin(): LastLogin {
    return { metadata: this.#metadata, accepted: this.#credentials.accepted };
  }

  /**
   * Continues the main thread's login in the renewer thread. The password file may have changed since that login, and a
   * stream without a token would act as the user of the client certificate.
   */
  adopt({ metadata, accepted }: LastLogin): void {
    if (!('token' in this.#metadata)) this.#metadata = metadata;
    if (accepted?.password !== this.#adopted?.password) this.#credentials.accepted = this.#adopted = accepted;
    this.#hasStarted = true;
  }

  /** Concurrent calls share a request. */
  refresh(connection?: ManagedConnection, endpoint?: string): Promise<void> {
    return this.#logins.getOrInsertComputed(endpoint, () =>
      this.#obtain(connection, endpoint).finally(() => this.#logins.delete(endpoint)),
    );
  }

  /** Like `refresh`, but also resolves as soon as a concurrent `login` call succeeds at another member. */
  login(endpoint: string | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.add(resolve);
      void this.refresh(undefined, endpoint)
        .then(() => this.#waiters.forEach((wake) => wake()), reject)
        .finally(() => this.#waiters.delete(resolve));
    });
  }

  /**
   * Logs in, and also on further connections while no request is known to have reached a live member. A live member may
   * only be busy with password checks, and further logins would add to them.
   */
  async #obtain(preferred: ManagedConnection | undefined, endpoint: string | undefined): Promise<void> {
    const candidates = this.#credentials.read();
    const last = endpoint === undefined ? this.#rejection : undefined;
    if (last?.tried === JSON.stringify(candidates) && this.#clock.now() < last.retryAt) throw last.error;
    const connections = this.#connections;
    const done = Promise.withResolvers<string | undefined>();
    const startedAt = this.#clock.now();
    const tried = new Set<ManagedConnection>();
    const timer = new PatientTimer(this.#clock, () => {
      for (const connection of this.#requests.keys()) tried.add(connection);
      const attempts = [...tried].map((connection) => ({ connection, state: 'opening' as const }));
      const isLive = [...this.#requests.keys()].some((connection) => connections.isLive(connection));
      const next = isLive
        ? undefined
        : connections.take({ attempts, startedAt, waitingSince: startedAt, blocksCalls: true });
      timer.set(this.#clock.now() + (next === undefined ? HEARTBEAT_MS : PATIENCE_MS));
      // Only `#fetch` reports errors.
      if (next !== undefined)
        void this.#request(next, true, candidates).then((result) => {
          if (typeof result === 'string') done.resolve(result);
          else if (result.code === 'AUTH_NOT_ENABLED') done.resolve(undefined);
        });
    });
    const firstCheckAt = Math.min(startedAt + PATIENCE_MS, connections.policy.calls.dueAt(startedAt, startedAt));
    if (endpoint === undefined) timer.set(firstCheckAt);
    this.#fetch(preferred, endpoint, candidates).then(done.resolve, done.reject);
    const token = await done.promise.finally(() => timer.stop());
    if (token !== undefined) this.#metadata = { token };
    this.#hasStarted = true;
    this.#rejection = undefined;
    if (this.#logins.size === 1) for (const cancel of this.#cancels) cancel();
  }

  /** Logs in on `given` or at `endpoint`, and at other members if that cannot issue a token, as without a leader. */
  async #fetch(
    given: ManagedConnection | undefined,
    endpoint: string | undefined,
    candidates: Candidates,
  ): Promise<string | undefined> {
    const preferred = endpoint === undefined ? given : this.#connections.to(endpoint);
    const before = this.#metadata;
    const { rotation } = this.#connections;
    for (let attempt = 1; ; attempt += 1) {
      const isPreferred = attempt === 1 && preferred !== undefined;
      const connection = isPreferred ? preferred : this.#connections.to(rotation.current);
      const member = connection.address;
      // The preferred member may belong to another cluster, as the `endpoint` of an admin call.
      const result = await this.#request(connection, !isPreferred, candidates);
      if (typeof result === 'string') return result;
      if (endpoint === undefined && this.#metadata !== before) return undefined;
      // The caller needs the token for a call to `endpoint`, so fail at once if that member is unreachable.
      if (isPreferred && endpoint !== undefined && result.code === 'UNAVAILABLE')
        throw new QuorateError(result.code, { outcome: 'notApplied', detail: result.detail, member });
      if (isPreferred && result.shouldFailOver) continue;
      if (result.shouldFailOver) rotation.failed(member, result.detail);
      // Authentication is disabled, so no token is needed.
      if (result.code === 'AUTH_NOT_ENABLED') return undefined;
      if (!result.shouldFailOver && !this.#credentials.isComplete) {
        // The member reports missing credentials as a wrong password. Report the real cause instead.
        throw new QuorateError('INVALID_ARGUMENT', { detail: 'auth.user and auth.password must be strings', member });
      }
      if (isRejected(result) && this.#hasStarted && this.#credentials.file !== undefined && endpoint === undefined)
        throw this.#recordRejection(result, member, candidates);
      if (!result.retryable || attempt >= ATTEMPTS_MAX) {
        const detail = result.shouldFailOver ? rotation.failureSummary : result.detail;
        throw new QuorateError(result.code, { outcome: 'notApplied', detail, member });
      }
    }
  }

  /** The error is retryable at first, so that background work waits until the password file and the cluster agree. */
  #recordRejection({ code }: Fault, member: string, candidates: Candidates): QuorateError {
    const detail = `the cluster rejects the password in ${this.#credentials.file}`;
    const now = this.#clock.now();
    const tried = JSON.stringify(candidates);
    const last = tried === this.#rejection?.tried ? this.#rejection : undefined;
    const since = last?.since ?? now;
    const error = new QuorateError(code, { detail, member, retryable: now - since < REJECTED_MS_MAX });
    if (last !== undefined) this.#credentials.warn('cannot log in, and keeps trying', detail);
    // The first retry has no pause, because the cluster's password may have changed between two candidates.
    this.#rejection = { tried, since, error, retryAt: now + (last === undefined ? 0 : REJECTED_PAUSE_MS) };
    return error;
  }

  #request(connection: ManagedConnection, isGuarded: boolean, candidates: Candidates): Promise<string | Fault> {
    return this.#requests.getOrInsertComputed(connection, () =>
      this.#authenticate(isGuarded ? this.#connections.guarded(connection) : connection, candidates).finally(() =>
        this.#requests.delete(connection),
      ),
    );
  }

  #authenticate(connection: Connection, [login, next, ...rest]: Candidates): Promise<string | Fault> {
    return new Promise((resolve) => {
      const body = encodeLogin(login);
      const cancel = connection.unary(AUTHENTICATE, body, { timeoutMs: ATTEMPT_MS }, (status, response) => {
        this.#cancels.delete(cancel);
        const result = status.name === 'OK' && response !== undefined ? tokenIn(response) : classifyStatus(status);
        if (typeof result === 'string') this.#credentials.accept(login);
        else if (isRejected(result) && next !== undefined)
          return resolve(this.#authenticate(connection, [next, ...rest]));
        resolve(result);
      });
      this.#cancels.add(cancel);
    });
  }
}

function isRejected({ code }: Fault): boolean {
  return code === 'AUTHENTICATION_FAILED' || code === 'NO_PASSWORD_USER';
}

function tokenIn(response: Uint8Array): string | Fault {
  try {
    return decodeToken(response);
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error;
    return { code: 'UNRECOGNIZED', detail: error.message, end: 'refused', retryable: true, shouldFailOver: true };
  }
}
