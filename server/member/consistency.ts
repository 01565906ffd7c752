/** The consistency level of a read. */
export type Consistency =
  /** Sees every write that was acknowledged before the read began. */
  | { readonly kind: 'linearizable' }
  /** Reads this member's local state, however stale. */
  | { readonly kind: 'serializable' }
  /** Reads local state, after waiting until it includes the latest revision that the client has seen. */
  | { readonly kind: 'session'; readonly seenRevision: number }
  /** Reads local state if it is known to be at most `ms` old, and otherwise falls back to a linearizable read. */
  | { readonly kind: 'maxStaleness'; readonly ms: number };

export const LINEARIZABLE: Consistency = { kind: 'linearizable' };
export const SERIALIZABLE: Consistency = { kind: 'serializable' };
