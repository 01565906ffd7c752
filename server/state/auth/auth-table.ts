/**
 * Users, roles and permissions, changed by etcd's rules. authorize.ts decides who may request a change. Only apply may
 * modify the table.
 */
import { compareByteStrings } from '../../lib/bytes.ts';
import { roleBytes, userBytes } from '../heap-bytes.ts';
import { type Refusal, refuse } from '../model/refusal.ts';
import { FROM_KEY_ON } from '../model/key-range.ts';
import type { AuthChange } from '../model/command.ts';
import { NAME_LENGTH_MAX, PERMISSION_KEY_BYTES_MAX, PERMISSIONS_PER_ROLE_MAX } from './auth-limits.ts';
import { ROLES_MAX, ROLES_PER_USER_MAX, USERS_MAX } from './auth-limits.ts';
import {
  type AuthSettings,
  type AuthWrite,
  type Permission,
  ROOT,
  type RoleRecord,
  type UserRecord,
} from '../model/auth-records.ts';
import { type Caller, LAST_RESERVED } from '../model/caller.ts';
import { KeyRights } from './key-rights.ts';

/** The read-only part of the table, for code outside apply. */
export type AuthView = Pick<
  AuthTable,
  'settings' | 'isEnabled' | 'version' | 'user' | 'role' | 'users' | 'roles' | 'userOf' | 'userWithId' | 'rightsOf'
>;

export class AuthTable {
  readonly #users = new Map<string, UserRecord>();
  readonly #roles = new Map<string, RoleRecord>();
  readonly #byLogin = new Map<Caller, UserRecord>();
  readonly #byId = new Map<number, UserRecord>();
  /** Cache of merged permissions, by user name. Every change to the table clears it. */
  readonly #rights = new Map<string, KeyRights>();
  #settings: AuthSettings = { isEnabled: false, revision: 1, lastId: LAST_RESERVED, tokenKey: '' };
  #version: object = {};
  #heapBytes = 0;

  get heapBytes(): number {
    return this.#heapBytes;
  }
  get settings(): AuthSettings {
    return this.#settings;
  }
  get isEnabled(): boolean {
    return this.#settings.isEnabled;
  }
  /** An opaque object that every change replaces. Compare it by identity to invalidate cached permission checks. */
  get version(): object {
    return this.#version;
  }

  user(name: string): UserRecord | undefined {
    return this.#users.get(name);
  }

  role(name: string): RoleRecord | undefined {
    return this.#roles.get(name);
  }

