/**
 * A cluster's only initial member has no configured peer that could reveal that its data was lost. Members that joined
 * later keep dialing it, so with an empty data directory it listens for them before it bootstraps.
 */
import type { ServerConfig } from '../config/config.ts';
import { type PeerDeps, withDescriptionServer } from './cluster-info.ts';
import { CALLER_URLS_MAX, CALLERS_MAX, PeerProbes } from './peer-probes.ts';
import { listedAt } from './rules/guard-rules.ts';
import { StartupWait } from './startup-wait.ts';

export interface ListenDeps extends PeerDeps {
  readonly config: Pick<ServerConfig, 'clusterId' | 'memberId' | 'listenPeerUrls' | 'initialAdvertisePeerUrls'>;
}

/** How long to listen for peers. They redial an unreachable member every 150 ms, and a busy peer may be late. */
export const LISTEN_MS = 800;
/** The limit of the distinct URLs that are kept from handshakes. */
const URLS_MAX = CALLERS_MAX * CALLER_URLS_MAX;

/**
 * Listens until `wait` resolves. Returns the peer URLs of members that dialed this member as part of their cluster, or
 * undefined if none did.
 */
export async function listenForPeers(
  deps: ListenDeps,
  wait: () => Promise<void> = () => new StartupWait(LISTEN_MS, deps.signal).pause(),
): Promise<readonly string[] | undefined> {
  const { clusterId, memberId, listenPeerUrls } = deps.config;
  // Port 0 is assigned by the operating system, so no former peer can be dialing this member.
  if (listenPeerUrls.every(({ port }) => port === 0)) return undefined;
  const callers = new Set<string>();
  let isCalled = false;
  const probes = new PeerProbes([], deps.certificates);
  await withDescriptionServer(
    listenPeerUrls,
    deps,
    () => ({ clusterId, members: [], bootstrapDisks: new Map() }),
    wait,
    (hello) => {
      if (hello.clusterId !== clusterId && hello.to !== memberId) return probes.onCaller(hello.peerUrls);
      isCalled = true;
      for (const url of hello.peerUrls.slice(0, CALLER_URLS_MAX)) if (callers.size < URLS_MAX) callers.add(url);
    },
  );
  // After a restore or a replacement, the IDs are random. Only the callers' member lists then identify this member.
  await probes.probeAll();
  const own = deps.config.initialAdvertisePeerUrls.map(({ url }) => url);
  for (const caller of probes.responses().callers)
    if (listedAt(caller, own).length > 0) for (const url of caller.peerUrls) callers.add(url);
  return isCalled || callers.size > 0 ? [...callers] : undefined;
}
