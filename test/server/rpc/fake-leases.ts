/** A LeaseMember that returns the results that a test sets, and records its calls. */
import type {
  LeaseGrantReply,
  LeaseKeepAliveReply,
  LeaseListReply,
  LeaseMember,
  LeaseTimeToLiveReply,
} from '../../../server/member/lease-member.ts';
import type { BoundLeases } from '../../../server/member/bound-leases.ts';
import { header } from './fake-member.ts';

export class FakeLeases implements LeaseMember {
  readonly calls: (readonly [method: string, request: unknown])[] = [];
  failure: Error | undefined;
  /** Supplies the TTL for each renewal. */
  onKeepAlive: (id: bigint) => Promise<bigint> = async () => 60n;
  onTimeToLive: Omit<LeaseTimeToLiveReply, 'header' | 'id'> = { ttl: 5n, grantedTtl: 60n, keys: ['\xff', 'a'] };
  onLeases: readonly bigint[] = [];
  /** Reports a new leader to the last stream that has bound a lease. */
  changeLeader: (() => void) | undefined;

  async grant(request: { id: bigint; ttl: bigint }): Promise<LeaseGrantReply> {
    this.#take('grant', request);
    return { header, id: request.id === 0n ? 77n : request.id, ttl: request.ttl };
  }

  async revoke(id: bigint): Promise<{ header: typeof header }> {
    this.#take('revoke', id);
    return { header };
  }

  async keepAlive(id: bigint): Promise<LeaseKeepAliveReply> {
    this.#take('keepAlive', id);
    return { header, id, ttl: await this.onKeepAlive(id) };
  }

  boundLeases(_: unknown, onNewLeader: () => void): BoundLeases {
    this.changeLeader = onNewLeader;
    return { bind: () => true, close: (isDisconnect) => this.#take('close', { isDisconnect }) };
  }

  async timeToLive(request: { id: bigint; keys: boolean }): Promise<LeaseTimeToLiveReply> {
    this.#take('timeToLive', request);
    return { header, id: request.id, ...this.onTimeToLive };
  }

  async leases(): Promise<LeaseListReply> {
    this.#take('leases', undefined);
    return { header, ids: this.onLeases };
  }

  #take(method: string, request: unknown): void {
    this.calls.push([method, request]);
    if (this.failure !== undefined) throw this.failure;
  }
}
