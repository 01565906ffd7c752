/**
 * Serves authentication, authorization and user and role management. As in member.ts, a failed request can have taken
 * effect only if its error is OUTCOME_UNKNOWN.
 */
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import type { AuthChange } from '../../state/model/command.ts';
import type { RoleRecord, UserRecord } from '../../state/model/auth-records.ts';
import type { AuthView } from '../../state/auth/auth-table.ts';
import type { Action } from '../../state/auth/authorize.ts';
import { type Caller, MEMBER, NOBODY } from '../../state/model/caller.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../../state/session/session-limits.ts';
import { type Login, Logins, type LoginsDeps } from './logins.ts';
import { type Header, LINEARIZABLE, type RequestOptions } from '../member.ts';
import { outcomeToError, type MemberDeps, Requests } from '../requests.ts';
import type { Secrets } from './secrets.ts';
import type { TokenScheme } from './tokens.ts';

/** The identifying data that arrives with a call. */
export interface Credentials {
  readonly token: string | undefined;
  /** Returns the common name of the client's verified certificate, if there is one. */
  readonly certificateName: () => string | undefined;
  readonly address: () => string;
  /** Returns the name that the client has sent for diagnostics, or an empty string. It proves nothing. */
  readonly clientName?: () => string;
  /** Returns the call's W3C `traceparent` header, unvalidated, if there is one. */
  readonly traceparent?: () => string | undefined;
  /** Whether the client has requested heartbeats on its stream. */
  readonly wantsHeartbeats?: boolean;
}

export interface AuthStatus {
  readonly header: Header;
  readonly isEnabled: boolean;
  readonly revision: number;
}

export type PasswordChange = {
  readonly kind: 'addUser' | 'setPassword';
  readonly name: string;
  /** A plaintext password, or a hash to store unchanged. Undefined for a certificate-only user. */
  readonly password: string | { readonly hash: string } | undefined;
};

export interface AuthMemberDeps extends MemberDeps, Pick<LoginsDeps, 'onLoginWait'> {
  readonly secrets: Secrets;
  readonly tokens: TokenScheme;
  readonly logger: Logger;
}

/** How long `allowLocally` waits to catch up with the leader, in case a permission was only just granted. */
const CATCH_UP_TIMEOUT_MS = 500;
const ANY_USER = { kind: 'anyUser' } as const;
/** The heap of a user or role name in a list and in its response. */
const LISTED_NAME_BYTES = 16;
const ADMINISTER = { kind: 'administer' } as const;

/** The public members of NodeAuthMember, so that tests can substitute a fake. */
export type AuthMember = Pick<NodeAuthMember, keyof NodeAuthMember>;

export class NodeAuthMember {
  readonly #node: RaftNode;
  readonly #clock: Clock;
  readonly #requests: Requests;
  readonly #secrets: Secrets;
  readonly #tokens: TokenScheme;
  readonly #logins: Logins;

  constructor({ node, clock, clusterId, secrets, tokens, logger, onLoginWait }: AuthMemberDeps) {
    this.#node = node;
    this.#clock = clock;
    this.#requests = new Requests({ node, clock, clusterId });
    this.#secrets = secrets;
    this.#tokens = tokens;
    this.#logins = new Logins({ secrets, clock, logger, onLoginWait });
  }

  /** Identifies the caller: NOBODY while authentication is disabled. Throws INVALID_AUTH_TOKEN or AUTH_OLD_REVISION. */
  callerOf(credentials: Credentials): Caller {
    const { auth, sessions } = this.#node.machine;
    if (!auth.isEnabled) return NOBODY;
    const { token } = credentials;
    if (token === undefined) return auth.user(credentials.certificateName() ?? '')?.login ?? NOBODY;
    const login = this.#tokens.loginOf(token, auth, sessions.timeMs, this.#isCurrent);
    if (login === undefined || auth.userOf(login) === undefined) throw new QuorateError('INVALID_AUTH_TOKEN');
    return login;
  }

