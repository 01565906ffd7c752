/** Converts user and role changes to and from their protobuf form in the log. */
import type * as wire from '../../../proto/gen/quorate/internal/command.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { NewerReleaseError } from '../../lib/newer-release-error.ts';
import type { AuthChange } from '../../state/model/command.ts';
import { permissionFromWire, permissionToWire } from '../../storage/codec/auth-codec.ts';

type WireChange = NonNullable<wire.ChangeAuthCommand['change']>;

export function authChangeToWire(change: AuthChange): WireChange {
  switch (change.kind) {
    case 'enable':
      return { $case: 'enable', value: { tokenKey: bytesFrom(change.tokenKey) } };
    case 'disable':
      return { $case: 'disable', value: {} };
    case 'addUser':
    case 'setPassword': {
      const { kind, name, password } = change;
      return { $case: kind, value: { name, password } };
    }
    case 'deleteUser':
    case 'addRole':
    case 'deleteRole':
      return { $case: change.kind, value: { name: change.name } };
    case 'grantRole':
    case 'revokeRole': {
      const { kind, user, role } = change;
      return { $case: kind, value: { user, role } };
    }
    case 'grantPermission':
    case 'revokePermission': {
      const { kind, role, permission } = change;
      return { $case: kind, value: { role, permission: permissionToWire(permission) } };
    }
  }
}

/** Throws NewerReleaseError for an unknown change: skipping it would make this member's auth data diverge. */
export function authChangeFromWire(change: wire.ChangeAuthCommand['change']): AuthChange {
  switch (change?.$case) {
    case undefined:
      throw new NewerReleaseError('an unknown change of users and roles');
    case 'enable':
      return { kind: 'enable', tokenKey: byteStringFrom(change.value.tokenKey) };
    case 'disable':
      return { kind: 'disable' };
    case 'addUser':
    case 'setPassword':
    case 'deleteUser':
    case 'addRole':
    case 'deleteRole':
    case 'grantRole':
    case 'revokeRole':
      return { kind: change.$case, ...change.value } as AuthChange;
    case 'grantPermission':
    case 'revokePermission': {
      const { role, permission } = change.value;
      if (permission === undefined) throw new RangeError('a permission is missing');
      return { kind: change.$case, role, permission: permissionFromWire(permission) };
    }
  }
}
