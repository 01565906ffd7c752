/** Tracks the leases that are bound to one keepalive stream, and reports them to the leader if the client disconnects. */
import { QuorateError } from '../lib/quorate-error.ts';
import { LIMITS } from '../node/limits.ts';
import type { LeaseBinding } from '../node/ports.ts';
import type { MemberDeps } from './requests.ts';

const GRACE_MS = { min: 100, max: 60_000 } as const;
/** An epoch consists of two safe integers, two separators and the number of a stream. */
const EPOCH_LENGTH_MAX = 35;
/** How often a member drops the bindings of leases that have ended. */
const PRUNE_EVERY_MS = 10_000;

export interface BoundLeases {
  /** Records the binding of a renewal. Returns false if the member has too many. Throws INVALID_LEASE. */
  bind(id: bigint, binding: LeaseBinding): boolean;
  /** Drops all bindings when the stream ends. With `isDisconnect`, their grace periods start. */
  close(isDisconnect: boolean): void;
}

/** The bindings of all keepalive streams of a member. */
export interface MemberBindings {
  readonly streams: Set<NodeBoundLeases>;
  count: number;
  prunedAt: number;
}

export interface BoundLeasesDeps extends Pick<MemberDeps, 'node' | 'clock'> {
  readonly total: MemberBindings;
  readonly reportDisconnect: (id: bigint, binding: LeaseBinding) => void;
  /** Called when another leader takes over, which knows none of the bindings. */
  readonly onNewLeader: () => void;
}

export class NodeBoundLeases implements BoundLeases {
  readonly #deps: BoundLeasesDeps;
  readonly #bindings = new Map<bigint, { readonly binding: LeaseBinding; readonly at: number }>();
  readonly #unsubscribe: () => void;

  constructor(deps: BoundLeasesDeps) {
    const { node, onNewLeader } = deps;
    this.#deps = deps;
    deps.total.streams.add(this);
    let knownTerm = node.leader === 0n ? 0 : node.core.term;
    this.#unsubscribe = node.onLeadershipChange(({ leader, term }) => {
      if (leader === 0n || term === knownTerm) return;
      knownTerm = term;
      onNewLeader();
    });
  }

  bind(id: bigint, binding: LeaseBinding): boolean {
    checkBinding(binding);
    const { total, clock } = this.#deps;
    const at = clock.now();
    if (at - total.prunedAt >= PRUNE_EVERY_MS) {
      total.prunedAt = at;
      for (const stream of total.streams) stream.#prune(at);
    }
    if (!this.#bindings.has(id)) {
      if (total.count >= LIMITS.boundLeasesMax) return false;
      total.count += 1;
    }
    this.#bindings.set(id, { binding, at });
    return true;
  }

  close(isDisconnect: boolean): void {
    this.#unsubscribe();
    this.#deps.total.streams.delete(this);
    if (isDisconnect) for (const [id, { binding }] of this.#bindings) this.#deps.reportDisconnect(id, binding);
    this.#deps.total.count -= this.#bindings.size;
    this.#bindings.clear();
  }

  /** Spares recent bindings, because this member may not have applied the grants of their leases yet. */
  #prune(now: number): void {
    const { node, total } = this.#deps;
    if (!node.isServing) return;
    for (const [id, { at }] of this.#bindings) {
      if (now - at < PRUNE_EVERY_MS || node.machine.leases.get(id) !== undefined) continue;
      this.#bindings.delete(id);
      total.count -= 1;
    }
  }
}

function checkBinding({ graceMs, epoch }: LeaseBinding): void {
  const { min, max } = GRACE_MS;
  if (graceMs < min || graceMs > max)
    throw new QuorateError('INVALID_LEASE', `grace_ms must be from ${min} to ${max}, not ${graceMs}`);
  if (epoch.length > EPOCH_LENGTH_MAX)
    throw new QuorateError('INVALID_LEASE', `the epoch has ${epoch.length} characters, at most ${EPOCH_LENGTH_MAX}`);
}
