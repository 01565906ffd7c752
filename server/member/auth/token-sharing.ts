/**
 * Sends the extensions of auth tokens to all peers, so that a token in use stays valid after a failover. They bypass the
 * log, because a lost extension costs only a login. After a start or a failed request, two members exchange all their
 * extensions.
 */
import type { Clock } from '../../lib/clock.js';
import type { RaftNode } from '../../node/raft-node.js';
import { CLUSTER_TIME_PERIOD_MS } from '../../state/session/session-limits.js';
import { PeriodicTask } from '../periodic-task.js';
import type { TokenExtension, TokenExtensions } from './token-extensions.js';

interface SharedExtensions {
  readonly tokenExtensions: TokenExtension[];
}

interface SharingRequest extends SharedExtensions {
  /** Requests all extensions of the receiver. */
  readonly allExtensions: boolean;
}

export interface TokenSharingDeps {
  readonly node: RaftNode;
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly extensions: TokenExtensions;
  readonly ttlMs: number;
  /** Passes the request to the peer's `receive`. Rejects if the peer does not respond. */
  readonly send: (peer: bigint, request: SharingRequest) => Promise<SharedExtensions>;
}

export class TokenSharing extends PeriodicTask {
  readonly #deps: TokenSharingDeps;
  /** The peers that need only new extensions. */
  readonly #synced = new Set<bigint>();

  constructor(deps: TokenSharingDeps) {
    super(deps.clock, () => Math.min(deps.ttlMs, CLUSTER_TIME_PERIOD_MS) / 2);
    this.#deps = deps;
    // Clients return to a restarted member as soon as it has a leader, so it must not wait for the interval.
    deps.node.onLeadershipChange(() => {
      if (this.isRunning) this.check();
    });
  }

  receive({ tokenExtensions, allExtensions }: SharingRequest): SharedExtensions {
    const known = allExtensions ? this.#unexpired() : [];
    this.#deps.extensions.merge(tokenExtensions);
    return { tokenExtensions: known };
  }

  protected check(): void {
    const { node, extensions, send } = this.#deps;
    if (!node.machine.auth.isEnabled) return;
    const unsent = extensions.takeUnsent();
    for (const { id } of node.machine.members()) {
      const allExtensions = !this.#synced.has(id);
      if (id === node.id || (!allExtensions && unsent.length === 0)) continue;
      this.#synced.add(id);
      send(id, { tokenExtensions: allExtensions ? this.#unexpired() : unsent, allExtensions }).then(
        ({ tokenExtensions }) => extensions.merge(tokenExtensions),
        () => this.#synced.delete(id),
      );
    }
  }

  #unexpired(): TokenExtension[] {
    return this.#deps.extensions.unexpired(this.#deps.node.machine.sessions.timeMs);
  }
}
