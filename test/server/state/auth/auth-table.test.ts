/** Tests that changes to users and roles follow etcd's rules and error codes. */
import { describe, expect, it } from 'vitest';
import type { AuthChange } from '../../../../server/state/model/command.ts';
import { NAME_LENGTH_MAX, PERMISSION_KEY_BYTES_MAX } from '../../../../server/state/auth/auth-limits.ts';
import type { AuthRecord, Right } from '../../../../server/state/model/auth-records.ts';
import { AuthTable } from '../../../../server/state/auth/auth-table.ts';

const enable: AuthChange = { kind: 'enable', tokenKey: 'key' };
const addUser = (name: string, password = 'hash'): AuthChange => ({ kind: 'addUser', name, password });
const addRole = (name: string): AuthChange => ({ kind: 'addRole', name });
const grantRole = (user: string, role: string): AuthChange => ({ kind: 'grantRole', user, role });
const permit = (role: string, key: string, rangeEnd: string, right: Right): AuthChange => ({
  kind: 'grantPermission',
  role,
  permission: { key, rangeEnd, right },
});
const forbid = (role: string, key: string, rangeEnd = ''): AuthChange => ({
  kind: 'revokePermission',
  role,
  permission: { key, rangeEnd, right: 'read' },
});

/** Applies the changes. Returns for each its error code, or the amount by which the auth revision increased. */
function apply(table: AuthTable, ...changes: readonly AuthChange[]): (string | number)[] {
  return changes.map((change) => {
    const { revision } = table.settings;
    const outcome = table.apply(change);
    return 'ok' in outcome ? outcome.code : table.settings.revision - revision;
  });
}

const withRoot = (): AuthTable => {
  const table = new AuthTable();
  apply(table, addUser('root'), grantRole('root', 'root'));
  return table;
};

