/**
 * Serves the lease API, with TTLs in whole seconds. As in member.ts, a failed request can have taken effect only if its
 * error is OUTCOME_UNKNOWN.
 */
import { type ByteString, compareBigints } from '../lib/bytes.ts';
import { yieldToEventLoop } from '../lib/clock.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import type { Random } from '../lib/random.ts';
import type { LogIndex } from '../raft/types.ts';
import { type Caller, NOBODY } from '../state/model/caller.ts';
import type { LeaseGrantCommand } from '../state/model/command.ts';
import { LEASE_TTL_MS_MAX } from '../state/lease-commands.ts';
import { SlicedSort } from '../state/mvcc/sliced-sort.ts';
import type { LeaseBinding, LeaseTime } from '../node/ports.ts';
import { LIMITS } from '../node/limits.ts';
import { type BoundLeases, type MemberBindings, NodeBoundLeases } from './bound-leases.ts';
import { type Header, LINEARIZABLE, type RequestOptions, SERIALIZABLE } from './member.ts';
import { type MemberDeps, Requests, unwrapResult } from './requests.ts';
import { OUTAGE_GRACE_MS_MAX, type OutageGrace, outageGraceOf } from '../lib/outage-grace.ts';

export interface LeaseGrantRequest extends OutageGrace {
  readonly id: bigint;
  readonly ttl: bigint;
}

export interface LeaseGrantReply extends OutageGrace {
  readonly header: Header;
  readonly id: bigint;
  readonly ttl: bigint;
}

export interface LeaseRevokeReply {
  readonly header: Header;
}

export interface LeaseKeepAliveReply {
  /** The response header, taken just before the lease was renewed. */
  readonly header: Header;
  readonly id: bigint;
  /** The granted TTL, or 0n if the lease does not exist. */
  readonly ttl: bigint;
  /** The lease's binding epoch, if the renewal had a binding and the leader supports bindings. */
  readonly epoch?: string | undefined;
}

export interface LeaseTimeToLiveReply {
  readonly header: Header;
  readonly id: bigint;
  /** The remaining TTL, rounded down, or -1n if the lease does not exist. */
  readonly ttl: bigint;
  /** 0n if the lease does not exist. */
  readonly grantedTtl: bigint;
  /** The attached keys in byte order. Empty unless they were requested. */
  readonly keys: readonly ByteString[];
}

export interface LeaseListReply {
  readonly header: Header;
  /** Sorted by expiry. On a follower the order is approximate, because only the leader tracks deadlines. */
  readonly ids: readonly bigint[];
}

/** The heap of one key and of one lease in a sorted list. */
const LISTED_KEY_BYTES = 16;
const LISTED_LEASE_BYTES = 128;

const ANY_USER = { kind: 'anyUser' } as const;
/** How many random ids a lease grant tries. One collision is bad luck; more mean a broken random source. */
const GRANT_ATTEMPTS = 3;
const SECOND_MS = 1000;
const TTL_MAX = BigInt(LEASE_TTL_MS_MAX / SECOND_MS);
/** The minimum TTL in election timeouts, as in etcd. A lease must outlast a leader election. */
const TTL_MIN_ELECTIONS = 1.5;

export interface LeaseMemberDeps extends MemberDeps {
  readonly random: Random;
  readonly electionMs: number;
}

/** The part of NodeLeaseMember that the lease service calls, so that tests can substitute a fake. */
export type LeaseMember = Omit<NodeLeaseMember, 'grantCommand'>;

export class NodeLeaseMember {
  readonly #deps: LeaseMemberDeps;
  readonly #requests: Requests;
  readonly #ttlMin: bigint;
  readonly #boundLeases: MemberBindings = { streams: new Set(), count: 0, prunedAt: -Infinity };

  constructor(deps: LeaseMemberDeps) {
    this.#deps = deps;
    this.#requests = new Requests(deps);
    this.#ttlMin = BigInt(Math.ceil((TTL_MIN_ELECTIONS * deps.electionMs) / SECOND_MS));
  }

