/** The password fields of UserAdd and UserChangePassword. */
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { expect, it } from 'vitest';
import { nodeSecrets } from '../../../server/secrets/node-secrets.ts';
import { SdkCluster } from '../../client/sdk-cluster.ts';
import { authCall, type EncodedCall } from './account-calls.ts';
import { call } from './member-call.ts';

const { userAdd, userChangePassword } = AuthDefinition.methods;
const bcryptHash = (cost: string): string => `$2a$${cost}$${'a'.repeat(53)}`;
const base64 = (text: string): string => Buffer.from(text).toString('base64');
const hashedPassword = base64(bcryptHash('04'));

async function started() {
  const cluster = new SdkCluster(1);
  await cluster.startAll();
  const send = async (encoded: EncodedCall): Promise<string | undefined> => {
    const pending = call(cluster.quiet.connect('m1:1'), { ...encoded, isStream: false }, undefined);
    await cluster.nodes.until(() => pending.result !== undefined);
    return pending.result?.detail;
  };
  await send(authCall(userAdd, { name: 'alice', password: 'old' }));
  return { send, hashOf: (name: string) => cluster.nodes.member(1n).node.machine.auth.user(name)?.password };
}

it('UserAdd and UserChangePassword store the field hashedPassword as given, unless a plaintext password is sent', async () => {
  const { send, hashOf } = await started();
  await send(authCall(userAdd, { name: 'bob', hashedPassword }));
  await send(authCall(userChangePassword, { name: 'alice', hashedPassword }));
  expect([hashOf('alice'), hashOf('bob')]).toEqual([bcryptHash('04'), bcryptHash('04')]);
  await send(authCall(userChangePassword, { name: 'alice', password: 'new', hashedPassword }));
  expect(hashOf('alice')).toBe('plain:new');
});

it('UserChangePassword without a password disables password logins until the next change', async () => {
  const { send, hashOf } = await started();
  await send(authCall(userChangePassword, { name: 'alice' }));
  expect(hashOf('alice')).toBe('!');
  expect(await nodeSecrets.matches('', '!')).toBe(false);
  await send(authCall(userChangePassword, { name: 'alice', password: 'new' }));
  expect(hashOf('alice')).toBe('plain:new');
});

it('UserAdd and UserChangePassword reject an invalid hashedPassword, and change no password', async () => {
  const { send, hashOf } = await started();
  for (const bad of [bcryptHash('04'), base64('secret'), base64(bcryptHash('03')), base64(bcryptHash('17'))]) {
    expect(await send(authCall(userChangePassword, { name: 'alice', hashedPassword: bad }))).toMatch(/^INVALID_ARG/);
    expect(await send(authCall(userAdd, { name: 'bob', hashedPassword: bad }))).toMatch(/^INVALID_ARG/);
  }
  expect([hashOf('alice'), hashOf('bob')]).toEqual(['plain:old', undefined]);
});