describe('AuthTable (users and roles)', () => {
  it('enables authentication only if the root user exists and has the root role', () => {
    const table = new AuthTable();
    expect(apply(table, enable, addUser('root'), enable, grantRole('root', 'root'), enable, enable)).toEqual([
      'ROOT_USER_NOT_FOUND',
      1,
      'ROOT_ROLE_NOT_GRANTED',
      1,
      0,
      0,
    ]);
    expect(table.isEnabled).toBe(true);
    expect(apply(table, { kind: 'disable' }, { kind: 'disable' })).toEqual([1, 0]);
    expect(table.isEnabled).toBe(false);
  });

  it("rejects missing, duplicate and unnamed users and roles with etcd's errors", () => {
    const table = new AuthTable();
    const changes: readonly (readonly [AuthChange, string | number])[] = [
      [addUser(''), 'USER_EMPTY'],
      [addUser('alice'), 1],
      [addUser('alice'), 'USER_EXISTS'],
      [{ kind: 'deleteUser', name: 'bob' }, 'USER_NOT_FOUND'],
      [{ kind: 'setPassword', name: 'bob', password: 'h' }, 'USER_NOT_FOUND'],
      [grantRole('bob', 'r'), 'USER_NOT_FOUND'],
      [grantRole('alice', 'r'), 'ROLE_NOT_FOUND'],
      [addRole(''), 'ROLE_EMPTY'],
      [addRole('r'), 1],
      [addRole('r'), 'ROLE_EXISTS'],
      [grantRole('alice', 'r'), 1],
      [grantRole('alice', 'r'), 0],
      [{ kind: 'revokeRole', user: 'alice', role: 'root' }, 'ROLE_NOT_GRANTED'],
      [{ kind: 'deleteRole', name: 'other' }, 'ROLE_NOT_FOUND'],
      [permit('other', 'a', '', 'read'), 'ROLE_NOT_FOUND'],
      [permit('r', 'a', '', 'read'), 1],
      [forbid('r', 'a', 'b'), 'PERMISSION_NOT_GRANTED'],
      [forbid('r', 'a'), 1],
      [forbid('r', 'a'), 'PERMISSION_NOT_GRANTED'],
    ];
    expect(apply(table, ...changes.map(([change]) => change))).toEqual(changes.map(([, outcome]) => outcome));
  });

  it('replaces a permission for the same range, and keeps permissions sorted', () => {
    const table = new AuthTable();
    apply(
      table,
      addRole('r'),
      permit('r', 'b', '', 'read'),
      permit('r', 'a', 'c', 'write'),
      permit('r', 'b', '', 'write'),
    );
    expect(table.role('r')?.permissions).toEqual([
      { key: 'a', rangeEnd: 'c', right: 'write' },
      { key: 'b', rangeEnd: '', right: 'write' },
    ]);
  });

  it('revokes a deleted role from its users', () => {
    const table = new AuthTable();
    apply(table, addUser('a'), addUser('b'), addRole('r'), addRole('s'), grantRole('a', 's'), grantRole('a', 'r'));
    expect(table.user('a')?.roles).toEqual(['r', 's']);
    expect(apply(table, { kind: 'deleteRole', name: 'r' })).toEqual([1]);
    expect(table.user('a')?.roles).toEqual(['s']);
  });

  it('protects the root user and role while authentication is enabled', () => {
    const table = withRoot();
    apply(table, addRole('root'), enable);
    const refused: readonly AuthChange[] = [
      { kind: 'deleteUser', name: 'root' },
      { kind: 'deleteRole', name: 'root' },
      { kind: 'revokeRole', user: 'root', role: 'root' },
    ];
    expect(apply(table, ...refused)).toEqual(refused.map(() => 'INVALID_AUTH_MANAGEMENT'));
    apply(table, { kind: 'disable' });
    expect(apply(table, ...[...refused].reverse())).toEqual([1, 1, 1]);
  });

  it('rejects empty or inverted permission ranges and overlong keys or names', () => {
    const table = new AuthTable();
    apply(table, addRole('r'));
    const long = 'k'.repeat(PERMISSION_KEY_BYTES_MAX + 1);
    const refused = [
      permit('r', '', '', 'read'),
      permit('r', '', '\0', 'read'),
      permit('r', 'b', 'a', 'read'),
      permit('r', 'b', 'b', 'read'),
      permit('r', long, '', 'read'),
      addUser('u'.repeat(NAME_LENGTH_MAX + 1)),
      addRole('r'.repeat(NAME_LENGTH_MAX + 1)),
    ];
    expect(apply(table, ...refused)).toEqual(refused.map(() => 'INVALID_AUTH_MANAGEMENT'));
    expect(apply(table, permit('r', '\0', '\0', 'read'))).toEqual([1]);
  });

  it('invalidates the logins of a deleted user, and never reuses a user ID or login ID', () => {
    const table = new AuthTable();
    apply(table, addUser('alice'), addUser('bob'), { kind: 'setPassword', name: 'alice', password: 'other' });
    const first = table.user('alice');
    expect(first?.password).toBe('other');
    apply(table, { kind: 'deleteUser', name: 'alice' }, addUser('alice'));
    const again = table.user('alice');
    const numbers = [first?.id, first?.login, table.user('bob')?.id, table.user('bob')?.login, again?.id, again?.login];
    expect(new Set(numbers).size).toBe(6);
    expect(table.userOf(first?.login ?? 0)).toBeUndefined();
    expect(table.userOf(again?.login ?? 0)).toBe(again);
  });

  it('ignores a password change for a passwordless user', () => {
    const table = new AuthTable();
    apply(table, addUser('robot', ''), { kind: 'setPassword', name: 'robot', password: 'hash' });
    expect(table.user('robot')?.password).toBe('');
  });

  it('is restored from its stored records', () => {
    const table = withRoot();
    const stored = new Map<string, AuthRecord>();
    const store = (change: AuthChange): void => {
      const writes = table.apply(change);
      if ('ok' in writes) throw new Error(writes.code);
      for (const write of writes) {
        if (write.kind === 'deleteUser') stored.delete(`user ${write.name}`);
        else if (write.kind === 'deleteRole') stored.delete(`role ${write.name}`);
        else if (write.kind === 'putUser') stored.set(`user ${write.user.name}`, write);
        else if (write.kind === 'putRole') stored.set(`role ${write.role.name}`, write);
        else stored.set('settings', write);
      }
    };
    for (const change of [addUser('a'), addUser('b'), addRole('r'), addRole('s'), grantRole('a', 'r'), enable])
      store(change);
    for (const change of [permit('r', 'k', '', 'read'), { kind: 'deleteUser', name: 'b' } as const]) store(change);
    store({ kind: 'deleteRole', name: 's' });
    const again = new AuthTable();
    for (const record of stored.values()) again.restore(record);
    expect(again.settings).toEqual(table.settings);
    expect([again.users(), again.roles()]).toEqual([['a'], ['r']]);
    expect(again.user('a')).toEqual(table.user('a'));
    expect(again.role('r')).toEqual(table.role('r'));
  });
});
