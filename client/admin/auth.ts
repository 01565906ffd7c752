import { AuthDefinition } from '../../proto/gen/etcd/auth.ts';
import { checkRange } from '../api/requests.ts';
import { invalid } from '../core/numbers.ts';
import { invalidArgument, QuorateError } from '../core/quorate-error.ts';
import { boundsOf, isSingleKey, type KeyRange } from '../wire/key-range.ts';
import type { AdminCallOptions, AdminRpc } from './rpc.ts';
import { bufferFrom } from '../wire/bytes.ts';

/** The access levels of a permission, indexed by etcd's `Permission.Type` enum. */
const ACCESS: readonly Access[] = ['read', 'write', 'readwrite'];

export type Access = 'read' | 'write' | 'readwrite';

/** A role's access to the keys from `key` up to, but excluding, `rangeEnd`. */
export interface Permission {
  readonly access: Access;
  readonly key: Uint8Array;
  /** Empty for a single key. One zero byte means no upper bound. */
  readonly rangeEnd: Uint8Array;
}

/** Turns authentication on and off. */
export class Auth {
  readonly #rpc: AdminRpc;

  /** @internal Use `admin.auth`. */
  constructor(rpc: AdminRpc) {
    this.#rpc = rpc;
  }

  /** Returns whether authentication is enabled, and a revision that rises with each change of users or roles. */
  async status(options?: AdminCallOptions): Promise<{ readonly enabled: boolean; readonly revision: number }> {
    const { response } = await this.#rpc.read(AuthDefinition, 'authStatus', {}, options);
    return { enabled: response.enabled, revision: Number(response.authRevision) };
  }

  /** Enables authentication. Throws ROOT_USER_NOT_FOUND or ROOT_ROLE_NOT_GRANTED unless user `root` has role `root`. */
  async enable(options?: AdminCallOptions): Promise<void> {
    await this.#rpc.write(AuthDefinition, 'authEnable', {}, options);
  }

  /** Disables authentication. Users and roles are kept. */
  async disable(options?: AdminCallOptions): Promise<void> {
    await this.#rpc.write(AuthDefinition, 'authDisable', {}, options);
  }
}

/** Manages users. A call for an unknown user throws USER_NOT_FOUND. */
export class Users {
  readonly #rpc: AdminRpc;

  /** @internal Use `admin.users`. */
  constructor(rpc: AdminRpc) {
    this.#rpc = rpc;
  }

  /** Returns the names of all users. */
  async list(options?: AdminCallOptions): Promise<readonly string[]> {
    return (await this.#rpc.read(AuthDefinition, 'userList', {}, options)).response.users;
  }

  /** Returns the names of a user's roles. */
  async roles(name: string, options?: AdminCallOptions): Promise<readonly string[]> {
    return (await this.#rpc.read(AuthDefinition, 'userGet', strings({ name }), options)).response.roles;
  }

  /** Adds a user. With a `password` of null, the user can log in only by client certificate. Throws USER_EXISTS. */
  async add(name: string, password: string | null, options?: AdminCallOptions): Promise<void> {
    const noPassword = password === null;
    const request = { ...strings({ name, password: noPassword ? '' : password }), options: { noPassword } };
    await this.#rpc.write(AuthDefinition, 'userAdd', request, options);
  }

  /** Deletes a user. `root` cannot be deleted while authentication is enabled (INVALID_AUTH_MANAGEMENT). */
  async delete(name: string, options?: AdminCallOptions): Promise<void> {
    await this.#rpc.write(AuthDefinition, 'userDelete', strings({ name }), options);
  }

  /**
   * Sets a new password. Running clients can log in again only if their `auth.passwordFile` has the new password.
   * Throws INVALID_ARGUMENT for a user who was added without a password.
   */
  async changePassword(name: string, password: string, options?: AdminCallOptions): Promise<void> {
    const { response } = await this.#rpc.write(
      AuthDefinition,
      'userChangePassword',
      strings({ name, password }),
      options,
    );
    if (response.noPassword === true)
      throw invalidArgument(
        `the user ${JSON.stringify(name)} was added without a password, and still has none: delete the user, and add it with a password`,
      );
  }

  /** Grants a role to a user. Throws ROLE_NOT_FOUND. */
  async grantRole(user: string, role: string, options?: AdminCallOptions): Promise<void> {
    await this.#rpc.write(AuthDefinition, 'userGrantRole', strings({ user, role }), options);
  }

  /** Revokes a role from a user. Throws ROLE_NOT_GRANTED. */
  async revokeRole(name: string, role: string, options?: AdminCallOptions): Promise<void> {
    await this.#rpc.write(AuthDefinition, 'userRevokeRole', strings({ name, role }), options);
  }
}

/** Manages roles. Keys are full keys, without regard to the client's `namespace`. Unknown roles throw ROLE_NOT_FOUND. */
export class Roles {
  readonly #rpc: AdminRpc;

