/** Encodes and decodes the payloads of auth settings, users and roles. Log entries use the same permission message. */
import type * as log from '../../../proto/gen/quorate/internal/command.ts';
import * as wire from '../../../proto/gen/quorate/internal/storage.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { safeInteger } from '../../lib/integers.ts';
import type { AuthSettings, Permission, Right, RoleRecord, UserRecord } from '../../state/model/auth-records.ts';
import { enumValueAt } from './query-codec.ts';

export function encodeAuthSettings({ isEnabled, revision, lastId, tokenKey }: AuthSettings): Uint8Array {
  const numbers = { revision: BigInt(revision), lastId: BigInt(lastId) };
  return wire.StoredAuth.encode({ ...numbers, enabled: isEnabled, tokenKey: bytesFrom(tokenKey) }).finish();
}

export function decodeAuthSettings(payload: Buffer): AuthSettings {
  const { enabled, revision, lastId, tokenKey } = wire.StoredAuth.decode(payload);
  return {
    isEnabled: enabled,
    revision: safeInteger(revision),
    lastId: safeInteger(lastId),
    tokenKey: byteStringFrom(tokenKey),
  };
}

export function encodeUser({ name, id, login, password, roles }: UserRecord): Uint8Array {
  const message = { name, id: BigInt(id), login: BigInt(login), password, roles: [...roles] };
  return wire.StoredUser.encode(message).finish();
}

export function decodeUser(payload: Buffer): UserRecord {
  const { name, id, login, password, roles } = wire.StoredUser.decode(payload);
  return { name, id: safeInteger(id), login: safeInteger(login), password, roles };
}

export function encodeRole({ name, permissions }: RoleRecord): Uint8Array {
  return wire.StoredRole.encode({ name, permissions: permissions.map(permissionToWire) }).finish();
}

export function decodeRole(payload: Buffer): RoleRecord {
  const { name, permissions } = wire.StoredRole.decode(payload);
  return { name, permissions: permissions.map(permissionFromWire) };
}

/** The access types of a permission, indexed by protobuf enum number. */
const RIGHTS: readonly Right[] = ['read', 'write', 'readWrite'];

export function permissionToWire({ key, rangeEnd, right }: Permission): log.Permission {
  return { key: bytesFrom(key), rangeEnd: bytesFrom(rangeEnd), right: RIGHTS.indexOf(right) as log.Right };
}

export function permissionFromWire({ key, rangeEnd, right }: log.Permission): Permission {
  return { key: byteStringFrom(key), rangeEnd: byteStringFrom(rangeEnd), right: enumValueAt(RIGHTS, right) };
}
