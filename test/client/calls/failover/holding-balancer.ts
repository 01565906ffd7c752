/** A TCP load balancer in front of an SdkCluster, which can reset a new connection or hold it without a response. */
import { HeartbeatFrame } from '../../../../proto/gen/quorate/v1/heartbeat.ts';
import type { CallStatus, Connection, Transport } from '../../../../client/transport/transport.ts';
import { isHeartbeat } from '../../../../client/wire/heartbeat-wire.ts';
import { ScriptedStream } from '../../scripted-streams.ts';
import type { SdkCluster } from '../../sdk-cluster.ts';
import { BALANCER } from './gateway.ts';

/** A connection that was `reset` fails all its calls, as a gRPC channel does while its own redial hangs. */
export type Fate = 'reset' | 'held';

const RESET: CallStatus = { name: 'UNAVAILABLE', text: 'connection reset', wasSent: false };

export class HoldingBalancer implements Transport {
  readonly isSingleCluster = true;
  /** The fates of the next connections. All later ones reach the member. */
  fates: Fate[] = [];
  dials = 0;
  readonly #open = new Set<Connection>();
  private readonly cluster: SdkCluster;
  private readonly intervalMs: number;

  /** `intervalMs` replaces the heartbeat interval, from which a client estimates the size of its fleet. */
  constructor(cluster: SdkCluster, intervalMs: number) {
    this.cluster = cluster;
    this.intervalMs = intervalMs;
  }

  /** Closes all connections, as after the crash of their member. */
  disconnect(fates: readonly Fate[]): void {
    [this.fates, this.dials] = [[...fates], 0];
    for (const connection of [...this.#open]) connection.close();
  }

  connect(address: string): Connection {
    const { clock, network, addresses } = this.cluster;
    if (address === BALANCER) this.dials += 1;
    // The advertised addresses are unreachable.
    const fate = address === BALANCER ? this.fates.shift() : 'reset';
    const member = network.connect(addresses[0] as string);
    const held: ScriptedStream[] = [];
    let phase: Connection['phase'] = fate === undefined ? 'established' : fate === 'held' ? 'handshaking' : 'closed';
    const resolvedAt = clock.now() + 1;
    const connection: Connection = {
      get phase() {
        return phase === 'handshaking' && clock.now() < resolvedAt ? 'resolving' : phase;
      },
      unary(method, request, options, done) {
        if (phase === 'established') return member.unary(method, request, options, done);
        const endAfter = (ms: number, name: CallStatus['name']) =>
          clock.setTimer(() => done({ ...RESET, name }, undefined), ms);
        let timer = phase === 'closed' ? endAfter(1, 'UNAVAILABLE') : endAfter(options.timeoutMs, 'DEADLINE_EXCEEDED');
        return () => {
          timer.cancel();
          timer = endAfter(0, 'CANCELLED');
        };
      },
      stream: (method, metadata, handler) => {
        if (phase === 'established')
          return member.stream(method, metadata, {
            onMessage: (bytes) => handler.onMessage(this.#withInterval(bytes)),
            onEnd: (status) => handler.onEnd(status),
          });
        const stream = new ScriptedStream(address, method, metadata, handler);
        held.push(stream);
        if (phase === 'closed') clock.setTimer(() => stream.end(RESET), 1);
        return stream;
      },
      close: () => {
        phase = 'closed';
        this.#open.delete(connection);
        member.close();
        for (const stream of held) stream.end(RESET);
      },
    };
    this.#open.add(connection);
    return connection;
  }

  #withInterval(bytes: Uint8Array): Uint8Array {
    const heartbeat = isHeartbeat(bytes) && HeartbeatFrame.decode(bytes).heartbeat;
    return heartbeat
      ? HeartbeatFrame.encode({ heartbeat: { ...heartbeat, intervalMs: this.intervalMs } }).finish()
      : bytes;
  }
}
