/** The specs of the `auth`, `user` and `role` commands, which have the same names as in etcdctl. */
import type { CommandSpec, OptionSpec } from './spec.js';

const prefix: OptionSpec = { name: 'prefix', summary: 'all keys that begin with KEY' };
const fromKey: OptionSpec = { name: 'from-key', summary: 'all keys from KEY on' };
const PASSWORD = 'The password is asked for, or read from stdin.';

export const accessCommands: readonly CommandSpec[] = [
  {
    name: 'auth status',
    args: '',
    summary: 'say whether users count',
    options: [],
    load: async () => (await import('../commands/access.js')).authStatus,
  },
  {
    name: 'auth enable',
    args: '',
    summary: 'let users count: every call needs a login then',
    options: [],
    load: async () => (await import('../commands/access.js')).authEnable,
  },
  {
    name: 'auth disable',
    args: '',
    summary: 'serve everybody',
    options: [],
    load: async () => (await import('../commands/access.js')).authDisable,
  },
  {
    name: 'user add',
    args: 'USER',
    summary: 'add a user',
    details: PASSWORD,
    options: [{ name: 'no-password', summary: 'a user that proves itself by its certificate alone' }],
    load: async () => (await import('../commands/access.js')).userAdd,
  },
  {
    name: 'user get',
    args: 'USER',
    summary: 'show the roles of a user',
    options: [],
    load: async () => (await import('../commands/access.js')).userGet,
  },
  {
    name: 'user list',
    aliases: ['user ls'],
    args: '',
    summary: 'list the users',
    options: [],
    load: async () => (await import('../commands/access.js')).userList,
  },
  {
    name: 'user delete',
    args: 'USER',
    summary: 'delete a user',
    options: [],
    load: async () => (await import('../commands/access.js')).userDelete,
  },
  {
    name: 'user passwd',
    args: 'USER',
    summary: 'change the password of a user',
    details: PASSWORD,
    options: [],
    load: async () => (await import('../commands/access.js')).userPasswd,
  },
  {
    name: 'user grant-role',
    args: 'USER ROLE',
    summary: 'give a user a role',
    options: [],
    load: async () => (await import('../commands/access.js')).userGrantRole,
  },
  {
    name: 'user revoke-role',
    args: 'USER ROLE',
    summary: 'take a role from a user',
    options: [],
    load: async () => (await import('../commands/access.js')).userRevokeRole,
  },
  {
    name: 'role add',
    args: 'ROLE',
    summary: 'add a role',
    options: [],
    load: async () => (await import('../commands/access.js')).roleAdd,
  },
  {
    name: 'role get',
    args: 'ROLE',
    summary: 'show what a role permits',
    options: [],
    load: async () => (await import('../commands/access.js')).roleGet,
  },
  {
    name: 'role list',
    aliases: ['role ls'],
    args: '',
    summary: 'list the roles',
    options: [],
    load: async () => (await import('../commands/access.js')).roleList,
  },
  {
    name: 'role delete',
    args: 'ROLE',
    summary: 'delete a role',
    options: [],
    load: async () => (await import('../commands/access.js')).roleDelete,
  },
  {
    name: 'role grant-permission',
    args: 'ROLE read|write|readwrite KEY [END]',
    summary: 'let a role read or write keys',
    options: [prefix, fromKey],
    isNamespaced: true,
    load: async () => (await import('../commands/access.js')).roleGrantPermission,
  },
  {
    name: 'role revoke-permission',
    args: 'ROLE KEY [END]',
    summary: 'take back what was granted for exactly these keys',
    options: [prefix, fromKey],
    isNamespaced: true,
    load: async () => (await import('../commands/access.js')).roleRevokePermission,
  },
];
