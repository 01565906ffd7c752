/** The Auth calls that create a run's users and roles, on in-memory members or on etcd. */
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { Permission_Type } from '../../../proto/gen/etcd/permission.ts';
import { bytesFrom } from '../../../server/lib/bytes.ts';
import { type Method, pathOf, type Service } from './call-rules.ts';
import { type TestUser, type Accounts, CHANGED, DELETED, passwordOf, SPARE, SPARE_ROLE } from './accounts.ts';

export interface EncodedCall {
  readonly path: string;
  readonly request: Uint8Array;
}

const { methods } = AuthDefinition;
const TYPES = { read: Permission_Type.READ, write: Permission_Type.WRITE, readWrite: Permission_Type.READWRITE };

export function callOf<Message>(
  service: Service,
  method: Method<Message>,
  request: Parameters<Method<Message>['requestType']['fromPartial']>[0],
): EncodedCall {
  const { requestType } = method;
  return { path: pathOf(service, method), request: requestType.encode(requestType.fromPartial(request)).finish() };
}

export const authCall = <Message>(
  method: Method<Message>,
  request: Parameters<Method<Message>['requestType']['fromPartial']>[0],
): EncodedCall => callOf(AuthDefinition, method, request);

/** Returns the calls that create all roles and users, and then enable authentication. */
export function setupCalls({ roles, users }: Accounts): readonly EncodedCall[] {
  const ofRoles = [...roles].flatMap(([name, permissions]) => [
    authCall(methods.roleAdd, { name }),
    ...permissions.map(({ key, rangeEnd, right }) => {
      const perm = { permType: TYPES[right], key: bytesFrom(key), rangeEnd: bytesFrom(rangeEnd) };
      return authCall(methods.roleGrantPermission, { name, perm });
    }),
  ]);
  const ofUsers = users
    .filter(({ login }) => login !== 'none')
    .flatMap(({ name, roles: granted }) => [
      authCall(methods.userAdd, { name, password: passwordOf(name) }),
      ...granted.map((role) => authCall(methods.userGrantRole, { user: name, role })),
    ]);
  const spares = [
    authCall(methods.roleAdd, { name: SPARE_ROLE }),
    authCall(methods.userAdd, { name: SPARE, password: 'any' }),
  ];
  return [...ofRoles, ...ofUsers, ...spares, authCall(methods.authEnable, {})];
}

export function loginCall({ name }: TestUser): EncodedCall {
  return authCall(methods.authenticate, { name, password: passwordOf(name) });
}

/** The calls that invalidate the tokens of the `DELETED` and `CHANGED` users. */
export const TOKEN_INVALIDATION_CALLS: readonly EncodedCall[] = [
  authCall(methods.userDelete, { name: DELETED }),
  authCall(methods.userChangePassword, { name: CHANGED, password: 'another' }),
];

export function tokenIn(result: Uint8Array | undefined): string {
  return methods.authenticate.responseType.decode(result ?? new Uint8Array()).token;
}
