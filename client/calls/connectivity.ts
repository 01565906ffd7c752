/** Assembles the connections, the login and the cluster guard, for a client and for its renewer thread. */
import { MemberRotation } from '../core/member-rotation.ts';
import type { Connection } from '../transport/transport.ts';
import { Authenticator, certificateOnly, noTokens } from './authenticator.ts';
import type { CallerOptions } from './caller.ts';
import type { CredentialSource } from './credentials.ts';
import { ConnectionManager, type ConnectionManagerOptions } from './failover/connection-manager.ts';
import { ClusterGuard, type ClusterGuardDeps } from './guard/cluster-guard.ts';
import { GuardedConnection } from './guard/guarded-connection.ts';
import { probe } from './guard/probe.ts';

type Options = Pick<ConnectionManagerOptions, 'transport' | 'clock' | 'random' | 'onStep'> &
  Pick<ClusterGuardDeps, 'endpoints' | 'logger' | 'isPassive'> & {
    readonly auth: CredentialSource | undefined;
    readonly tls?: { readonly cert?: unknown; readonly certFile?: string } | undefined;
  };

export interface Connectivity extends Pick<CallerOptions, 'rotation' | 'connectionTo' | 'tokens'> {
  readonly connections: ConnectionManager;
  readonly authenticator: Authenticator | undefined;
  /** Undefined if the transport can reach only one cluster. */
  readonly guard: ClusterGuard | undefined;
}

export function createConnectivity(options: Options): Connectivity {
  const { transport, endpoints, auth, tls, clock, random } = options;
  const rotation = new MemberRotation(endpoints, random);
  const connections: ConnectionManager = new ConnectionManager({
    ...options,
    rotation,
    guarded: (connection) => (guard ? new GuardedConnection(guard, connection) : connection),
  });
  const authenticator = auth && new Authenticator(auth, connections, clock);
  const hasCertificate = Boolean(tls?.certFile || tls?.cert);
  const tokens = authenticator ?? (hasCertificate ? certificateOnly : noTokens);
  const guard =
    transport.isSingleCluster === true
      ? undefined
      : new ClusterGuard({ ...options, rotation, connections, probe: (one) => probe({ tokens, auth }, one) });
  const connectionTo = (address: string): Connection =>
    connections.forCall(address, (connection) => {
      // Unary calls and scans count as bulk data, because they also compete with keepalives for a member's stream limit.
      connection.carried(Infinity);
      return connections.guarded(connection);
    });
  return { connections, rotation, connectionTo, authenticator, tokens, guard };
}
