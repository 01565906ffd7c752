/** Metrics for the connections to peers. A removed member's series disappear. */
import type { Clock } from '../lib/clock.js';
import type { PeerStats, PeerStatsTable } from '../stats/peer-stats.js';
import type { PeerTransport } from '../node/ports.js';
import type { RaftNode } from '../node/raft-node.js';
import type { MetricSet } from './metric-set.js';

export interface PeerMetricsParts {
  readonly node: Pick<RaftNode, 'id' | 'core' | 'status'>;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly peers: PeerStatsTable;
  readonly clock: Pick<Clock, 'now'>;
}

export function addPeerMetrics(metrics: MetricSet, parts: PeerMetricsParts): void {
  const { node, transport, peers } = parts;
  const each = eachOf(peers);
  const pairs = (read: (id: bigint, stats: PeerStats) => number) => () =>
    [...peers.all()].map(([id, stats]) => {
      return [{ Local: node.id.toString(16), Remote: id.toString(16) }, read(id, stats)] as const;
    });
  const isConnected = (id: bigint): number => Number(transport.levelOf(id) !== undefined);

  metrics.counters(
    'etcd_network_peer_sent_failures_total',
    'Failures to reach a peer, including lost connections.',
    each('To', ({ sendFailures }) => sendFailures),
  );
  metrics.counters(
    'etcd_network_peer_received_failures_total',
    'Invalid messages received from a peer.',
    each('From', ({ receiveFailures }) => receiveFailures),
  );
  metrics.counters(
    'etcd_network_peer_sent_bytes_total',
    'Bytes sent to a peer.',
    each('To', ({ sentBytes }) => sentBytes),
  );
  metrics.counters(
    'etcd_network_peer_received_bytes_total',
    'Bytes received from a peer.',
    each('From', ({ receivedBytes }) => receivedBytes),
  );
  metrics.histograms(
    'etcd_network_peer_round_trip_time_seconds',
    'Round-trip time to a peer, excluding disk I/O.',
    () => [...peers.all()].map(([id, { roundTrips }]) => [{ To: id.toString(16) }, roundTrips.lifetime] as const),
  );
  metrics.gauges('etcd_network_active_peers', '1 if this member is connected to the peer.', pairs(isConnected));
  metrics.gauges(
    'etcd_network_known_peers',
    '1 for each peer of this member.',
    pairs(() => 1),
  );
  metrics.counters(
    'etcd_network_disconnected_peers_total',
    'Lost connections to a peer.',
    pairs((_, { disconnects }) => disconnects),
  );
  addSnapshots(metrics, peers);
  addFollowers(metrics, parts);
}

/** Returns a helper that builds a series with one value per peer. */
function eachOf(peers: PeerStatsTable) {
  return (label: 'To' | 'From', read: (stats: PeerStats) => number) => () =>
    [...peers.all()].map(([id, stats]) => [{ [label]: id.toString(16) }, read(stats)] as const);
}

function addSnapshots(metrics: MetricSet, peers: PeerStatsTable): void {
  const each = eachOf(peers);
  metrics.counters(
    'etcd_network_snapshot_send_success',
    'Snapshots sent to a peer.',
    each('To', ({ snapshots }) => snapshots.sent),
  );
  metrics.counters(
    'etcd_network_snapshot_send_failures',
    'Failed snapshot transfers to a peer.',
    each('To', ({ snapshots }) => snapshots.sendFailures),
  );
  metrics.counters(
    'etcd_network_snapshot_receive_success',
    'Snapshots received from a peer.',
    each('From', ({ snapshots }) => snapshots.received),
  );
  metrics.counters(
    'etcd_network_snapshot_receive_failures',
    'Failed snapshot transfers from a peer.',
    each('From', ({ snapshots }) => snapshots.receiveFailures),
  );
}

function addFollowers(metrics: MetricSet, { node, peers, clock }: PeerMetricsParts): void {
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
    () =>
      node.core.role !== 'leader'
        ? []
        : [...peers.all()].flatMap(([id, { lastContactAt }]) =>
            lastContactAt === undefined
              ? []
              : [[{ To: id.toString(16) }, (clock.now() - lastContactAt) / 1000] as const],
          ),
  );
}