  /** Returns the user names, sorted. */
  users(): readonly string[] {
    return [...this.#users.keys()].sort();
  }

  roles(): readonly string[] {
    return [...this.#roles.keys()].sort();
  }

  /**
   * Returns the user that `login` (the caller number in tokens and log entries) identifies, or undefined if the user
   * was deleted or has changed its password since.
   */
  userOf(login: Caller): UserRecord | undefined {
    return this.#byLogin.get(login);
  }

  userWithId(id: number): UserRecord | undefined {
    return this.#byId.get(id);
  }

  rightsOf({ name, roles }: UserRecord): KeyRights {
    const known = this.#rights.get(name);
    if (known !== undefined) return known;
    const permissions = roles.flatMap((role) => this.#roles.get(role)?.permissions ?? []);
    const rights = new KeyRights(roles.includes(ROOT), permissions);
    this.#rights.set(name, rights);
    return rights;
  }

  /** Applies a change and returns the records to store. An empty list means that the change was already in effect. */
  apply(change: AuthChange): Refusal | readonly AuthWrite[] {
    const writes = this.#changed(change);
    if ('ok' in writes) return writes;
    for (const write of writes) this.restore(write);
    return writes;
  }

  #changed(change: AuthChange): Refusal | readonly AuthWrite[] {
    switch (change.kind) {
      case 'enable':
        return this.#enable(change.tokenKey);
      case 'disable':
        // Tokens need not be revoked: enabling authentication again sets a new signing key, which invalidates them.
        return this.isEnabled ? [this.#next({ isEnabled: false })] : [];
      case 'addUser':
        return this.#addUser(change.name, change.password);
      case 'deleteUser':
        if (this.isEnabled && change.name === ROOT) return rootRequired();
        return this.#withUser(change.name, ({ name }) => [{ kind: 'deleteUser', name }, this.#next()]);
      case 'setPassword':
        return this.#withUser(change.name, (user) => this.#setPassword(user, change.password));
      case 'grantRole':
        return this.#withUser(change.user, (user) => this.#grantRole(user, change.role));
      case 'revokeRole':
        if (this.isEnabled && change.user === ROOT && change.role === ROOT) return rootRequired();
        return this.#withUser(change.user, (user) => this.#revokeRole(user, change.role));
      case 'addRole':
        return this.#addRole(change.name);
      case 'deleteRole':
        if (this.isEnabled && change.name === ROOT) return rootRequired();
        return this.#withRole(change.name, ({ name }) => this.#deleteRole(name));
      case 'grantPermission':
        return this.#withRole(change.role, (role) => this.#grantPermission(role, change.permission));
      case 'revokePermission':
        return this.#withRole(change.role, (role) => this.#revokePermission(role, change.permission));
    }
  }

  #enable(tokenKey: string): Refusal | readonly AuthWrite[] {
    if (this.isEnabled) return [];
    const root = this.#users.get(ROOT);
    if (root === undefined) return refuse('ROOT_USER_NOT_FOUND', '');
    if (!root.roles.includes(ROOT)) return refuse('ROOT_ROLE_NOT_GRANTED', '');
    return [{ kind: 'authSettings', settings: { ...this.#settings, isEnabled: true, tokenKey } }];
  }

  #addUser(name: string, password: string): Refusal | readonly AuthWrite[] {
    if (name === '') return refuse('USER_EMPTY', '');
    if (this.#users.has(name)) return refuse('USER_EXISTS', '');
    const refusal = checkName(name) ?? checkCount(this.#users.size, USERS_MAX, 'users');
    if (refusal !== undefined) return refusal;
    const id = this.#settings.lastId + 1;
    return [
      { kind: 'putUser', user: { name, id, login: id + 1, password, roles: [] } },
      this.#next({ lastId: id + 1 }),
    ];
  }

  /** Changes a password. As in etcd, a user created without one (certificate login only) stays without one. */
  #setPassword(user: UserRecord, password: string): readonly AuthWrite[] {
    const login = this.#settings.lastId + 1;
    const changed = { ...user, login, password: user.password === '' ? '' : password };
    return [{ kind: 'putUser', user: changed }, this.#next({ lastId: login })];
  }

  #grantRole(user: UserRecord, role: string): Refusal | readonly AuthWrite[] {
    if (role !== ROOT && !this.#roles.has(role)) return refuse('ROLE_NOT_FOUND', '');
    if (user.roles.includes(role)) return [];
    const refusal = checkCount(user.roles.length, ROLES_PER_USER_MAX, 'roles of one user');
    if (refusal !== undefined) return refusal;
    return [{ kind: 'putUser', user: { ...user, roles: [...user.roles, role].sort() } }, this.#next()];
  }

  #revokeRole(user: UserRecord, role: string): Refusal | readonly AuthWrite[] {
    if (!user.roles.includes(role)) return refuse('ROLE_NOT_GRANTED', '');
    return [withoutRole(user, role), this.#next()];
  }

  #addRole(name: string): Refusal | readonly AuthWrite[] {
    if (name === '') return refuse('ROLE_EMPTY', '');
    if (this.#roles.has(name)) return refuse('ROLE_EXISTS', '');
    const refusal = checkName(name) ?? checkCount(this.#roles.size, ROLES_MAX, 'roles');
    return refusal ?? [{ kind: 'putRole', role: { name, permissions: [] } }, this.#next()];
  }

  #deleteRole(name: string): readonly AuthWrite[] {
    const users = [...this.#users.values()].filter(({ roles }) => roles.includes(name));
    return [{ kind: 'deleteRole', name }, ...users.map((user) => withoutRole(user, name)), this.#next()];
  }

  #grantPermission(role: RoleRecord, permission: Permission): Refusal | readonly AuthWrite[] {
    const others = role.permissions.filter((known) => !isSameRange(known, permission));
    const refusal =
      checkRange(permission) ?? checkCount(others.length, PERMISSIONS_PER_ROLE_MAX, 'permissions of one role');
    if (refusal !== undefined) return refusal;
    return [
      { kind: 'putRole', role: { ...role, permissions: [...others, permission].sort(compareRanges) } },
      this.#next(),
    ];
  }

  #revokePermission(role: RoleRecord, revoked: Permission): Refusal | readonly AuthWrite[] {
    const permissions = role.permissions.filter((known) => !isSameRange(known, revoked));
    if (permissions.length === role.permissions.length) return refuse('PERMISSION_NOT_GRANTED', '');
    return [{ kind: 'putRole', role: { ...role, permissions } }, this.#next()];
  }

  #withUser<T>(name: string, change: (user: UserRecord) => T): T | Refusal {
    const user = this.#users.get(name);
    return user === undefined ? refuse('USER_NOT_FOUND', '') : change(user);
  }

  #withRole<T>(name: string, change: (role: RoleRecord) => T): T | Refusal {
    const role = this.#roles.get(name);
    return role === undefined ? refuse('ROLE_NOT_FOUND', '') : change(role);
  }

  #next(changed: Partial<AuthSettings> = {}): AuthWrite {
    const { revision } = this.#settings;
    return { kind: 'authSettings', settings: { ...this.#settings, revision: revision + 1, ...changed } };
  }

  /** Applies one write without validating it: a record loaded from disk, or a write that `apply` has computed. */
  restore(write: AuthWrite): void {
    this.#version = {};
    this.#rights.clear();
    switch (write.kind) {
      case 'authSettings':
        this.#settings = write.settings;
        return;
      case 'putUser':
        this.#heapBytes += userBytes(write.user) - userBytes(this.#users.get(write.user.name));
        this.#forgetLogin(write.user.name);
        this.#users.set(write.user.name, write.user);
        this.#byLogin.set(write.user.login, write.user);
        this.#byId.set(write.user.id, write.user);
        return;
      case 'deleteUser':
        this.#heapBytes -= userBytes(this.#users.get(write.name));
        this.#forgetLogin(write.name);
        this.#byId.delete(this.#users.get(write.name)?.id ?? 0);
        this.#users.delete(write.name);
        return;
      case 'putRole':
        this.#heapBytes += roleBytes(write.role) - roleBytes(this.#roles.get(write.role.name));
        this.#roles.set(write.role.name, write.role);
        return;
      case 'deleteRole':
        this.#heapBytes -= roleBytes(this.#roles.get(write.name));
        this.#roles.delete(write.name);
        return;
    }
  }

  #forgetLogin(name: string): void {
    const user = this.#users.get(name);
    if (user !== undefined) this.#byLogin.delete(user.login);
  }
}

/** The error for removing the root user or role while authentication is enabled, which would leave no administrator. */
function rootRequired(): Refusal {
  return refuse('INVALID_AUTH_MANAGEMENT', 'while authentication is enabled, root keeps its user and its role');
}

function withoutRole(user: UserRecord, role: string): AuthWrite {
  return { kind: 'putUser', user: { ...user, roles: user.roles.filter((name) => name !== role) } };
}

function checkName(name: string): Refusal | undefined {
  if (name.length <= NAME_LENGTH_MAX) return undefined;
  return refuse('INVALID_AUTH_MANAGEMENT', `a name of ${name.length} characters, at most ${NAME_LENGTH_MAX}`);
}

function checkCount(count: number, max: number, what: string): Refusal | undefined {
  return count < max ? undefined : refuse('INVALID_AUTH_MANAGEMENT', `there are ${count} ${what}, at most ${max}`);
}

/** Rejects an oversized, empty or inverted range, which would not grant what the administrator intended. */
function checkRange({ key, rangeEnd }: Permission): Refusal | undefined {
  const bytes = Math.max(key.length, rangeEnd.length);
  if (bytes > PERMISSION_KEY_BYTES_MAX) {
    return refuse('INVALID_AUTH_MANAGEMENT', `a key of ${bytes} bytes, at most ${PERMISSION_KEY_BYTES_MAX}`);
  }
  const isRange = rangeEnd === '' || rangeEnd === FROM_KEY_ON || key < rangeEnd;
  if (key !== '' && isRange) return undefined;
  return refuse('INVALID_AUTH_MANAGEMENT', 'a permission needs a key, and an end after it');
}

function isSameRange(a: Permission, b: Permission): boolean {
  return a.key === b.key && a.rangeEnd === b.rangeEnd;
}

function compareRanges(a: Permission, b: Permission): number {
  return compareByteStrings(a.key, b.key) || compareByteStrings(a.rangeEnd, b.rangeEnd);
}
