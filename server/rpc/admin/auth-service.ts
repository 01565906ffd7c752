/** The gRPC service etcdserverpb.Auth: users, roles and permissions. */
import {
  AuthDefinition,
  type AuthUserAddRequest,
  type AuthRoleRevokePermissionRequest,
} from '../../../proto/gen/etcd/auth.ts';
import { Permission_Type, type Permission as WirePermission } from '../../../proto/gen/etcd/permission.ts';
import { BCRYPT_COST_MAX, BCRYPT_COST_MIN, isBcrypt } from '../../lib/bcrypt-hash.ts';
import { bytesFrom, byteStringFrom } from '../../lib/bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { AuthMember } from '../../member/auth/auth-member.ts';
import type { RequestOptions } from '../../member/member.ts';
import type { AuthChange } from '../../state/model/command.ts';
import type { Permission, Right } from '../../state/model/auth-records.ts';
import { headerOnly, headerToWire } from '../kv/kv-response.ts';
import type { CallContext, UnaryCalls } from '../call/unary-calls.ts';
import { FLAT } from '../framing/wire-check.ts';
import { encodeMessage } from '../framing/codec.ts';

export function serveAuth(calls: UnaryCalls, auth: AuthMember): void {
  const { authEnable, authDisable, authStatus, authenticate } = AuthDefinition.methods;
  calls.serve(AuthDefinition, authenticate, async ({ name, password }, context) => {
    const login = { name, password, address: context.credentials.address(), isGone: () => context.isGone };
    const { header, token } = await auth.authenticate(login, context.options);
    return { header: headerToWire(header), token };
  });
  calls.serve(AuthDefinition, authStatus, async (_, { options }) => {
    const { header, isEnabled, revision } = await auth.status(options);
    return { header: headerToWire(header), enabled: isEnabled, authRevision: BigInt(revision) };
  });
  calls.serve(AuthDefinition, authEnable, async (_, { options }) => headerOnly(await auth.enable(options)));
  calls.serve(AuthDefinition, authDisable, async (_, { options }) =>
    headerOnly(await auth.change({ kind: 'disable' }, options)),
  );
  serveUsers(calls, auth);
  serveRoles(calls, auth);
}

function serveUsers(calls: UnaryCalls, auth: AuthMember): void {
  const { userAdd, userGet, userList, userDelete, userChangePassword, userGrantRole, userRevokeRole } =
    AuthDefinition.methods;
  const change = async (of: AuthChange, options: RequestOptions) => headerOnly(await auth.change(of, options));

  const addUser = async (request: AuthUserAddRequest, { options }: CallContext) => {
    const { name } = request;
    // Reject an empty name before spending CPU time on hashing the password.
    if (name === '') throw new QuorateError('USER_EMPTY');
    const password = request.options?.noPassword === true ? undefined : (passwordFrom(request) ?? '');
    return headerOnly(await auth.changePassword({ kind: 'addUser', name, password }, options));
  };
  calls.serve(AuthDefinition, userAdd, addUser, { shape: { 3: FLAT } });
  calls.serve(AuthDefinition, userChangePassword, async (request, { options }) => {
    const password = passwordFrom(request) ?? NO_PASSWORD_MATCHES;
    const reply = await auth.changePassword({ kind: 'setPassword', name: request.name, password }, options);
    return { ...headerOnly(reply), ...(reply.noPassword === true && { noPassword: true }) };
  });
  calls.serve(AuthDefinition, userDelete, ({ name }, { options }) => change({ kind: 'deleteUser', name }, options));
  calls.serve(AuthDefinition, userGrantRole, ({ user, role }, { options }) =>
    change({ kind: 'grantRole', user, role }, options),
  );
  calls.serve(AuthDefinition, userRevokeRole, ({ name, role }, { options }) =>
    change({ kind: 'revokeRole', user: name, role }, options),
  );
  calls.serve(AuthDefinition, userGet, async ({ name }, { options }) => {
    const { header, user } = await auth.user(name, options);
    return { header: headerToWire(header), roles: [...user.roles] };
  });
  calls.serve(AuthDefinition, userList, async (_, { options }) => {
    const { header, names } = await auth.names('users', options);
    return { header: headerToWire(header), users: [...names] };
  });
}

