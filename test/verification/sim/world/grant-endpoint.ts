/**
 * The grant API of a running member, as simulated clients call it, with the latency and checks of `KvEndpoint`. Calls
 * go through the real Coordination service, except `acquire` and `granted`, which enqueue and then wait as a session
 * does.
 */
import type {
  AcquireReply,
  AwaitRequest,
  AwaitReply,
  QueuesReply,
  GrantMember,
  QueueReply,
} from '../../../../server/member/grant-member.ts';
import type { Header, RequestOptions } from '../../../../server/member/member.ts';
import type {
  GrantAcquireCommand,
  GrantExtendCommand,
  GrantForceCommand,
  GrantProclaimCommand,
  GrantReleaseCommand,
  GrantReleaseOwnedCommand,
} from '../../../../server/state/model/command.ts';
import type { Call, KvEndpoint } from './kv-endpoint.ts';
import type { ServedGrants } from './served-grants.ts';

interface Answer {
  readonly header: Header;
}

export interface GrantTarget
  extends Pick<GrantMember, 'acquire' | 'release' | 'proclaim' | 'force' | 'granted' | 'describe' | 'next'> {
  /** Like `acquire`, but a request that may wait resolves only once it is granted. */
  attain: GrantMember['acquire'];
  extend(command: GrantExtendCommand, options?: RequestOptions): Promise<Answer & { readonly token: number }>;
  releaseOwned(command: GrantReleaseOwnedCommand, options?: RequestOptions): ReturnType<GrantMember['release']>;
}

export class GrantEndpoint implements GrantTarget {
  readonly #kvEndpoint: KvEndpoint;
  readonly #grants: GrantMember;
  readonly #served: ServedGrants;

  constructor(kvEndpoint: KvEndpoint, grants: GrantMember, served: ServedGrants) {
    this.#kvEndpoint = kvEndpoint;
    this.#grants = grants;
    this.#served = served;
  }

  attain(command: GrantAcquireCommand, options?: RequestOptions): Promise<AcquireReply> {
    return this.#call('grantAttain', options, (local) => this.#served.acquire(command, local));
  }

  acquire(command: GrantAcquireCommand, options?: RequestOptions): Promise<AcquireReply> {
    return this.#call('grantAcquire', options, (local) => this.#grants.acquire(command, local));
  }

  release(command: GrantReleaseCommand, options?: RequestOptions): Promise<{ header: Header; released: boolean }> {
    return this.#call('grantRelease', options, (local) => this.#served.release(command, local));
  }

  extend(command: GrantExtendCommand, options?: RequestOptions): ReturnType<GrantTarget['extend']> {
    return this.#call('grantExtend', options, (local) => this.#served.extend(command, local));
  }

  releaseOwned(command: GrantReleaseOwnedCommand, options?: RequestOptions): ReturnType<GrantTarget['releaseOwned']> {
    return this.#call('grantReleaseOwned', options, (local) => this.#served.releaseOwned(command, local));
  }

  proclaim(command: GrantProclaimCommand, options?: RequestOptions): Promise<Answer> {
    return this.#call('grantProclaim', options, (local) => this.#served.proclaim(command, local));
  }

  force(command: GrantForceCommand, options?: RequestOptions): Promise<Answer> {
    return this.#call('grantForce', options, (local) => this.#served.force(command, local));
  }

  describe(_: undefined, limit: number, options?: RequestOptions): Promise<QueuesReply> {
    return this.#call('grantDescribe', options, (local) => this.#served.describe(limit, local));
  }

  /** Waits for a queued request. Not linearizable: the header reflects this member's state, which may lag. */
  granted(place: AwaitRequest, options?: RequestOptions): Promise<AwaitReply> {
    const make: Call<AwaitReply>['make'] = (_, local) => this.#grants.granted(place, local);
    return this.#kvEndpoint.call(options, {
      name: 'granted',
      isLinearizable: false,
      make,
      headerOf: ({ header }) => header,
    });
  }

  next(name: string, change: number, options: RequestOptions): Promise<QueueReply> {
    const make: Call<QueueReply>['make'] = (_, local) => this.#served.next(name, change, local.signal);
    return this.#kvEndpoint.call(options, {
      name: 'grantNext',
      isLinearizable: false,
      make,
      headerOf: () => undefined,
    });
  }

  #call<T extends Answer>(
    name: string,
    options: RequestOptions | undefined,
    make: (local: RequestOptions) => Promise<T>,
  ): Promise<T> {
    return this.#kvEndpoint.call(options, {
      name,
      isLinearizable: true,
      make: (_, local) => make(local),
      headerOf: ({ header }) => header,
    });
  }
}
