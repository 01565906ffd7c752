/** What the doors may ask of a member about users and roles. The same promises as in member.ts. */
import type { Clock } from '../../lib/clock.js';
import type { Logger } from '../../lib/logger.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { RaftNode } from '../../node/raft-node.js';
import type { AuthChange } from '../../state/model/auth-change.js';
import type { RoleRecord, UserRecord } from '../../state/model/auth-records.js';
import type { AuthView } from '../../state/auth/auth-table.js';
import type { Action } from '../../state/auth/authorize.js';
import { type Caller, MEMBER, NOBODY } from '../../state/model/caller.js';
import { LINEARIZABLE } from '../consistency.js';
import { type Login, Logins } from './logins.js';
import type { Header, RequestOptions } from '../member.js';
import { errorOf, Requests } from '../requests.js';
import type { Secrets } from './secrets.js';
import type { TokenScheme } from './tokens.js';

/** What a call says of who makes it. */
export interface Credentials {
  readonly token: string | undefined;
  /** The common name of a certificate that was checked. */
  readonly certificateName: () => string | undefined;
  readonly address: () => string;
  /** As in W3C Trace Context, or whatever else the call says there. Undefined: it does not say. */
  readonly traceparent?: () => string | undefined;
}

export interface AuthStatus {
  readonly header: Header;
  readonly isEnabled: boolean;
  readonly revision: number;
}

export type PasswordChange = {
  readonly kind: 'addUser' | 'setPassword';
  readonly name: string;
  /** In plain text, or a hash to store as it is. Undefined: the user authenticates with a certificate. */
  readonly password: string | { readonly hash: string } | undefined;
};

export interface AuthMember {
  /** Who makes a call. While users do not count, everybody is NOBODY. Throws INVALID_AUTH_TOKEN or AUTH_OLD_REVISION. */
  callerOf(credentials: Credentials): Caller;
  /** For people. '': nobody knows. */
  nameOf(caller: Caller): string;
  /** Rejects with USER_EMPTY, INVALID_AUTH_TOKEN or PERMISSION_DENIED unless the caller may do that. */
  allow(action: Action, options: RequestOptions): Promise<void>;
  /** The same by what this member knows, where no leader confirms it soon. */
  allowLocally(action: Action, options: RequestOptions): Promise<void>;
  /** Calls `end`, once, as soon as a caller is known no more. Returns how to stop. */
  onCallerRevoked(caller: Caller, end: (error: QuorateError) => void): () => void;
  /** A token. AUTH_NOT_ENABLED, AUTHENTICATION_FAILED, NO_PASSWORD_USER, TOO_MANY_REQUESTS. */
  authenticate(login: Login, options?: RequestOptions): Promise<{ readonly header: Header; readonly token: string }>;
  enable(options?: RequestOptions): Promise<{ readonly header: Header }>;
  changePassword(change: PasswordChange, options?: RequestOptions): Promise<{ readonly header: Header }>;
  change(change: AuthChange, options?: RequestOptions): Promise<{ readonly header: Header }>;
  status(options?: RequestOptions): Promise<AuthStatus>;
  /** USER_NOT_FOUND. */
  user(name: string, options?: RequestOptions): Promise<{ readonly header: Header; readonly user: UserRecord }>;
  /** ROLE_NOT_FOUND. */
  role(name: string, options?: RequestOptions): Promise<{ readonly header: Header; readonly role: RoleRecord }>;
  /** Names, in order. */
  names(
    of: 'users' | 'roles',
    options?: RequestOptions,
  ): Promise<{ readonly header: Header; readonly names: readonly string[] }>;
}

export interface AuthMemberParts {
  readonly node: RaftNode;
  readonly clock: Clock;
  readonly clusterId: bigint;
  readonly secrets: Secrets;
  readonly tokens: TokenScheme;
  readonly logger: Logger;
}

/** How long a leader has to say that somebody may do what this member has not heard of. */
const SECOND_LOOK_MS = 500;
const LOOK = { kind: 'anyUser' } as const;
const ADMINISTER = { kind: 'administer' } as const;

export class NodeAuthMember implements AuthMember {
  readonly #node: RaftNode;
  readonly #clock: Clock;
  readonly #requests: Requests;
  readonly #secrets: Secrets;
  readonly #tokens: TokenScheme;
  readonly #logins: Logins;

  constructor({ node, clock, clusterId, secrets, tokens, logger }: AuthMemberParts) {
    this.#node = node;
    this.#clock = clock;
    this.#requests = new Requests(node, clock, clusterId);
    this.#secrets = secrets;
    this.#tokens = tokens;
    this.#logins = new Logins({ secrets, clock, logger });
  }

  callerOf(credentials: Credentials): Caller {
    const { auth, sessions } = this.#node.machine;
    if (!auth.isEnabled) return NOBODY;
    const { token } = credentials;
    if (token === undefined) return auth.user(credentials.certificateName() ?? '')?.login ?? NOBODY;
    const login = this.#tokens.loginOf(token, auth, sessions.timeMs);
    if (login === undefined || auth.userOf(login) === undefined) throw new QuorateError('INVALID_AUTH_TOKEN');
    return login;
  }

