/** Metrics for the connections to peers. A removed member's series disappear. */
import { isConnected } from '../node/ports.ts';
import type { PeerStats, PeerStatsTable } from '../stats/peer-stats.ts';
import type { MetricSet } from './metric-set.ts';
import type { Sources } from './sources.ts';

export function addPeerMetrics(metrics: MetricSet, sources: Sources): void {
  const { node, transport } = sources;
  const { peers } = sources.stats;
  const to = (name: string, help: string, read: (peer: PeerStats) => number): void =>
    metrics.counters(name, help, () => byPeer('To', peers, read));
  const from = (name: string, help: string, read: (peer: PeerStats) => number): void =>
    metrics.counters(name, help, () => byPeer('From', peers, read));
  const links = (read: (id: bigint, peer: PeerStats) => number) =>
    [...peers.all()].map(
      ([id, peer]) => [{ Local: node.id.toString(16), Remote: id.toString(16) }, read(id, peer)] as const,
    );

  to(
    'etcd_network_peer_sent_failures_total',
    'Failures to reach a peer, including lost connections.',
    (peer) => peer.sendFailures,
  );
  from(
    'etcd_network_peer_received_failures_total',
    'Invalid messages received from a peer.',
    (peer) => peer.receiveFailures,
  );
  to('etcd_network_peer_sent_bytes_total', 'Bytes sent to a peer.', (peer) => peer.sentBytes);
  from('etcd_network_peer_received_bytes_total', 'Bytes received from a peer.', (peer) => peer.receivedBytes);
  metrics.histograms(
    'etcd_network_peer_round_trip_time_seconds',
    'Round-trip time to a peer, excluding disk I/O.',
    () => byPeer('To', peers, (peer) => peer.roundTrips.lifetime),
  );
  metrics.gauges('etcd_network_active_peers', '1 if this member is connected to the peer.', () =>
    links((id) => Number(isConnected(transport, id))),
  );
  metrics.gauges('etcd_network_known_peers', '1 for each peer of this member.', () => links(() => 1));
  metrics.counters('etcd_network_disconnected_peers_total', 'Lost connections to a peer.', () =>
    links((_, peer) => peer.disconnects),
  );
  to('etcd_network_snapshot_send_success', 'Snapshots sent to a peer.', (peer) => peer.snapshots.sent);
  to(
    'etcd_network_snapshot_send_failures',
    'Failed snapshot transfers to a peer.',
    (peer) => peer.snapshots.sendFailures,
  );
  from('etcd_network_snapshot_receive_success', 'Snapshots received from a peer.', (peer) => peer.snapshots.received);
  from(
    'etcd_network_snapshot_receive_failures',
    'Failed snapshot transfers from a peer.',
    (peer) => peer.snapshots.receiveFailures,
  );
  addFollowers(metrics, sources);
}

/** Returns one series for each peer, with the peer's hexadecimal ID as the value of `label`. */
function byPeer<T>(label: 'To' | 'From', peers: PeerStatsTable, read: (peer: PeerStats) => T) {
  return [...peers.all()].map(([id, peer]) => [{ [label]: id.toString(16) }, read(peer)] as const);
}

function addFollowers(metrics: MetricSet, { node, stats, clock }: Sources): void {
  metrics.gauges('quorate_follower_lag_entries', 'Log entries that a follower lacks. Leader only.', () => {
    const { role, lastIndex, peers: followers } = node.status();
    if (role !== 'leader') return [];
    return followers
      .filter(({ id }) => id !== node.id)
      .map(({ id, match }) => [{ To: id.toString(16) }, lastIndex - match] as const);
  });
  metrics.gauges(
    'quorate_follower_contact_age_seconds',
    'Time since the last message from a follower. Leader only.',
    () => {
      if (node.core.role !== 'leader') return [];
      const contacts = byPeer('To', stats.peers, (peer) => peer.lastContactAt);
      return contacts.flatMap(([labels, at]) =>
        at === undefined ? [] : [[labels, (clock.now() - at) / 1000] as const],
      );
    },
  );
}
