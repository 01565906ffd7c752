/**
 * A cluster's only initial member has no configured peer that could reveal that its data was lost. Members that joined
 * later keep dialing it, so with an empty data directory it listens for them before it bootstraps.
 */
import type { ServerConfig } from '../config/config.js';
import { type PeerParts, withDescriptionServer } from './cluster-info.js';
import { CALLER_URLS_MAX, PeerProbes } from './peer-probes.js';
import { listedAt } from './rules/guard-rules.js';
import { StartupWait } from './startup-wait.js';

export interface ListenParts extends PeerParts {
  readonly config: Pick<ServerConfig, 'clusterId' | 'memberId' | 'listenPeerUrls' | 'initialAdvertisePeerUrls'>;
}

/** How long to listen for peers. They redial an unreachable member every 150 ms, and a busy peer may be late. */
const LISTEN_MS = 800;

/** Returns the peer URLs of members that dialed this member as part of their cluster, or undefined if none did. */
export async function listenForPeers(parts: ListenParts): Promise<readonly string[] | undefined> {
  const { clusterId, memberId, listenPeerUrls } = parts.config;
  // Port 0 is assigned by the operating system, so no former peer can be dialing this member.
  if (listenPeerUrls.every(({ port }) => port === 0)) return undefined;
  const callers: string[] = [];
  let isCalled = false;
  const probes = new PeerProbes([], parts.certificates);
  await withDescriptionServer(
    listenPeerUrls,
    parts,
    () => ({ clusterId, members: [], founders: new Map() }),
    () => new StartupWait(LISTEN_MS, parts.signal).pause(),
    (hello) => {
      if (hello.clusterId !== clusterId && hello.to !== memberId) return probes.onCaller(hello.peerUrls);
      isCalled = true;
      callers.push(...hello.peerUrls.slice(0, CALLER_URLS_MAX));
    },
  );
  // After a restore or a replacement, the IDs are random. Only the callers' member lists then identify this member.
  await probes.probeAll();
  const own = parts.config.initialAdvertisePeerUrls.map(({ url }) => url);
  for (const caller of probes.responses().callers)
    if (listedAt(caller, own).length > 0) callers.push(...caller.peerUrls);
  return isCalled || callers.length > 0 ? [...new Set(callers)] : undefined;
}
