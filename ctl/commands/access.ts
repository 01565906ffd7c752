/** The `auth`, `user` and `role` commands. */
import type { Access, Permission } from '../../client/index.ts';
import { AuthDefinition } from '../../proto/gen/etcd/auth.ts';
import { splitLogin } from '../../common/connection-settings.ts';
import { decodeSavedSecret } from '../../common/saved-text.ts';
import { BOUNDLESS, clientRange, endOfPrefix, inNamespace, writtenRangeFrom } from '../inspect/ranges.ts';
import { Failure, toFailure, ignore, usageError } from '../core/failure.ts';
import { oneLine } from '../../common/control-characters.ts';
import { jsonBytes, formatBytes } from '../output/text.ts';
import { doneView, listView, type View } from '../output/view.ts';
import type { Call, Command } from './command.ts';

type Keys = Pick<Permission, 'key' | 'rangeEnd'>;

const ACCESS: readonly Access[] = ['read', 'write', 'readwrite'];

export const authEnable: Command = async ({ output, cluster }) => {
  const { admin } = await cluster();
  await admin.auth.enable().catch(async (error: unknown) => {
    if (toFailure(error).code !== 'ROOT_ROLE_NOT_GRANTED') throw error;
    // Like etcdctl, create the root role and grant it to the root user.
    await admin.roles.add('root').catch(ignore('ROLE_EXISTS'));
    await admin.users.grantRole('root', 'root');
    output.note('granted the role root to the user root');
    await admin.auth.enable();
  });
  return doneView('authentication is enabled', { enabled: true });
};

export const authDisable: Command = async ({ cluster }) => {
  const { admin } = await cluster();
  await admin.auth.disable();
  return doneView('authentication is disabled', { enabled: false });
};

export const authStatus: Command = async ({ cluster }) => {
  const { admin } = await cluster();
  const { enabled, revision } = await admin.auth.status();
  const text = `authentication is ${enabled ? 'enabled' : 'disabled'}`;
  return doneView(text, { enabled, revision }, String(enabled));
};

export const userAdd: Command = async (call) => {
  const { args, opts, cluster } = call;
  const noPassword = opts.has('no-password');
  const [name = '', inlinePassword] = noPassword ? args : splitLogin(args[0] ?? '');
  const password = noPassword ? null : await newPassword(call, name, inlinePassword);
  const { admin } = await cluster();
  await admin.users.add(name, password);
  return doneView(oneLine(`added user ${name}`), { user: name });
};

export const userPasswd: Command = async (call) => {
  const [argument = ''] = call.args;
  const { admin } = await call.cluster();
  // A user name may contain a colon, so an existing user takes precedence over the form NAME:PASSWORD.
  const noPassword = call.opts.has('no-password');
  const isName =
    noPassword ||
    !argument.includes(':') ||
    (await admin.users.roles(argument).catch(ignore('USER_NOT_FOUND'))) !== undefined;
  const [name, inlinePassword] = isName ? [argument] : splitLogin(argument);
  const password = noPassword ? '' : await newPassword(call, name, inlinePassword);
  const { response } = await admin.rpc.write(AuthDefinition, 'userChangePassword', { name, password });
  if (response.noPassword === true) {
    throw new Failure('failed', `the user ${JSON.stringify(name)} was added with --no-password and cannot have one`, {
      hint: 'to allow password logins, delete the user and add it again',
    });
  }
  const result = noPassword ? 'cannot log in with a password until it gets a new one' : 'has a new password';
  return doneView(oneLine(`user ${name} ${result}`), { user: name });
};

/** Refuses an empty password, which an unset shell variable produces: anyone could log in as a user that was added with it. */
async function newPassword(call: Call, name: string, inline: string | undefined): Promise<string> {
  const password = inline ?? (await readPassword(call, name));
  if (password !== '') return password;
  throw usageError('the password is empty', 'for a user that cannot log in with a password, use --no-password');
}

async function readPassword({ host }: Call, name: string): Promise<string> {
  if (!host.isInputTerminal) return decodeSavedSecret(await host.readInput());
  const password = await host.readSecret(`New password for ${name}: `);
  if (password === (await host.readSecret('Repeat the password: '))) return password;
  throw usageError('the passwords do not match: nothing was changed');
}

export const userGet: Command = async ({ args, cluster }) => {
  const [name = ''] = args;
  const { admin } = await cluster();
  const roles = await admin.users.roles(name);
  return { ...namesView('ROLE', roles, `${oneLine(name)} has no roles`), json: { user: name, roles } };
};

