/** Queries the cluster membership as each pod reports it. */
import { until } from '../../harness/cluster.ts';
import { callMember, memberList } from '../../integration/members-client.ts';
import type { Pod } from './pods/pod.ts';

const SETTLE_MS = 60_000;

const listAt = ({ clientUrl }: Pod) => callMember({ clientUrls: [clientUrl] }, memberList, { linearizable: true });

/** Returns a pod's cluster ID and member IDs as text, which is equal for all members of one cluster. */
export async function clusterAt(pod: Pod): Promise<{ readonly name: string; readonly text: string }> {
  const { header, members } = await listAt(pod);
  const ids = members.map(({ ID }) => ID.toString(16)).sort();
  return { name: pod.name, text: `cluster ${header?.clusterId.toString(16)} of ${ids.join(', ')}` };
}

export async function idOf({ client }: Pod): Promise<string> {
  return (await client.status()).memberId.toString(16);
}

/** Waits until the cluster's members are exactly these pods, all as voters. */
export async function untilVoters(pods: readonly Pod[]): Promise<void> {
  const [first] = pods;
  if (first === undefined) throw new Error('expected at least one pod');
  const wanted = pods.map(({ name }) => name).join();
  let seen = 'unknown';
  try {
    await until('the voters', SETTLE_MS, async () => {
      const { members } = await listAt(first);
      seen = members
        .map(({ name, isLearner }) => `${name}${isLearner ? ' (learner)' : ''}`)
        .sort()
        .join();
      return seen === wanted ? true : undefined;
    });
  } catch (error) {
    throw new Error(`expected voters: ${wanted}; the members are ${seen}`, { cause: error });
  }
}

/** Returns the peer URLs of all members, as the first pod reports them. */
export async function peerUrls([first]: readonly Pod[]): Promise<readonly string[]> {
  if (first === undefined) throw new Error('expected at least one pod');
  return (await listAt(first)).members.flatMap(({ peerURLs }) => peerURLs);
}
