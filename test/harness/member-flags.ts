/** The flags of members that a test starts in its own process. */

/** The peer URL of each member, by the member's name. */
export type PeerUrls = Readonly<Record<string, string>>;

/** Returns the value of `--initial-cluster` for these members. */
export function initialClusterOf(peerUrls: PeerUrls): string {
  return Object.entries(peerUrls)
    .map(([name, url]) => `${name}=${url}`)
    .join();
}

/** Returns the flags of one initial member, with a short election timeout and a client port that the kernel chooses. */
export function memberFlags(name: string, peerUrls: PeerUrls) {
  const peerUrl = peerUrls[name];
  if (peerUrl === undefined) throw new Error(`member ${name} has no peer URL`);
  return {
    name,
    'heartbeat-interval': 50,
    'election-timeout': 500,
    'listen-client-urls': 'http://127.0.0.1:0',
    'listen-peer-urls': peerUrl,
    'initial-cluster': initialClusterOf(peerUrls),
  };
}
