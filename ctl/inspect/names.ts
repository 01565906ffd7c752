/** Fetches names from the cluster for shell completion. */
import type { Cluster } from './cluster.ts';
import { listDir } from './key-tree.ts';
import { ageText, listQueues, lockKinds, type Queue, describeClient } from './grants.ts';
import { listRecipe, readUnder, withRecipe } from './recipes.ts';
import { workSets } from './work-sets.ts';

/** A word that shell completion offers, with its description. */
export interface Candidate {
  readonly word: string;
  readonly meaning: string;
}

const TIMEOUT_MS = 300;
const KEYS_MAX = 1_000;

/** Returns shell completions for the placeholder `what`, such as LOCK. `typed` is the partial word, which follows `args`. */
export async function fetchCompletions(
  cluster: Cluster,
  what: string,
  typed: string,
  args: readonly string[],
): Promise<readonly Candidate[]> {
  const { admin } = cluster;
  switch (what) {
    case 'LOCK':
      return queueNames((await listQueues(cluster, true)).queues, lockKinds);
    case 'ELECTION':
      return queueNames((await listQueues(cluster, true)).queues, ['election']);
    case 'MEMBER':
      return (await admin.members.list({ timeout: TIMEOUT_MS })).map(({ name, clientUrls }) => ({
        word: name,
        meaning: clientUrls.join(','),
      }));
    case 'USER':
    case 'ROLE':
      return (await (what === 'USER' ? admin.users : admin.roles).list()).map((word) => ({ word, meaning: '' }));
    case 'KEY':
    case 'DIR': {
      const dir = typed.slice(0, typed.lastIndexOf('/') + 1);
      const { children } = await listDir(cluster, Buffer.from(dir), true, {
        prefix: Buffer.from(typed),
        limit: KEYS_MAX,
        skipDenied: true,
      });
      return children.map(({ path, keys }) => ({
        word: path.toString('utf8'),
        meaning: keys === undefined ? '' : `${keys} keys`,
      }));
    }
    case 'WORK_SET':
      return (await listRecipe(cluster, workSets)).rows.map(({ name, prefix = '' }) => ({
        word: name,
        meaning: prefix,
      }));
    case 'ITEM':
      return withRecipe(cluster, workSets, args[0] ?? '', async ({ prefix }, scope) => {
        if (prefix === undefined) return [];
        const { entries } = await readUnder(scope, prefix + typed, { keysOnly: true, limit: KEYS_MAX });
        return entries.map(({ key }) => ({ word: typed + key.toString(), meaning: '' }));
      });
    default:
      return [];
  }
}

function queueNames(queues: readonly Queue[], kinds: readonly string[]): readonly Candidate[] {
  return queues
    .filter(({ kind }) => kinds.includes(kind))
    .map(({ name, granted: [holder] }) => ({
      word: name,
      meaning: holder === undefined ? '' : `${describeClient(holder)}, for ${ageText(holder)}`,
    }));
}
