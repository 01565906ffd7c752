/** Users, roles and permissions, as plain data. */
import type { ByteString } from '../../lib/bytes.js';
import type { KeyRange } from './key-range.js';
import type { Caller } from './caller.js';

export type Right = 'read' | 'write' | 'readWrite';

export interface Permission extends KeyRange {
  readonly right: Right;
}

export interface RoleRecord {
  readonly name: string;
  /** Ascending by key and end, each pair once. */
  readonly permissions: readonly Permission[];
}

export interface UserRecord {
  readonly name: string;
  /** Never given to another user, also not to one of the same name. */
  readonly id: number;
  /** Changes with the password. */
  readonly login: Caller;
  /** Its hash, which says how it was made. '': the user has none, and proves itself by a certificate. */
  readonly password: string;
  /** Ascending, each once. */
  readonly roles: readonly string[];
}

export interface AuthSettings {
  /** Else everybody may do everything. */
  readonly isEnabled: boolean;
  /** Rises with every change of users, roles and permissions, as in etcd. */
  readonly revision: number;
  /** Of users and logins. Never used again. */
  readonly lastId: number;
  /** Signs tokens; '' until users count for the first time. */
  readonly tokenKey: ByteString;
}

/** What the disk holds of it. */
export type AuthRecord =
  | { readonly kind: 'authSettings'; readonly settings: AuthSettings }
  | { readonly kind: 'putUser'; readonly user: UserRecord }
  | { readonly kind: 'putRole'; readonly role: RoleRecord };

export type AuthWrite =
  | AuthRecord
  | { readonly kind: 'deleteUser'; readonly name: string }
  | { readonly kind: 'deleteRole'; readonly name: string };

/** The role that may do everything, and the user that must have it before users count. */
export const ROOT = 'root';