export const userList: Command = async ({ cluster }) => {
  const { admin } = await cluster();
  return namesView('USER', await admin.users.list(), 'no users');
};

export const userDelete: Command = async ({ args, cluster }) => {
  const [name = ''] = args;
  const { admin } = await cluster();
  await admin.users.delete(name);
  return doneView(oneLine(`deleted user ${name}`), { user: name });
};

export const userGrantRole: Command = async ({ args, cluster }) => {
  const [user = '', role = ''] = args;
  const { admin } = await cluster();
  // The grant reports any error, and must reach the member's audit log even if it is denied.
  const before = await admin.users.roles(user).catch(ignore('PERMISSION_DENIED')).catch(ignore('USER_NOT_FOUND'));
  await admin.users.grantRole(user, role);
  const text =
    before?.includes(role) === true ? `user ${user} already has role ${role}` : `granted role ${role} to user ${user}`;
  return doneView(oneLine(text), { user, role });
};

export const userRevokeRole: Command = async ({ args, cluster }) => {
  const [name = '', role = ''] = args;
  const { admin } = await cluster();
  await admin.users.revokeRole(name, role);
  return doneView(oneLine(`revoked role ${role} from user ${name}`), { user: name, role });
};

export const roleAdd: Command = async ({ args, cluster }) => {
  const [name = ''] = args;
  const { admin } = await cluster();
  await admin.roles.add(name);
  return doneView(oneLine(`added role ${name}`), { role: name });
};

export const roleGet: Command = async ({ args, cluster }) => {
  const [role = ''] = args;
  const { admin } = await cluster();
  return listView({
    rows: await admin.roles.permissions(role),
    columns: [
      { title: 'MAY', of: ({ access }) => access },
      { title: 'KEYS', of: keysText },
    ],
    raw: (permission) => `${permission.access} ${keysText(permission)}`,
    json: (permission) => ({ right: permission.access, ...rangeJson(permission) }),
    document: (permissions) => ({ role, permissions }),
    none: `${oneLine(role)} has no permissions`,
  });
};

function keysText({ key, rangeEnd }: Keys): string {
  if (rangeEnd.length === 0) return formatBytes(key);
  if (BOUNDLESS.equals(key) && BOUNDLESS.equals(rangeEnd)) return 'all';
  if (BOUNDLESS.equals(rangeEnd)) return `${formatBytes(key)} and all after it`;
  return endOfPrefix(key).equals(rangeEnd)
    ? `${formatBytes(key)}*`
    : `${formatBytes(key)} up to ${formatBytes(rangeEnd)}`;
}

export const roleList: Command = async ({ cluster }) => {
  const { admin } = await cluster();
  return namesView('ROLE', await admin.roles.list(), 'no roles');
};

export const roleDelete: Command = async ({ args, cluster }) => {
  const [role = ''] = args;
  const { admin } = await cluster();
  await admin.roles.delete(role);
  return doneView(oneLine(`deleted role ${role}`), { role });
};

export const roleGrantPermission: Command = async ({ args, opts, cluster }) => {
  const [name = '', right = '', ...keys] = args;
  const access = ACCESS.find((known) => known === right);
  if (access === undefined)
    throw usageError(`the permission must be read, write or readwrite, not ${JSON.stringify(right)}`);
  const range = inNamespace(opts.text('namespace') ?? '', writtenRangeFrom(keys, opts));
  const { admin } = await cluster();
  await admin.roles.grantPermission(name, access, clientRange(range));
  const text = `role ${name} may ${right} ${keysText(range)}`;
  return doneView(oneLine(text), { role: name, right, ...rangeJson(range) });
};

export const roleRevokePermission: Command = async ({ args, opts, cluster }) => {
  const [role = '', ...keys] = args;
  const range = inNamespace(opts.text('namespace') ?? '', writtenRangeFrom(keys, opts));
  const { admin } = await cluster();
  await admin.roles.revokePermission(role, clientRange(range));
  const text = `revoked the permission of role ${role} for ${keysText(range)}`;
  return doneView(oneLine(text), { role, ...rangeJson(range) });
};

function rangeJson({ key, rangeEnd }: Keys): object {
  return { key: jsonBytes(key), rangeEnd: jsonBytes(rangeEnd) };
}

function namesView(title: string, names: readonly string[], none: string): View {
  const same = (name: string): string => name;
  return listView({ rows: names, columns: [{ title, of: same }], raw: same, none });
}
