/** Names that a shell offers: quickly, or not at all. */
import { ClusterDefinition } from '@quorate/proto/etcd/cluster.js';
import { AuthDefinition } from '@quorate/proto/etcd/auth.js';
import type { Cluster } from './cluster.js';
import { listFolder } from './folders.js';
import { ageText, listQueues, lockKinds, type Queue, whoIs } from './grants.js';

export interface Named {
  readonly word: string;
  readonly meaning: string;
}

const ASK_MS = 300;

/** `what`: as the command table calls the place. `typed`: what is there already. */
export async function namesOf(cluster: Cluster, what: string, typed: string): Promise<readonly Named[]> {
  const { calls } = cluster;
  switch (what) {
    case 'LOCK':
      return queueNames((await listQueues(cluster, true)).queues, lockKinds);
    case 'ELECTION':
      return queueNames((await listQueues(cluster, true)).queues, ['election']);
    case 'MEMBER': {
      const { memberList } = ClusterDefinition.methods;
      const { response } = await calls.any(
        ClusterDefinition,
        memberList,
        { linearizable: false },
        { timeoutMs: ASK_MS },
      );
      return response.members.map(({ name, clientURLs }) => ({ word: name, meaning: clientURLs.join(',') }));
    }
    case 'USER':
    case 'ROLE': {
      const { userList, roleList } = AuthDefinition.methods;
      const users = async (): Promise<readonly string[]> =>
        (await calls.any(AuthDefinition, userList, {})).response.users;
      const roles = async (): Promise<readonly string[]> =>
        (await calls.any(AuthDefinition, roleList, {})).response.roles;
      return (await (what === 'USER' ? users() : roles())).map((word) => ({ word, meaning: '' }));
    }
    case 'KEY':
    case 'FOLDER': {
      const folder = typed.slice(0, typed.lastIndexOf('/') + 1);
      const { children } = await listFolder(cluster, Buffer.from(folder), true);
      return children.map(({ path, keys }) => ({
        word: path.toString('utf8'),
        meaning: keys === undefined ? '' : `${keys} keys`,
      }));
    }
    default:
      return [];
  }
}

function queueNames(queues: readonly Queue[], kinds: readonly string[]): readonly Named[] {
  return queues
    .filter(({ kind }) => kinds.includes(kind))
    .map(({ name, granted: [holder] }) => ({
      word: name,
      meaning: holder === undefined ? '' : `${whoIs(holder)}, for ${ageText(holder)}`,
    }));
}
