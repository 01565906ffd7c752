/**
 * A lock based on etcd's Lock service, with a new lease for each acquisition. A call that fails or times out is retried
 * on another member with the same lease, which keeps its position in the queue.
 */
import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { KVDefinition, RangeRequest } from '../../../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../../../proto/gen/etcd/lock.ts';
import type { Random } from '../../../../../server/lib/random.ts';
import { callOn } from '../../../../server/rpc/call-on.ts';
import { type ExclusiveLock, type Held, pause } from './locks.ts';

const callMs = 3_000;
/** Upper bound of a Lock call's random deadline. It is often shorter than the wait, to exercise retries. */
const waitMsMax = 400;
const retryMsMax = 25;

const { leaseGrant, leaseRevoke } = LeaseDefinition.methods;
const { lock, unlock } = LockDefinition.methods;

/** Errors that mean the lease or its queue entry is gone, so the next attempt needs a new lease. */
const leaseGone = /requested lease not found|session is expired/;

export class ServiceLock implements ExclusiveLock {
  readonly #clients: readonly Client[];
  readonly #random: Random;
  #place: number;

  constructor(endpoints: readonly string[], random: Random) {
    const options = { 'grpc.initial_reconnect_backoff_ms': 50, 'grpc.max_reconnect_backoff_ms': 100 };
    this.#clients = endpoints.map((endpoint) => new Client(endpoint, credentials.createInsecure(), options));
    this.#random = random;
    this.#place = random.below(endpoints.length);
  }

  async acquire({ ttlSeconds }: { readonly ttlSeconds: number }): Promise<Held> {
    for (;;) {
      const grantedMs = performance.now();
      const lease = await this.#untilDone(
        async (client) =>
          (await callOn(client, LeaseDefinition, leaseGrant, { ID: 0n, TTL: BigInt(ttlSeconds) }, callMs)).ID,
      );
      const key = await this.#enter(lease);
      const token = key && (await this.#tokenOf(key));
      if (key !== undefined && token !== undefined) {
        return {
          token,
          endsAtMs: grantedMs + ttlSeconds * 1000,
          release: () => this.#release(key, lease),
          abandon: () => undefined,
        };
      }
    }
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }

  /** Waits for the lock and returns its key, or undefined if the lease has expired. */
  async #enter(lease: bigint): Promise<Buffer | undefined> {
    try {
      return await this.#untilDone(async (client) => {
        const waitMs = 20 + this.#random.below(waitMsMax);
        return (await callOn(client, LockDefinition, lock, { name: Buffer.from('mutex'), lease }, waitMs)).key;
      });
    } catch (error) {
      if (leaseGone.test(String(error))) return undefined;
      throw error;
    }
  }

  /** Returns the key's create revision as the fencing token, or undefined if the key is gone. */
  async #tokenOf(key: Buffer): Promise<number | undefined> {
    const request = RangeRequest.fromPartial({ key });
    const { kvs } = await this.#untilDone((client) =>
      callOn(client, KVDefinition, KVDefinition.methods.range, request, callMs),
    );
    return kvs[0] && Number(kvs[0].createRevision);
  }

  /** Revokes the lease, half of the time after an explicit Unlock, to cover both ways of releasing. */
  async #release(key: Buffer, ID: bigint): Promise<void> {
    if (this.#random.below(2) === 0) {
      await this.#untilDone((client) => callOn(client, LockDefinition, unlock, { key }, callMs));
    }
    await this.#untilDone((client) => callOn(client, LeaseDefinition, leaseRevoke, { ID }, callMs)).catch(
      (error: unknown) => {
        if (!leaseGone.test(String(error))) throw error;
      },
    );
  }

  /** Tries the members in turn until the call succeeds. Rejects on an error that is not transient. */
  async #untilDone<T>(call: (client: Client) => Promise<T>): Promise<T> {
    for (;;) {
      const client = this.#clients[this.#place % this.#clients.length];
      if (client === undefined) throw new Error('no members');
      try {
        return await call(client);
      } catch (error) {
        if (!isTransient(error)) throw error;
        this.#place += 1;
        await pause(this.#random, retryMsMax);
      }
    }
  }
}

/**
 * Returns whether another member may succeed: after a timeout, a lost connection or a lost leader. etcd's Lock service
 * reports leader problems with code 2 (UNKNOWN), so the message is checked too.
 */
function isTransient(error: unknown): boolean {
  const { code, details } = error as ServiceError;
  return code === 4 || code === 14 || code === 1 || /request timed out|leader changed|^context /.test(details);
}
