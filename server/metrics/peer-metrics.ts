/** The links to the other members. Those that were removed are shown no more. */
import type { Clock } from '../lib/clock.js';
import type { PeerMeasure, PeerMeasures } from '../stats/peer-stats.js';
import type { PeerTransport } from '../node/ports.js';
import type { RaftNode } from '../node/raft-node.js';
import type { MetricSet } from './metric-set.js';

export interface PeerMetricsParts {
  readonly node: Pick<RaftNode, 'id' | 'core' | 'status'>;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly peers: PeerMeasures;
  readonly clock: Pick<Clock, 'now'>;
}

export function addPeerMetrics(metrics: MetricSet, parts: PeerMetricsParts): void {
  const { node, transport, peers } = parts;
  const each = eachOf(peers);
  const pairs = (read: (id: bigint, measure: PeerMeasure) => number) => () =>
    [...peers.all()].map(([id, measure]) => {
      return [{ Local: node.id.toString(16), Remote: id.toString(16) }, read(id, measure)] as const;
    });
  const isConnected = (id: bigint): number => Number(transport.levelOf(id) !== undefined);

  metrics.counters(
    'etcd_network_peer_sent_failures_total',
    'How often another member was not reached, or a connection to it was lost.',
    each('To', ({ sendFailures }) => sendFailures),
  );
  metrics.counters(
    'etcd_network_peer_received_failures_total',
    'How often what another member said made no sense.',
    each('From', ({ receiveFailures }) => receiveFailures),
  );
  metrics.counters(
    'etcd_network_peer_sent_bytes_total',
    'Bytes to other members.',
    each('To', ({ sentBytes }) => sentBytes),
  );
  metrics.counters(
    'etcd_network_peer_received_bytes_total',
    'Bytes from other members.',
    each('From', ({ receivedBytes }) => receivedBytes),
  );
  metrics.histograms(
    'etcd_network_peer_round_trip_time_seconds',
    'Time of a message to another member and its echo, without any wait for a disk.',
    () => [...peers.all()].map(([id, { roundTrips }]) => [{ To: id.toString(16) }, roundTrips.life] as const),
  );
  metrics.gauges('etcd_network_active_peers', 'There is a connection to the other member.', pairs(isConnected));
  metrics.gauges(
    'etcd_network_known_peers',
    'The other members.',
    pairs(() => 1),
  );
  metrics.counters(
    'etcd_network_disconnected_peers_total',
    'How often a connection to another member was lost.',
    pairs((_, { disconnects }) => disconnects),
  );
  addSnapshots(metrics, peers);
  addFollowers(metrics, parts);
}

/** One value for each other member. */
function eachOf(peers: PeerMeasures) {
  return (label: 'To' | 'From', read: (measure: PeerMeasure) => number) => () =>
    [...peers.all()].map(([id, measure]) => [{ [label]: id.toString(16) }, read(measure)] as const);
}

function addSnapshots(metrics: MetricSet, peers: PeerMeasures): void {
  const each = eachOf(peers);
  metrics.counters(
    'etcd_network_snapshot_send_success',
    'Whole states that other members have taken.',
    each('To', ({ snapshots }) => snapshots.sent),
  );
  metrics.counters(
    'etcd_network_snapshot_send_failures',
    'Whole states that other members could not take.',
    each('To', ({ snapshots }) => snapshots.sendFailures),
  );
  metrics.counters(
    'etcd_network_snapshot_receive_success',
    'Whole states that this member has taken.',
    each('From', ({ snapshots }) => snapshots.received),
  );
  metrics.counters(
    'etcd_network_snapshot_receive_failures',
    'Whole states that this member could not take.',
    each('From', ({ snapshots }) => snapshots.receiveFailures),
  );
}

function addFollowers(metrics: MetricSet, { node, peers, clock }: PeerMetricsParts): void {
  metrics.gauges('quorate_follower_lag_entries', 'Of the log, which the other member lacks. The leader knows.', () => {
    const { role, lastIndex, peers: followers } = node.status();
    if (role !== 'leader') return [];
    return followers
      .filter(({ id }) => id !== node.id)
      .map(({ id, match }) => [{ To: id.toString(16) }, lastIndex - match] as const);
  });
  metrics.gauges('quorate_follower_contact_age_seconds', 'How long the leader has not heard the other member.', () =>
    node.core.role !== 'leader'
      ? []
      : [...peers.all()].flatMap(([id, { heardAt }]) =>
          heardAt === undefined ? [] : [[{ To: id.toString(16) }, (clock.now() - heardAt) / 1000] as const],
        ),
  );
}
