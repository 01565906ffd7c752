/** Joins an existing cluster: a member with an empty data directory gets its id and the member list from its peers. */
import type { ServerConfig } from '../config/config.ts';
import { hasFloorRefusal } from '../lib/feature-level.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { type PeerDeps, withDescriptionServer } from './cluster-info.ts';
import { requestAdmission, fetchDescription } from '../rpc/peer/describe.ts';
import { decodeDescription, type Description } from '../storage/codec/description.ts';
import type { LaterMembers } from './later-members.ts';
import { checkClusterRelease } from './peer-releases.ts';
import { WAITING_TO_JOIN } from './rules/data-holders.ts';
import { decide } from './rules/decide.ts';
import { type JoinDecision, type Joined, unstartedMembers } from './rules/join-rules.ts';
import { StartupWait, podAdvice } from './startup-wait.ts';

const ADVICE =
  'waiting to join: add this member with `etcdctl member add`, after `member remove` if it is still listed';
const RETRY_MS = 500;

export interface JoinDeps extends PeerDeps {
  /** Set if the member may go back to bootstrapping, and must then know where it has seen data. */
  readonly later?: LaterMembers | undefined;
}

/**
 * Polls the members of `initial-cluster` and `extraPeerUrls` until one lists an unstarted member with this member's
 * peer URLs, added by `etcdctl member add` or by this member's own join request. It never times out, because peers may
 * be down and the member may be added later. For an initial member it resolves with undefined if no responding peer has
 * data. `beforePoll` runs before every round, and ends the wait if it rejects.
 */
export async function joinCluster(
  config: ServerConfig,
  deps: JoinDeps,
  extraPeerUrls: readonly string[] = [],
  beforePoll?: () => Promise<unknown>,
): Promise<Joined | undefined> {
  const { clusterId, joinsByItself, initialClusterState, listenPeerUrls } = config;
  // Peers that are about to bootstrap, or to found a restored cluster, wait until this member has reported whether it
  // has data. So it must serve that query while it waits to be added.
  const isLaterPod = joinsByItself && initialClusterState === 'existing';
  const untilIn = (): Promise<Joined | undefined> => pollUntilAdded(config, deps, extraPeerUrls, beforePoll);
  const nothing = { clusterId, members: [], bootstrapDisks: new Map() };
  // Only a restored peer always gets a description. A cluster's only initial member that has lost its
  // disk would conclude from it that no cluster exists, and bootstrap a second one.
  return withDescriptionServer(
    listenPeerUrls,
    deps,
    ({ hasPendingRestore }) => (isLaterPod || hasPendingRestore ? nothing : WAITING_TO_JOIN),
    untilIn,
    (hello) => deps.later?.onCaller(hello.peerUrls),
  );
}

async function pollUntilAdded(
  config: ServerConfig,
  { certificates, logger, signal, later }: JoinDeps,
  extraPeerUrls: readonly string[],
  beforePoll: (() => Promise<unknown>) | undefined,
): Promise<Joined | undefined> {
  const others = config.initialCluster.filter(({ id }) => id !== config.memberId);
  const named = [...others.flatMap(({ peerUrls }) => peerUrls), ...config.laterPeerUrls.map(({ url }) => url)];
  const own = config.initialAdvertisePeerUrls.map(({ url }) => url);
  const described = async (url: string): Promise<Description> =>
    decodeDescription(await fetchDescription({ url, certificates }));
  const mayBootstrap = config.initialClusterState === 'new';
  const flags = { peerUrls: own, isOnlyInitialMember: others.length === 0, mayBootstrap };
  const wait = new StartupWait(RETRY_MS, signal);
  for (;;) {
    await beforePoll?.();
    const reasons: string[] = [];
    const descriptions: Description[] = [];
    const decideOn = (offer?: Description): JoinDecision => decide({ kind: 'joining', ...flags, offer, descriptions });
    for (const url of new Set([...named, ...extraPeerUrls, ...(later?.holderUrls ?? [])])) {
      try {
        let description = await described(url);
        descriptions.push(description);
        later?.record({ peerUrls: [url], response: description });
        // That peer has not bootstrapped or joined a cluster yet.
        if (description.members.length === 0) throw new Error('has no data yet');
        checkClusterRelease(url, description);
        if (config.joinsByItself) {
          await requestAdmission({ url, certificates }, { name: config.name, peerUrls: [...own] });
          // Fetch the member list again, because the first one may be stale. After handling the join request, the peer
          // is sure to know whether a member at our address has started before. Such a member may have voted, so its id
          // must not be reused.
          description = await described(url);
        }
        const decision = decideOn(description);
        if (decision.kind === 'joined') return decision.joined;
        reasons.push(
          `${url}: has no member at ${own.join()}, or one that has started before${unstartedText(description)}`,
        );
      } catch (error) {
        reasons.push(`${url}: ${messageOf(error)}`);
      }
    }
    if (decideOn().kind === 'bootstrap') return undefined;
    const hasLeader = descriptions.some((description) => description.hasLeader === true);
    const advice = {
      ...podAdvice(config.joinsByItself && descriptions.length === 0, reasons),
      ...(!hasLeader && later?.advice()),
    };
    const message = config.joinsByItself || hasFloorRefusal(reasons) ? 'waiting to join the cluster' : ADVICE;
    await wait.pause(() => logger.warn(message, { peerUrls: own, reasons, ...advice }));
  }
}

/** Lists the addresses of unstarted members for the log, in case this member was added with a wrong address. */
function unstartedText(description: Description): string {
  const urls = unstartedMembers(description).flatMap(({ peerUrls }) => peerUrls);
  return urls.length === 0 ? '' : `; it expects a new member at ${urls.join()}`;
}
