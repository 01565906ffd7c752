/** The lease API of a running member, as simulated clients call it, with the latency and checks of `KvEndpoint`. */
import type {
  LeaseGrantReply,
  LeaseKeepAliveReply,
  LeaseListReply,
  LeaseMember,
  LeaseTimeToLiveReply,
} from '../../../../server/member/lease-member.ts';
import type { Header, RequestOptions } from '../../../../server/member/member.ts';
import type { KvEndpoint } from './kv-endpoint.ts';

const headerOf = ({ header }: { readonly header: Header }): Header => header;

export interface LeaseEndpointDeps {
  readonly kvEndpoint: KvEndpoint;
  readonly leases: LeaseMember;
  /** Records that the member is handling a keepalive for this lease. Call the returned function when it is done. */
  readonly renewing: (id: bigint) => () => void;
}

export class LeaseEndpoint implements Omit<LeaseMember, 'boundLeases'> {
  readonly #deps: LeaseEndpointDeps;

  constructor(deps: LeaseEndpointDeps) {
    this.#deps = deps;
  }

  grant(request: { id: bigint; ttl: bigint }, options?: RequestOptions): Promise<LeaseGrantReply> {
    const { kvEndpoint, leases } = this.#deps;
    const make = (_: unknown, local: RequestOptions): Promise<LeaseGrantReply> => leases.grant(request, local);
    return kvEndpoint.call(options, { name: 'leaseGrant', isLinearizable: true, make, headerOf });
  }

  revoke(id: bigint, options?: RequestOptions, sender?: string): Promise<{ readonly header: Header }> {
    const { kvEndpoint, leases } = this.#deps;
    const make = (_: unknown, local: RequestOptions): Promise<{ header: Header }> => leases.revoke(id, local, sender);
    return kvEndpoint.call(options, { name: 'leaseRevoke', isLinearizable: true, make, headerOf });
  }

  /** Not linearizable: the member builds the header from its own state, before it responds. */
  keepAlive(id: bigint, options?: RequestOptions): Promise<LeaseKeepAliveReply> {
    const { kvEndpoint, leases, renewing } = this.#deps;
    const make = async (_: unknown, local: RequestOptions): Promise<LeaseKeepAliveReply> => {
      const renewed = renewing(id);
      try {
        return await leases.keepAlive(id, local);
      } finally {
        renewed();
      }
    };
    return kvEndpoint.call(options, { name: 'leaseKeepAlive', isLinearizable: false, make, headerOf });
  }

  timeToLive(
    request: { readonly id: bigint; readonly keys: boolean },
    options?: RequestOptions,
  ): Promise<LeaseTimeToLiveReply> {
    const { kvEndpoint, leases } = this.#deps;
    const make = (_: unknown, local: RequestOptions): Promise<LeaseTimeToLiveReply> =>
      leases.timeToLive(request, local);
    // Not checked for linearizability: the remaining time comes from the leader and has no revision. The keys are read
    // on this member and are never stale.
    return kvEndpoint.call(options, { name: 'leaseTimeToLive', isLinearizable: false, make, headerOf });
  }

  leases(options?: RequestOptions): Promise<LeaseListReply> {
    const { kvEndpoint, leases } = this.#deps;
    const make = (_: unknown, local: RequestOptions): Promise<LeaseListReply> => leases.leases(local);
    return kvEndpoint.call(options, { name: 'leases', isLinearizable: false, make, headerOf });
  }
}
