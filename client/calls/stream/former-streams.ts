/**
 * Keeps the keepalive streams that the client has left while leases with `releaseOnDisconnect` were bound to them. Until
 * such a lease is renewed elsewhere, a break of its former stream starts the grace period, so the client must notice it.
 */
import type { Stream } from '../../transport/transport.js';

export class FormerStreams<Lease> {
  /** A lease is bound to one stream at most, so there are never more streams than leases. */
  readonly #bound = new Map<Stream, Set<Lease>>();

  add(stream: Stream, leases: readonly Lease[]): void {
    if (leases.length === 0) stream.cancel();
    else this.#bound.set(stream, new Set(leases));
  }

  /** Removes a lease that was renewed or has ended, and cancels its former stream if no other lease is bound to it. */
  unbind(lease: Lease): void {
    for (const [stream, leases] of this.#bound) {
      if (!leases.delete(lease) || leases.size > 0) continue;
      this.#bound.delete(stream);
      stream.cancel();
    }
  }

  /** Removes a stream that has ended, and returns the leases that were still bound to it. */
  ended(stream: Stream): readonly Lease[] {
    const leases = [...(this.#bound.get(stream) ?? [])];
    this.#bound.delete(stream);
    return leases;
  }
}
