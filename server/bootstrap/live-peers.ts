/** Checks at startup whether any peer is running. */
import { successionOf } from '../../common/cluster-lineage.ts';
import type { ServerConfig } from '../config/config.ts';
import { fetchDescriptionFrom, type PeerDeps, StartupPeerPort } from './cluster-info.ts';
import { memberName } from '../lib/member-name.ts';
import { choosePeerUrls } from '../membership/peers.ts';
import type { MemberInfo, MemberRecord } from '../state/model/result.ts';
import type { Description } from '../storage/codec/description.ts';
import type { StoredIdentity } from '../storage/data-dir/identity.ts';
import { StartupWait } from './startup-wait.ts';

export interface LivePeerDeps extends PeerDeps {
  readonly config: Pick<ServerConfig, 'listenPeerUrls' | 'initialCluster'>;
  readonly identity: StoredIdentity;
  readonly members: readonly MemberRecord[];
}

/** How long to poll the peers. Members that start together find each other within this time. */
const CHECK_MS = 3_000;
const RETRY_MS = 200;

/**
 * Returns the name of a running peer, if any. It serves the peer port meanwhile, so that two members that check at the
 * same time find each other.
 */
export async function findLivePeer(deps: LivePeerDeps): Promise<string | undefined> {
  const { config, identity, members, signal } = deps;
  const { clusterId, memberId, bootstrapDisks } = identity;
  const others = members.filter(({ id, isRemoved }) => id !== memberId && isRemoved !== true);
  if (others.length === 0) return undefined;
  const describe = (): Description => ({ clusterId, members, bootstrapDisks });
  const port = new StartupPeerPort();
  await port.open(config.listenPeerUrls, deps, describe);
  try {
    const wait = new StartupWait(RETRY_MS, signal);
    for (const endMs = performance.now() + CHECK_MS; performance.now() < endMs; await wait.pause()) {
      const answers = await Promise.all(others.map((other) => isRunning(other, clusterId, deps)));
      const there = others[answers.indexOf(true)];
      if (there !== undefined) return there.name === '' ? memberName(there.id) : there.name;
    }
    return undefined;
  } finally {
    port.close();
  }
}

/** Returns whether the peer responds, has data, and belongs to this cluster or to one that was forced from it. */
async function isRunning(
  member: MemberInfo,
  clusterId: bigint,
  { config, certificates }: LivePeerDeps,
): Promise<boolean> {
  for (const url of choosePeerUrls(member, config.initialCluster)) {
    const description = await fetchDescriptionFrom([url], certificates);
    if (typeof description === 'string' || description.members.length === 0) continue;
    if (description.clusterId === clusterId || successionOf(description.clusterId, clusterId) === 'forced') return true;
  }
  return false;
}
