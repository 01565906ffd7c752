/** A change to users, roles, permissions or the authentication switch. */
import type { ByteString } from '../../lib/bytes.js';
import type { Permission } from './auth-records.js';

export type AuthChange =
  | { readonly kind: 'enable'; readonly tokenKey: ByteString }
  | { readonly kind: 'disable' }
  /** `password` is the password hash, or '' for a user that authenticates by client certificate only. */
  | { readonly kind: 'addUser' | 'setPassword'; readonly name: string; readonly password: string }
  | { readonly kind: 'deleteUser' | 'addRole' | 'deleteRole'; readonly name: string }
  | { readonly kind: 'grantRole' | 'revokeRole'; readonly user: string; readonly role: string }
  /** A revocation matches the permission by its key range and ignores `right`. */
  | { readonly kind: 'grantPermission' | 'revokePermission'; readonly role: string; readonly permission: Permission };
