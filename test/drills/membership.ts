/** What pods say of the members of their cluster. */
import { until } from '../harness/cluster.js';
import { ask, memberList } from '../integration/members-client.js';
import type { Pod } from './pods/pod.js';

const SETTLE_MS = 60_000;

const listAt = ({ clientUrl }: Pod) => ask({ clientUrls: [clientUrl] }, memberList, { linearizable: true });

/** In words that are equal for members of the same cluster. */
export async function clusterAt(pod: Pod): Promise<{ readonly name: string; readonly text: string }> {
  const { header, members } = await listAt(pod);
  const ids = members.map(({ ID }) => ID.toString(16)).sort();
  return { name: pod.name, text: `cluster ${header?.clusterId.toString(16)} of ${ids.join(', ')}` };
}

export async function idOf({ client }: Pod): Promise<string> {
  return (await client.status()).memberId.toString(16);
}

/** Waits until exactly these pods vote. */
export async function untilVoters(pods: readonly Pod[]): Promise<void> {
  const [asked] = pods;
  if (asked === undefined) throw new Error('somebody has to vote');
  const wanted = pods.map(({ name }) => name).join();
  let seen = 'nobody';
  try {
    await until('the voters', SETTLE_MS, async () => {
      const { members } = await listAt(asked);
      seen = members
        .map(({ name, isLearner }) => `${name}${isLearner ? ' (learns)' : ''}`)
        .sort()
        .join();
      return seen === wanted ? true : undefined;
    });
  } catch (error) {
    throw new Error(`these should vote: ${wanted}; the members are ${seen}`, { cause: error });
  }
}

/** Where the members reach each other. */
export async function peerUrls([asked]: readonly Pod[]): Promise<readonly string[]> {
  if (asked === undefined) throw new Error('somebody has to say it');
  return (await listAt(asked)).members.flatMap(({ peerURLs }) => peerURLs);
}