  nameOf(caller: Caller): string {
    return this.#node.machine.auth.userOf(caller)?.name ?? '';
  }

  allow(action: Action, options: RequestOptions): Promise<void> {
    return this.#requests.allow(action, options);
  }

  async allowLocally(action: Action, options: RequestOptions): Promise<void> {
    if (this.#node.leader !== 0n) {
      const deadline = this.#clock.now() + SECOND_LOOK_MS;
      // What it refuses, or does not confirm, is decided below.
      await this.#requests.allow(action, { ...options, deadline }).catch(() => undefined);
    }
    this.#requests.assertAllowed(action, options);
  }

  onCallerRevoked(caller: Caller, end: (error: QuorateError) => void): () => void {
    const stop = this.#node.stateListeners.onAuth(() => {
      const refusal = this.#node.machine.authorize(caller, LOOK);
      if (refusal === undefined) return;
      stop();
      end(errorOf(refusal));
    });
    return stop;
  }

  async authenticate(login: Login, options?: RequestOptions): Promise<{ header: Header; token: string }> {
    return (await this.#authenticateHere(login)) ?? this.#authenticate(login, options);
  }

  /**
   * Without a leader, whom this member knows: somebody wants to know why there is none. Who has another password by now gets a token
   * that no other member takes. Whom it does not let in waits for a leader, as everybody else does.
   */
  async #authenticateHere(login: Login): Promise<{ header: Header; token: string } | undefined> {
    const { auth } = this.#node.machine;
    const user = this.#node.leader === 0n && auth.isEnabled ? auth.user(login.name) : undefined;
    if (user === undefined) return undefined;
    const isRight = await this.#logins.check(login, user).then(
      () => true,
      () => false,
    );
    return isRight ? this.#loggedIn(user) : undefined;
  }

  async #authenticate(login: Login, options?: RequestOptions): Promise<{ header: Header; token: string }> {
    const user = await this.#read(LOOK, { ...options, caller: MEMBER }, (auth) => {
      if (!auth.isEnabled) throw new QuorateError('AUTH_NOT_ENABLED');
      return auth.user(login.name);
    });
    await this.#logins.check(login, user);
    return this.#loggedIn(user);
  }

  #loggedIn(user: UserRecord | undefined): { header: Header; token: string } {
    const { auth, sessions } = this.#node.machine;
    // It may have changed meanwhile.
    if (user === undefined || auth.userOf(user.login) === undefined) throw new QuorateError('AUTHENTICATION_FAILED');
    return { header: this.#header(), token: this.#tokens.issue(user, auth, sessions.timeMs) };
  }

  enable(options?: RequestOptions): Promise<{ header: Header }> {
    return this.change({ kind: 'enable', tokenKey: this.#secrets.newKey() }, options);
  }

  async changePassword({ password, ...change }: PasswordChange, options?: RequestOptions): Promise<{ header: Header }> {
    // First, because a hash is dear.
    await this.#requests.allow(ADMINISTER, options);
    const isPlain = typeof password === 'string';
    const hash = isPlain ? await this.#logins.run(() => this.#secrets.hash(password)) : (password?.hash ?? '');
    return this.change({ ...change, password: hash }, options);
  }

  change(change: AuthChange, options?: RequestOptions): Promise<{ header: Header }> {
    return this.#requests.propose({ kind: 'changeAuth', change }, options, ({ revision }) => ({
      header: this.#requests.header(revision),
    }));
  }

  status(options?: RequestOptions): Promise<AuthStatus> {
    return this.#read(LOOK, { ...options, caller: MEMBER }, ({ settings: { isEnabled, revision } }) => {
      return { header: this.#header(), isEnabled, revision };
    });
  }

  user(name: string, options?: RequestOptions): Promise<{ header: Header; user: UserRecord }> {
    return this.#read({ kind: 'readUser', name }, options, (auth) => {
      const user = auth.user(name);
      if (user === undefined) throw new QuorateError('USER_NOT_FOUND');
      return { header: this.#header(), user };
    });
  }

  role(name: string, options?: RequestOptions): Promise<{ header: Header; role: RoleRecord }> {
    return this.#read({ kind: 'readRole', name }, options, (auth) => {
      const role = auth.role(name);
      if (role === undefined) throw new QuorateError('ROLE_NOT_FOUND');
      return { header: this.#header(), role };
    });
  }

  names(of: 'users' | 'roles', options?: RequestOptions): Promise<{ header: Header; names: readonly string[] }> {
    return this.#read(ADMINISTER, options, (auth) => ({ header: this.#header(), names: auth[of]() }));
  }

  #read<T>(action: Action, options: RequestOptions | undefined, look: (auth: AuthView) => T): Promise<T> {
    return this.#requests.read(action, LINEARIZABLE, options, () => look(this.#node.machine.auth));
  }

  #header(): Header {
    return this.#requests.header(this.#node.machine.revision);
  }
}
