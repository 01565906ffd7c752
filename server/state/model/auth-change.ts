/** A change of who may do what. */
import type { ByteString } from '../../lib/bytes.js';
import type { Permission } from './auth-records.js';

export type AuthChange =
  | { readonly kind: 'enable'; readonly tokenKey: ByteString }
  | { readonly kind: 'disable' }
  /** `password`: its hash, or '' for a user that proves itself by a certificate. */
  | { readonly kind: 'addUser' | 'setPassword'; readonly name: string; readonly password: string }
  | { readonly kind: 'deleteUser' | 'addRole' | 'deleteRole'; readonly name: string }
  | { readonly kind: 'grantRole' | 'revokeRole'; readonly user: string; readonly role: string }
  /** Of one that is revoked only the range counts. */
  | { readonly kind: 'grantPermission' | 'revokePermission'; readonly role: string; readonly permission: Permission };
