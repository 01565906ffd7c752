/** The specs of the `auth`, `user` and `role` commands, which have the same names as in etcdctl. */
import { allKeysOption, rangeOptions } from './shared-options.ts';
import type { CommandSpec } from './spec.ts';

const PASSWORD = 'The password is read from the terminal, or from stdin.';

export const accessCommands: readonly CommandSpec[] = [
  {
    name: 'auth status',
    args: '',
    summary: 'show whether authentication is enabled',
    load: async () => (await import('../commands/access.ts')).authStatus,
  },
  {
    name: 'auth enable',
    args: '',
    summary: 'enable authentication',
    load: async () => (await import('../commands/access.ts')).authEnable,
  },
  {
    name: 'auth disable',
    args: '',
    summary: 'disable authentication',
    load: async () => (await import('../commands/access.ts')).authDisable,
  },
  {
    name: 'user add',
    args: 'USER',
    summary: 'add a user',
    details: PASSWORD,
    options: [{ name: 'no-password', summary: 'create a user that can log in only by client certificate' }],
    load: async () => (await import('../commands/access.ts')).userAdd,
  },
  {
    name: 'user get',
    args: 'USER',
    summary: 'show the roles of a user',
    load: async () => (await import('../commands/access.ts')).userGet,
  },
  {
    name: 'user list',
    aliases: ['user ls'],
    args: '',
    summary: 'list the users',
    load: async () => (await import('../commands/access.ts')).userList,
  },
  {
    name: 'user delete',
    args: 'USER',
    summary: 'delete a user',
    load: async () => (await import('../commands/access.ts')).userDelete,
  },
  {
    name: 'user passwd',
    args: 'USER',
    summary: 'change the password of a user',
    details: `${PASSWORD}

USER may also be NAME:PASSWORD, unless a user has that whole name. This form exposes the password in
the process list.`,
    options: [{ name: 'no-password', summary: 'block password logins until the next change' }],
    load: async () => (await import('../commands/access.ts')).userPasswd,
  },
  {
    name: 'user grant-role',
    args: 'USER ROLE',
    summary: 'grant a role to a user',
    load: async () => (await import('../commands/access.ts')).userGrantRole,
  },
  {
    name: 'user revoke-role',
    args: 'USER ROLE',
    summary: 'revoke a role from a user',
    load: async () => (await import('../commands/access.ts')).userRevokeRole,
  },
  {
    name: 'role add',
    args: 'ROLE',
    summary: 'add a role',
    load: async () => (await import('../commands/access.ts')).roleAdd,
  },
  {
    name: 'role get',
    args: 'ROLE',
    summary: 'show the permissions of a role',
    load: async () => (await import('../commands/access.ts')).roleGet,
  },
  {
    name: 'role list',
    aliases: ['role ls'],
    args: '',
    summary: 'list the roles',
    load: async () => (await import('../commands/access.ts')).roleList,
  },
  {
    name: 'role delete',
    args: 'ROLE',
    summary: 'delete a role',
    load: async () => (await import('../commands/access.ts')).roleDelete,
  },
  {
    name: 'role grant-permission',
    args: 'ROLE read|write|readwrite [KEY [END]]',
    summary: 'grant a role access to a key or range',
    options: [...rangeOptions, allKeysOption],
    isNamespaced: true,
    load: async () => (await import('../commands/access.ts')).roleGrantPermission,
  },
  {
    name: 'role revoke-permission',
    args: 'ROLE [KEY [END]]',
    summary: 'revoke the permission for exactly this key or range',
    options: [...rangeOptions, allKeysOption],
    isNamespaced: true,
    load: async () => (await import('../commands/access.ts')).roleRevokePermission,
  },
];