/** Matches no password. Set by a change to an empty password: an empty hash would mean certificate-only. */
const NO_PASSWORD_MATCHES = { hash: '!' } as const;

/** As in etcd 3.5, `password` takes precedence over `hashedPassword`. Returns undefined if both are empty. */
function passwordFrom({ password, hashedPassword }: Pick<AuthUserAddRequest, 'password' | 'hashedPassword'>) {
  if (password !== '') return password;
  if (hashedPassword === '') return undefined;
  const hash = Buffer.from(hashedPassword, 'base64').toString();
  if (isBcrypt(hash)) return { hash };
  throw new QuorateError(
    'INVALID_AUTH_MANAGEMENT',
    `hashedPassword must be a base64-encoded bcrypt hash with a cost from ${BCRYPT_COST_MIN} to ${BCRYPT_COST_MAX}`,
  );
}

function serveRoles(calls: UnaryCalls, auth: AuthMember): void {
  const { roleAdd, roleGet, roleList, roleDelete, roleGrantPermission, roleRevokePermission } = AuthDefinition.methods;
  const change = async (of: AuthChange, options: RequestOptions) => headerOnly(await auth.change(of, options));

  calls.serve(AuthDefinition, roleAdd, ({ name }, { options }) => change({ kind: 'addRole', name }, options));
  calls.serve(AuthDefinition, roleDelete, ({ role }, { options }) =>
    change({ kind: 'deleteRole', name: role }, options),
  );
  const grant = ({ name, perm }: { name: string; perm: WirePermission | undefined }, { options }: CallContext) => {
    if (perm === undefined) throw new QuorateError('PERMISSION_NOT_GIVEN');
    return change({ kind: 'grantPermission', role: name, permission: permissionFrom(perm) }, options);
  };
  calls.serve(AuthDefinition, roleGrantPermission, grant, { shape: { 2: FLAT } });
  const revoke = ({ role, key, rangeEnd }: AuthRoleRevokePermissionRequest, { options }: CallContext) => {
    const permission: Permission = { key: byteStringFrom(key), rangeEnd: byteStringFrom(rangeEnd), right: 'read' };
    return change({ kind: 'revokePermission', role, permission }, options);
  };
  calls.serve(AuthDefinition, roleRevokePermission, revoke);
  calls.serve(AuthDefinition, roleGet, async ({ role: name }, { options }) => {
    const { header, role } = await auth.role(name, options);
    return encodeMessage(roleGet.responseType, {
      header: headerToWire(header),
      perm: role.permissions.map(permissionToWire),
    });
  });
  calls.serve(AuthDefinition, roleList, async (_, { options }) => {
    const { header, names } = await auth.names('roles', options);
    return { header: headerToWire(header), roles: [...names] };
  });
}

const TYPES: Readonly<Record<Right, Permission_Type>> = {
  read: Permission_Type.READ,
  write: Permission_Type.WRITE,
  readWrite: Permission_Type.READWRITE,
};

function permissionToWire({ key, rangeEnd, right }: Permission): WirePermission {
  return { permType: TYPES[right], key: bytesFrom(key), rangeEnd: bytesFrom(rangeEnd) };
}

function permissionFrom({ permType, key, rangeEnd }: WirePermission): Permission {
  const right = (Object.keys(TYPES) as Right[]).find((name) => TYPES[name] === permType);
  if (right === undefined) throw new QuorateError('INVALID_AUTH_MANAGEMENT', `a permission of type ${permType}`);
  return { key: byteStringFrom(key), rangeEnd: byteStringFrom(rangeEnd), right };
}
