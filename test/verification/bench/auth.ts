/** The subject of the `auth` benchmark: a cluster with authentication. */
import { Client, credentials } from '@grpc/grpc-js';
import { AuthDefinition } from '../../../proto/gen/etcd/auth.ts';
import { Permission_Type } from '../../../proto/gen/etcd/permission.ts';
import { callOn } from '../../server/rpc/call-on.ts';
import type { Contender } from './contender.ts';
import { startCluster } from './lineup.ts';

/** Number of roles of the benchmark user, like an employee in several teams with one key prefix each. */
const ROLES = 20;
export const USER = { user: 'alice', password: 'alice' } as const;

export async function startWithAuth(nodeArgs: readonly string[]): Promise<Contender> {
  const contender = await startCluster('authentication', true, { program: 'quorate', nodeArgs });
  await addUsers(contender.target.endpoint);
  return { ...contender, target: { ...contender.target, auth: USER } };
}

/** Adds `root` and USER, whose passwords are their names, and enables authentication. */
export async function addUsers(endpoint: string): Promise<void> {
  const client = new Client(endpoint, credentials.createInsecure());
  const { userAdd, userGrantRole, roleAdd, roleGrantPermission, authEnable } = AuthDefinition.methods;
  const options = { noPassword: false };
  for (const name of ['root', 'alice']) {
    await callOn(client, AuthDefinition, userAdd, { name, password: name, options, hashedPassword: '' });
  }
  await callOn(client, AuthDefinition, userGrantRole, { user: 'root', role: 'root' });
  for (let number = 0; number < ROLES; number += 1) {
    const name = `team ${number}`;
    await callOn(client, AuthDefinition, roleAdd, { name });
    // The first role covers the keys that the load uses.
    const prefix = number === 0 ? 'bench' : `team${number}`;
    const perm = {
      permType: Permission_Type.READWRITE,
      key: Buffer.from(`${prefix}/`),
      rangeEnd: Buffer.from(`${prefix}0`),
    };
    await callOn(client, AuthDefinition, roleGrantPermission, { name, perm });
    await callOn(client, AuthDefinition, userGrantRole, { user: 'alice', role: name });
  }
  await callOn(client, AuthDefinition, authEnable, {});
  client.close();
}
