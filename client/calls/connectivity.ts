/** Assembles the connections, the login and the cluster guard, for a client and for its renewer thread. */
import { MemberRotation } from '../core/member-rotation.js';
import type { Connection } from '../transport/transport.js';
import { Authenticator, certificateOnly, noTokens } from './authenticator.js';
import type { CallerOptions } from './caller.js';
import type { CredentialSource } from './credentials.js';
import { ConnectionManager, type ConnectionManagerOptions } from './failover/connection-manager.js';
import { ClusterGuard, type ClusterGuardDeps } from './guard/cluster-guard.js';
import { GuardedConnection } from './guard/guarded-connection.js';
import { probe } from './guard/probe.js';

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
