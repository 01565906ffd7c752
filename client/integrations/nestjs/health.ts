import { isReady } from '../../api/readiness.ts';
import type { ClientState } from '../../calls/caller.ts';
import type { Client } from '../../client.ts';

/** The result of {@link QuorateHealthIndicator.check}, in the format of a `@nestjs/terminus` health indicator. */
export type QuorateHealth = Record<string, { readonly status: 'up' | 'down'; readonly state: ClientState }>;

/**
 * Reports whether the client is connected to a cluster that has a leader. `QuorateModule` provides it. For a
 * readiness probe, use {@link QuorateReadinessIndicator}.
 *
 * @example
 * ```ts
 * return this.health.check([() => this.quorate.check()]); // `health` is the HealthCheckService of @nestjs/terminus
 * ```
 */
export class QuorateHealthIndicator {
  readonly #client: Client;

  /** @internal */
  constructor(client: Client) {
    this.#client = client;
  }

  /** Returns the status under `key` (default: `quorate`). It sends no request and never throws. */
  check(key = 'quorate'): QuorateHealth {
    const { state } = this.#client;
    return { [key]: { status: state === 'connected' ? 'up' : 'down', state } };
  }
}

/**
 * A health indicator for readiness probes. It is `up` from the client's first connection until the client closes, also
 * in an outage of the cluster. `QuorateModule` provides it.
 */
export class QuorateReadinessIndicator {
  readonly #client: Client;

  /** @internal */
  constructor(client: Client) {
    this.#client = client;
  }

  /** Returns the status under `key` (default: `quorate`). It sends no request and never throws. */
  check(key = 'quorate'): QuorateHealth {
    return { [key]: { status: isReady(this.#client) ? 'up' : 'down', state: this.#client.state } };
  }
}
