/** The network between a client and an SdkCluster, with a load balancer and members that can go silent. */
import type { Connection, Transport } from '../../../../client/transport/transport.ts';
import { HEARTBEATS_HEADER } from '../../../../common/heartbeats.ts';
import type { SdkCluster } from '../../sdk-cluster.ts';

export const BALANCER = 'balancer:1';
export const ROUTES = ['list', 'TCP balancer', 'HTTP/2 balancer'] as const;
export type Route = (typeof ROUTES)[number];

export class Gateway implements Transport {
  isSingleCluster = true;
  /** The members whose traffic is dropped. */
  readonly silent = new Set<string>();
  readonly streams = new Set<{ readonly method: string; readonly member: string; dropsRequests: boolean }>();
  /** Chooses the member behind the balancer. */
  pick: (method: string) => string;
  /** If false, the members send no heartbeats, like etcd. */
  hasHeartbeats = true;
  /** The option of the latest connection. */
  expectsHeartbeats: boolean | undefined;
  dials = 0;
  unaryCalls = 0;
  openConnections = 0;
  readonly #cluster: SdkCluster;
  readonly #route: Route;

  constructor(cluster: SdkCluster, route: Route, first: string) {
    this.#cluster = cluster;
    this.#route = route;
    this.pick = () => first;
  }

  /** Makes the balancer choose `members` in turn for each method. */
  rotate(members: readonly string[]): void {
    const counts = new Map<string, number>();
    this.pick = (method) => {
      const count = counts.get(method) ?? 0;
      counts.set(method, count + 1);
      return members[count % members.length] as string;
    };
  }

  connect(address: string, options?: { expectsHeartbeats?: boolean }): Connection {
    this.expectsHeartbeats = options?.expectsHeartbeats;
    const { network, clock } = this.#cluster;
    this.dials += 1;
    this.openConnections += 1;
    let pinned = address === BALANCER ? undefined : address;
    const memberFor = (method: string): string => {
      if (this.#route === 'TCP balancer') pinned ??= this.pick(method);
      return pinned ?? this.pick(method);
    };
    // Behind a balancer, the advertised addresses are unreachable.
    const passes = (member: string): boolean =>
      !this.silent.has(member) && (this.#route === 'list' || address === BALANCER);
    let bytesReceived = 0;
    return {
      get bytesReceived() {
        return bytesReceived;
      },
      unary: (method, request, options, done) => {
        const member = memberFor(method);
        this.unaryCalls += 1;
        if (passes(member)) bytesReceived += 1;
        if (passes(member)) return network.connect(member).unary(method, request, options, done);
        clock.setTimer(
          () => done({ name: 'DEADLINE_EXCEEDED', text: '', wasSent: true }, undefined),
          options.timeoutMs,
        );
        return () => undefined;
      },
      stream: (method, metadata, handler) => {
        const call = { method, member: memberFor(method), dropsRequests: false };
        const headers = this.hasHeartbeats ? metadata : { ...metadata, [HEARTBEATS_HEADER]: '' };
        this.streams.add(call);
        const end: typeof handler.onEnd = (status) => this.streams.delete(call) && handler.onEnd(status);
        const stream = network.connect(call.member).stream(method, headers, {
          onMessage: (bytes) => passes(call.member) && handler.onMessage(bytes),
          onEnd: (status) => passes(call.member) && end(status),
        });
        return {
          send: (bytes, done) => passes(call.member) && !call.dropsRequests && stream.send(bytes, done),
          pause: () => stream.pause(),
          resume: () => stream.resume(),
          cancel() {
            stream.cancel();
            clock.defer(() => end({ name: 'CANCELLED', text: '', wasSent: true }));
          },
        };
      },
      close: () => {
        this.openConnections -= 1;
      },
    };
  }
}
