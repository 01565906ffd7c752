/** The reasons for the steps of the connection policy. contributing/adr/0048-one-connection-manager.md has the delays. */

/** Why a client opens a connection. */
export type DialReason =
  /** A stream has no connection. */
  | 'no-connection'
  /** The address has refused its last connection, and no other attempt has reached a member. */
  | 'address-refused'
  /** The stream's member has stopped responding. */
  | 'member-silent'
  /** The stream's member responds, but cannot serve the stream. */
  | 'member-not-serving'
  /** The earlier attempts have found no serving member. */
  | 'still-searching'
  /** A TCP connection is open, but its handshake has not finished. */
  | 'slow-handshake'
  /** A majority of the members responds without serving. */
  | 'outage'
  /** A lease is about to expire. */
  | 'lease-deadline'
  /** The dial for a lease has failed, or a load balancer may have sent it to a crashed member. */
  | 'lease-retry'
  /** A call or `connect` is about to time out. */
  | 'call-deadline'
  /** A unary call, a probe or a move has chosen an address that has no usable connection. */
  | 'chosen-address';

/** Why a stream uses an existing connection: it has not tried that one, or its backoff after a refusal has ended. */
export type ReuseReason = 'untried' | 'stream-refused';

/** The message of the `quorate:connection` diagnostics channel. */
export type ConnectionTrace =
  | { readonly kind: 'dial'; readonly address: string; readonly reason: DialReason }
  | { readonly kind: 'reuse'; readonly address: string; readonly reason: ReuseReason };
