/** Benchmarks the cost of authentication: compares clusters with and without it, then measures the login rate. */
import { Client, credentials } from '@grpc/grpc-js';
import { AuthDefinition } from '@quorate/proto/etcd/auth.js';
import { Permission_Type } from '@quorate/proto/etcd/permission.js';
import { Cluster } from '../harness/cluster.js';
import { callOn } from '../server/rpc/call-on.js';
import { measureLogins } from './logins.js';
import { endBoth, longRaftTimeouts, sideBySide, type SideBySideOptions } from './side-by-side.js';

/** Number of roles of the benchmark user, like an employee in several teams with one key prefix each. */
const ROLES = 20;

export async function runAuth(options: SideBySideOptions): Promise<string> {
  const shared = { program: 'quorate', nodeArgs: options.nodeArgs, extraArgs: longRaftTimeouts } as const;
  const open = await Cluster.start(shared);
  const guarded = await Cluster.start(shared);
  try {
    const [one, two] = [await open.untilLeadership(), await guarded.untilLeadership()];
    if (options.nodeArgs.length > 0) {
      console.log(`leader PIDs: without auth ${one.leader.process.pid}, with auth ${two.leader.process.pid}`);
    }
    const auth = { user: 'alice', password: 'alice' };
    await addUsers(two.leader.spec.endpoint);
    const table = await sideBySide(
      [
        { cluster: open, endpoint: one.leader.spec.endpoint },
        { cluster: guarded, endpoint: two.leader.spec.endpoint, auth },
      ],
      'no auth, auth',
      options,
    );
    return `${table}\n${await measureLogins()}`;
  } finally {
    await endBoth(open, guarded);
  }
}

async function addUsers(endpoint: string): Promise<void> {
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