  /**
   * Grants a lease, with a random id if `id` is 0n. A TTL below the minimum is raised to it. Rejects with
   * LEASE_TTL_TOO_LARGE, LEASE_EXISTS, TOO_MANY_LEASES or NO_SPACE.
   */
  async grant(request: LeaseGrantRequest, options?: RequestOptions): Promise<LeaseGrantReply> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#grant(this.grantCommand(request), options);
      } catch (error) {
        const isClash = error instanceof QuorateError && error.code === 'LEASE_EXISTS';
        if (request.id !== 0n || !isClash || attempt === GRANT_ATTEMPTS) throw error;
      }
    }
  }

  /** Builds the log command that grants a lease. Throws LEASE_TTL_TOO_LARGE or INVALID_LEASE. */
  grantCommand({ id, ttl, outageGraceMs = 0 }: LeaseGrantRequest): LeaseGrantCommand {
    if (outageGraceMs > OUTAGE_GRACE_MS_MAX)
      throw new QuorateError('INVALID_LEASE', `outage_grace_ms is ${outageGraceMs}, at most ${OUTAGE_GRACE_MS_MAX}`);
    if (ttl > TTL_MAX) throw new QuorateError('LEASE_TTL_TOO_LARGE', `${ttl} s, at most ${TTL_MAX}`);
    const granted = ttl < this.#ttlMin ? this.#ttlMin : ttl;
    return {
      kind: 'leaseGrant',
      id: id === 0n ? this.#randomId() : id,
      ttlMs: Number(granted) * SECOND_MS,
      ...outageGraceOf({ outageGraceMs }),
    };
  }

  /**
   * Revokes a lease. `sender` is the label of a client outside a session. The lock-delays of the holders then apply.
   * Rejects with LEASE_NOT_FOUND if the lease does not exist.
   */
  revoke(id: bigint, options?: RequestOptions, sender?: string): Promise<LeaseRevokeReply> {
    const forced = sender !== undefined && { isForced: true as const, sender };
    return this.#requests.proposeForHeader({ kind: 'leaseRevoke', id, ...forced }, options);
  }

  /** Renews a lease. Rejects with NO_LEADER, or with TIMEOUT if the leader cannot confirm its leadership. */
  async keepAlive(id: bigint, options?: RequestOptions, binding?: LeaseBinding): Promise<LeaseKeepAliveReply> {
    await this.#requests.allow({ kind: 'renewLease', id }, options);
    if (binding !== undefined) await this.#requests.allow({ kind: 'leaseRevoke', id }, options);
    const header = this.#requests.header();
    const { ttlMs, epoch } = await this.#requestFromLeader(id, true, options, binding);
    return { header, id, ttl: seconds(ttlMs), epoch };
  }

  /** Returns an empty set of bound leases for a keepalive stream of `caller`. The stream must close it. */
  boundLeases(caller: Caller, onNewLeader: () => void): BoundLeases {
    const reportDisconnect = (id: bigint, binding: LeaseBinding): void => {
      // The caller's permissions and the lease's keys may have changed since the renewal.
      const consistency = this.#deps.node.machine.auth.isEnabled ? LINEARIZABLE : SERIALIZABLE;
      this.#requests
        .read({ kind: 'leaseRevoke', id }, consistency, { caller }, () => undefined)
        .then(() => this.#requestFromLeader(id, false, undefined, binding))
        .catch((error: unknown) => {
          // Without the notice, the lease expires by its TTL.
          if (!(error instanceof QuorateError)) throw error;
        });
    };
    return new NodeBoundLeases({ ...this.#deps, total: this.#boundLeases, reportDisconnect, onNewLeader });
  }

  async timeToLive(
    { id, keys }: { id: bigint; keys: boolean },
    options?: RequestOptions,
  ): Promise<LeaseTimeToLiveReply> {
    const within = { ...options, deadline: this.#requests.deadline(options) };
    await this.#requests.allow(ANY_USER, within);
    for (;;) {
      const before = this.#grantOf(id);
      const { ttlMs, leftMs } = await this.#requestFromLeader(id, false, within);
      // The lease is gone on the leader. Catch up first, so that a later read here does not still show its keys.
      if (ttlMs === 0) return this.#requests.read(ANY_USER, LINEARIZABLE, within, () => this.#noLease(id));
      const time = { id, ttl: seconds(leftMs), grantedTtl: seconds(ttlMs) };
      if (!keys) return { header: this.#requests.header(), ...time, keys: [] };
      // The TTL came from the leader, but the keys are read locally. Retry if the lease id was reused meanwhile.
      const reply = await this.#requests.read({ kind: 'readLease', id }, LINEARIZABLE, within, () => {
        const grant = this.#grantOf(id);
        if (grant === undefined) return this.#noLease(id);
        if (grant !== before) return undefined;
        const { leases } = this.#deps.node.machine;
        options?.memory?.reserve(leases.keyCount(id) * LISTED_KEY_BYTES);
        return { header: this.#requests.header(), ...time, keys: leases.keysOf(id) };
      });
      if (reply !== undefined) return reply;
    }
  }

  /** Lists leases from this member's local state. */
  leases(options?: RequestOptions): Promise<LeaseListReply> {
    return this.#requests.read(ANY_USER, SERIALIZABLE, options, () => {
      options?.memory?.reserve(this.#deps.node.machine.leases.size * LISTED_LEASE_BYTES);
      return this.#list(options?.caller ?? NOBODY);
    });
  }

  /** Lists the leases, omitting those with keys that the caller may not read. */
  async #list(caller: Caller): Promise<LeaseListReply> {
    const { node, clock } = this.#deps;
    const header = this.#requests.header();
    const { machine } = node;
    const leases = [...machine.leases.all()]
      .filter(({ id }) => machine.authorize(caller, { kind: 'readLease', id }) === undefined)
      .map(({ id, ttlMs, remainingMs }) => ({
        id,
        expiresAt: node.timedLease(id)?.deadline ?? (remainingMs || ttlMs),
      }));
    const sort = new SlicedSort(
      leases,
      (a, b) => a.expiresAt - b.expiresAt || compareBigints(a.id, b.id),
      leases.length,
    );
    for (;;) {
      const sorted = sort.step(LIMITS.leaseSlice);
      if (sorted !== undefined) return { header, ids: sorted.map(({ id }) => id) };
      await yieldToEventLoop(clock);
    }
  }

  #grant(command: LeaseGrantCommand, options: RequestOptions | undefined): Promise<LeaseGrantReply> {
    return this.#requests.propose(command, options, (applied) => {
      const { id, ttlMs } = unwrapResult(applied, 'leaseGrant');
      return { header: this.#requests.header(applied.revision), id, ttl: seconds(ttlMs), ...outageGraceOf(command) };
    });
  }

  #requestFromLeader(
    id: bigint,
    renew: boolean,
    options: RequestOptions | undefined,
    binding?: LeaseBinding,
  ): Promise<LeaseTime> {
    const deadline = this.#requests.deadline(options);
    return new Promise((resolve, reject) => {
      const request = { id, renew, caller: options?.address, binding };
      this.#deps.node.requestLease(request, deadline, { answered: resolve, failed: reject });
    });
  }

  /** Returns the index of the log entry that created the lease, which distinguishes leases that reuse an id. */
  #grantOf(id: bigint): LogIndex | undefined {
    return this.#deps.node.machine.leases.get(id)?.grantedIndex;
  }

  #noLease(id: bigint): LeaseTimeToLiveReply {
    return { header: this.#requests.header(), id, ttl: -1n, grantedTtl: 0n, keys: [] };
  }

  /** Returns a positive 63-bit id. */
  #randomId(): bigint {
    const { random } = this.#deps;
    const id = (BigInt(random.below(2 ** 31)) << 32n) | BigInt(random.below(2 ** 32));
    return id === 0n ? 1n : id;
  }
}

export function seconds(ms: number): bigint {
  return BigInt(Math.floor(ms / SECOND_MS));
}