  /** @internal Use `admin.roles`. */
  constructor(rpc: AdminRpc) {
    this.#rpc = rpc;
  }

  /** Returns the names of all roles. */
  async list(options?: AdminCallOptions): Promise<readonly string[]> {
    return (await this.#rpc.read(AuthDefinition, 'roleList', {}, options)).response.roles;
  }

  /** Returns the permissions of a role. */
  async permissions(role: string, options?: AdminCallOptions): Promise<readonly Permission[]> {
    const { response } = await this.#rpc.read(AuthDefinition, 'roleGet', strings({ role }), options);
    return response.perm.map(({ permType, key, rangeEnd }) => {
      const access = ACCESS[permType as number];
      if (access !== undefined) return { access, key: new Uint8Array(key), rangeEnd: new Uint8Array(rangeEnd) };
      throw new QuorateError('UNRECOGNIZED', { detail: `unknown permission type ${permType}`, outcome: 'notApplied' });
    });
  }

  /** Adds a role without permissions. Throws ROLE_EXISTS. */
  async add(name: string, options?: AdminCallOptions): Promise<void> {
    await this.#rpc.write(AuthDefinition, 'roleAdd', strings({ name }), options);
  }

  /** Deletes a role and revokes it from all users. */
  async delete(role: string, options?: AdminCallOptions): Promise<void> {
    await this.#rpc.write(AuthDefinition, 'roleDelete', strings({ role }), options);
  }

  /**
   * Gives a role access to a key or range. Replaces an earlier permission for exactly the same range.
   *
   * @example
   * await admin.roles.grantPermission('billing', 'readwrite', { prefix: 'invoices/' });
   */
  async grantPermission(name: string, access: Access, range: KeyRange, options?: AdminCallOptions): Promise<void> {
    const permType = ACCESS.indexOf(access) as -1 | 0 | 1 | 2;
    if (permType === -1) throw invalid("access must be 'read', 'write' or 'readwrite'", access);
    const request = { ...strings({ name }), perm: { permType, ...checkedBounds(range) } };
    await this.#rpc.write(AuthDefinition, 'roleGrantPermission', request, options);
  }

  /** Revokes the permission that was granted for exactly this key or range. Throws PERMISSION_NOT_GRANTED. */
  async revokePermission(role: string, range: KeyRange, options?: AdminCallOptions): Promise<void> {
    const request = { ...strings({ role }), ...checkedBounds(range) };
    await this.#rpc.write(AuthDefinition, 'roleRevokePermission', request, options);
  }
}

/** Checks that every field is a string. The error omits the value, which may be a password. */
function strings<Fields extends Record<string, string>>(fields: Fields): Fields {
  for (const [name, value] of Object.entries(fields)) {
    if (typeof value === 'string') continue;
    throw invalidArgument(`${name} must be a string, not of type ${typeof value}`);
  }
  return fields;
}

function checkedBounds(range: KeyRange): { key: Buffer; rangeEnd: Buffer } {
  // An empty key is left to the member, which reports it as etcd does.
  if (!isSingleKey(range)) checkRange(range);
  const { key, rangeEnd } = boundsOf(undefined, range);
  return { key: bufferFrom(key), rangeEnd: bufferFrom(rangeEnd) };
}
