/**
 * Sends the extensions of auth tokens and the console's logins to all peers, so that a token in use stays valid after a
 * failover, and a revoked one is valid nowhere. They bypass the log, because losing them costs only a login. After a
 * start or a failed request, two members exchange all their records.
 */
import type { Clock } from '../../lib/clock.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { CLUSTER_TIME_PERIOD_MS } from '../../state/session/session-limits.ts';
import { PeriodicTask } from '../periodic-task.ts';
import type { ConsoleLogin, ConsoleLogins } from './console-logins.ts';
import type { TokenExtension, TokenExtensions } from './token-extensions.ts';

interface SharedExtensions {
  readonly tokenExtensions: TokenExtension[];
  readonly consoleLogins: ConsoleLogin[];
}

interface SharingRequest extends SharedExtensions {
  /** Requests all extensions and logins of the receiver. */
  readonly allExtensions: boolean;
}

export interface TokenSharingDeps {
  readonly node: RaftNode;
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly extensions: TokenExtensions;
  readonly logins: ConsoleLogins;
  readonly ttlMs: number;
  /** Passes the request to the peer's `receive`. Rejects if the peer does not respond. */
  readonly send: (peer: bigint, request: SharingRequest) => Promise<SharedExtensions>;
}

export class TokenSharing extends PeriodicTask {
  readonly #deps: TokenSharingDeps;
  /** The peers that need only new extensions. */
  readonly #synced = new Set<bigint>();
  /** The requests of the last call of `share`. */
  #latest: Promise<unknown> | undefined;
  #caughtUp: Promise<unknown> | undefined;

  constructor(deps: TokenSharingDeps) {
    super(deps.clock, () => Math.min(deps.ttlMs, CLUSTER_TIME_PERIOD_MS) / 2);
    this.#deps = deps;
    // Clients return to a restarted member as soon as it has a leader, so it must not wait for the interval.
    deps.node.onLeadershipChange(() => {
      if (this.isRunning) this.check();
    });
  }

  receive(request: SharingRequest): SharedExtensions {
    const known = request.allExtensions ? this.#all() : { tokenExtensions: [], consoleLogins: [] };
    this.#merge(request);
    return known;
  }

  /** Sends the unsent records now. Resolves when every peer has responded or failed; a failed peer is retried later. */
  async share(): Promise<void> {
    const { node, extensions, logins, send } = this.#deps;
    if (!node.machine.auth.isEnabled) return;
    const unsent = { tokenExtensions: extensions.takeUnsent(), consoleLogins: logins.takeUnsent() };
    const hasUnsent = unsent.tokenExtensions.length + unsent.consoleLogins.length > 0;
    const requests = node.machine.members().flatMap(({ id }) => {
      const allExtensions = !this.#synced.has(id);
      if (id === node.id || (!allExtensions && !hasUnsent)) return [];
      this.#synced.add(id);
      return send(id, { ...(allExtensions ? this.#all() : unsent), allExtensions }).then(
        (response) => this.#merge(response),
        () => void this.#synced.delete(id),
      );
    });
    this.#latest = Promise.all(requests);
    await this.#latest;
  }

  /** Resolves once this process has fetched the records of the reachable peers. Only the first call sends requests. */
  async catchUp(): Promise<void> {
    await (this.#caughtUp ??= Promise.all([this.#latest, this.share()]));
  }

  protected check(): void {
    const { node, logins } = this.#deps;
    logins.prune(node.machine.sessions.timeMs);
    void this.share();
  }

  #merge({ tokenExtensions, consoleLogins }: SharedExtensions): void {
    this.#deps.extensions.merge(tokenExtensions);
    this.#deps.logins.merge(consoleLogins);
  }

  #all(): SharedExtensions {
    const { node, extensions, logins } = this.#deps;
    return { tokenExtensions: extensions.unexpired(node.machine.sessions.timeMs), consoleLogins: logins.all() };
  }
}
