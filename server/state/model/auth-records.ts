/** Users, roles and permissions, as plain data. */
import type { ByteString } from '../../lib/bytes.ts';
import type { KeyRange } from './key-range.ts';
import type { Caller } from './caller.ts';

export type Right = 'read' | 'write' | 'readWrite';

export interface Permission extends KeyRange {
  readonly right: Right;
}

export interface RoleRecord {
  readonly name: string;
  /** Sorted by key and range end, with each range at most once. */
  readonly permissions: readonly Permission[];
}

export interface UserRecord {
  readonly name: string;
  /** Never reused, even for a new user of the same name. */
  readonly id: number;
  /** The number that identifies this user in tokens and log entries. A password change assigns a new one. */
  readonly login: Caller;
  /** The password hash, including its algorithm. '' for a user that authenticates by client certificate only. */
  readonly password: string;
  /** Role names, sorted and unique. */
  readonly roles: readonly string[];
}

export interface AuthSettings {
  /** While false, every client may perform every operation. */
  readonly isEnabled: boolean;
  /** Increases with every change to users, roles and permissions, as in etcd. */
  readonly revision: number;
  /** The last number assigned as a user's `id` or `login` (its identifier in tokens). Numbers are never reused. */
  readonly lastId: number;
  /** The key that signs auth tokens. It is '' until authentication is first enabled. */
  readonly tokenKey: ByteString;
}

/** A stored record of the auth table. */
export type AuthRecord =
  | { readonly kind: 'authSettings'; readonly settings: AuthSettings }
  | { readonly kind: 'putUser'; readonly user: UserRecord }
  | { readonly kind: 'putRole'; readonly role: RoleRecord };

export type AuthWrite =
  | AuthRecord
  | { readonly kind: 'deleteUser'; readonly name: string }
  | { readonly kind: 'deleteRole'; readonly name: string };

/** The name of the role that allows everything, and of the user that must have it before authentication is enabled. */
export const ROOT = 'root';
