/** A test cluster with a fixed delay on its links, so that elapsed virtual time counts sequential round trips. */
import { onTestFinished, vi } from 'vitest';
import { type Client, type Clock, connect, type ConnectOptions } from '../../client/index.ts';
import type { Transport } from '../../client/transport/transport.ts';
import { seededRandom } from '../../server/lib/random.ts';
import type { VirtualCluster } from '../../testing/cluster.ts';
import { VirtualNetwork } from '../../testing/virtual/network.ts';
import { clockOf } from '../../testing/virtual/process.ts';
import { withSeededIds } from '../../testing/virtual/draws.ts';
import { startCluster } from './fixture.ts';

/** Far above the test cluster's own latencies, and below every timeout of the SDK. */
export const ROUND_TRIP_MS = 160;

export interface SlowNetwork {
  readonly cluster: VirtualCluster;
  /** A client without the delay. */
  readonly admin: Client;
  /** Connects a client with the delay. It dials the first of `endpoints` first. */
  connect(endpoints: readonly string[], options?: ConnectOptions): Promise<Client>;
}

export async function startSlowNetwork(delaysPeers: boolean): Promise<SlowNetwork> {
  const cluster = (await startCluster({ members: 3 })) as VirtualCluster;
  const admin = await cluster.connect('admin');
  const peerLatency = vi.spyOn(VirtualNetwork.prototype, 'latencyMs');
  peerLatency.mockReturnValue(delaysPeers ? ROUND_TRIP_MS / 2 : 0);
  onTestFinished(() => peerLatency.mockRestore());
  const host = cluster.processOf(admin);
  const clock = clockOf(host.process);
  const transport = delayed(host.transport, clock);
  const seeded = seededRandom(1);
  return {
    cluster,
    admin,
    connect(endpoints, options) {
      const random = withSeededIds({
        below: (bound: number) => (bound === endpoints.length ? 0 : seeded.below(bound)),
      });
      return connect(endpoints, { ...options, transport, clock, random });
    },
  };
}

/** The result lacks `isSingleCluster`, so its clients check the cluster's identity as on a real network. */
function delayed(transport: Transport, clock: Clock): Transport {
  // The responses take the whole delay, so a request can be canceled as usual.
  const later = (deliver: () => void): void => void clock.setTimer(deliver, ROUND_TRIP_MS);
  return {
    connect(address) {
      const inner = transport.connect(address);
      return {
        unary: (method, request, options, done) =>
          inner.unary(method, request, options, (...result) => later(() => done(...result))),
        stream: (method, metadata, handler) =>
          inner.stream(method, metadata, {
            onMessage: (bytes) => later(() => handler.onMessage(bytes)),
            onEnd: (status) => later(() => handler.onEnd(status)),
          }),
        close: () => inner.close(),
      };
    },
  };
}