  /** Returns whether this member's cluster time is up to date. A slow member does not serve, but completes reads. */
  readonly #isCurrent = (): boolean => {
    const { health, freshness } = this.#node;
    return health.serving.state === 'serving' || this.#clock.now() - freshness.freshAt < CLUSTER_TIME_PERIOD_MS;
  };

  /** Returns the caller's user name for display, or '' if it is unknown. */
  nameOf(caller: Caller): string {
    return this.#node.machine.auth.userOf(caller)?.name ?? '';
  }

  /** Rejects with USER_EMPTY, INVALID_AUTH_TOKEN or PERMISSION_DENIED unless the caller may perform `action`. */
  allow(action: Action, options: RequestOptions): Promise<void> {
    return this.#requests.allow(action, options);
  }

  /** Authorizes `action` like `allow`, but decides from local state if no leader responds quickly. */
  async allowLocally(action: Action, options: RequestOptions): Promise<void> {
    if (this.#node.leader !== 0n) {
      const deadline = this.#clock.now() + CATCH_UP_TIMEOUT_MS;
      // This call only brings the local auth data up to date. Its errors are ignored, because `assertAllowed` decides.
      await this.#requests.allow(action, { ...options, deadline }).catch(() => undefined);
    }
    this.#requests.assertAllowed(action, options);
  }

  /** Calls `end` once if the caller's login becomes invalid, or at the logout of `token`. Returns a function that unsubscribes. */
  onCallerRevoked(caller: Caller, end: (error: QuorateError) => void, token = ''): () => void {
    const stop = (): void => {
      stopAuth();
      stopLogout?.();
    };
    const stopAuth = this.#node.stateListeners.onAuth(() => {
      const refusal = this.#node.machine.authorize(caller, ANY_USER);
      if (refusal === undefined) return;
      stop();
      end(outcomeToError(refusal));
    });
    const stopLogout = this.#tokens.onLogout?.(token, this.#node.machine.auth, () => {
      stop();
      end(new QuorateError('INVALID_AUTH_TOKEN'));
    });
    return stop;
  }

  /** Issues a token. Rejects with AUTH_NOT_ENABLED, AUTHENTICATION_FAILED, NO_PASSWORD_USER or TOO_MANY_REQUESTS. */
  async authenticate(login: Login, options?: RequestOptions): Promise<{ header: Header; token: string }> {
    return (await this.#authenticateLocally(login)) ?? this.#authenticate(login, options);
  }

  /**
   * Authenticates against local state while there is no leader, so that operators can diagnose the outage. If the
   * password has changed meanwhile, up-to-date members reject the token. Returns undefined if there is a leader or the
   * login fails locally; the normal linearizable path then decides.
   */
  async #authenticateLocally(login: Login): Promise<{ header: Header; token: string } | undefined> {
    const { auth } = this.#node.machine;
    const user = this.#node.leader === 0n && auth.isEnabled ? auth.user(login.name) : undefined;
    if (user === undefined) return undefined;
    const isValid = await this.#logins.check(login, user).then(
      () => true,
      () => false,
    );
    return isValid ? this.#loggedIn(user) : undefined;
  }

  async #authenticate(login: Login, options?: RequestOptions): Promise<{ header: Header; token: string }> {
    const user = await this.#read(ANY_USER, { ...options, caller: MEMBER }, (auth) => {
      if (!auth.isEnabled) throw new QuorateError('AUTH_NOT_ENABLED');
      return auth.user(login.name);
    });
    await this.#logins.check(login, user);
    return this.#loggedIn(user);
  }

  #loggedIn(user: UserRecord | undefined): { header: Header; token: string } {
    const { auth, sessions } = this.#node.machine;
    // The user may have been deleted or given a new password while the password was being verified.
    if (user === undefined || auth.userOf(user.login) === undefined) throw new QuorateError('AUTHENTICATION_FAILED');
    return { header: this.#requests.header(), token: this.#tokens.issue(user, auth, sessions.timeMs) };
  }

  enable(options?: RequestOptions): Promise<{ header: Header }> {
    return this.change({ kind: 'enable', tokenKey: this.#secrets.newKey() }, options);
  }

  /** `noPassword` is true for a certificate-only user, which a password change leaves without a password. */
  async changePassword(
    { password, ...change }: PasswordChange,
    options?: RequestOptions,
  ): Promise<{ header: Header; noPassword?: boolean }> {
    // Authorize before hashing the password, because hashing is expensive.
    await this.#requests.allow(ADMINISTER, options);
    const isPlain = typeof password === 'string';
    const hash = isPlain ? await this.#logins.run(() => this.#secrets.hash(password)) : (password?.hash ?? '');
    const command = { kind: 'changeAuth', change: { ...change, password: hash } } as const;
    return this.#requests.propose(command, options, ({ revision }) => ({
      header: this.#requests.header(revision),
      noPassword: this.#node.machine.auth.user(change.name)?.password === '',
    }));
  }

  change(change: AuthChange, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#requests.proposeForHeader({ kind: 'changeAuth', change }, options);
  }

  status(options?: RequestOptions): Promise<AuthStatus> {
    return this.#read(ANY_USER, { ...options, caller: MEMBER }, ({ settings: { isEnabled, revision } }) => {
      return { header: this.#requests.header(), isEnabled, revision };
    });
  }

  /** Rejects with USER_NOT_FOUND if the user does not exist. */
  user(name: string, options?: RequestOptions): Promise<{ header: Header; user: UserRecord }> {
    return this.#read({ kind: 'readUser', name }, options, (auth) => {
      const user = auth.user(name);
      if (user === undefined) throw new QuorateError('USER_NOT_FOUND');
      return { header: this.#requests.header(), user };
    });
  }

  /** Rejects with ROLE_NOT_FOUND if the role does not exist. */
  role(name: string, options?: RequestOptions): Promise<{ header: Header; role: RoleRecord }> {
    return this.#read({ kind: 'readRole', name }, options, (auth) => {
      const role = auth.role(name);
      if (role === undefined) throw new QuorateError('ROLE_NOT_FOUND');
      return { header: this.#requests.header(), role };
    });
  }

  /** Lists the names of all users or roles, sorted. */
  names(of: 'users' | 'roles', options?: RequestOptions): Promise<{ header: Header; names: readonly string[] }> {
    return this.#read(ADMINISTER, options, (auth) => {
      const names = auth[of]();
      options?.memory?.reserve(names.length * LISTED_NAME_BYTES);
      return { header: this.#requests.header(), names };
    });
  }

  #read<T>(action: Action, options: RequestOptions | undefined, query: (auth: AuthView) => T): Promise<T> {
    return this.#requests.read(action, LINEARIZABLE, options, () => query(this.#node.machine.auth));
  }
}
