/** What the main thread and the renewer say to each other. */
import type { Credentials } from '../calls/authenticator.js';
import type { GrantedLease } from '../calls/stream/lease-keeper.js';
import type { TlsOptions } from '../transport/tls-credentials.js';

/** Given to the renewer at its start. */
export interface RenewerData {
  readonly memory: SharedArrayBuffer;
  readonly addresses: readonly string[];
  readonly tls: TlsOptions | undefined;
  readonly auth: Credentials | undefined;
  readonly proxy: string | undefined;
}

export type ToRenewer =
  | { readonly kind: 'keep'; readonly slot: number; readonly granted: GrantedLease }
  | { readonly kind: 'release' | 'verify'; readonly slot: number }
  /** Where the calls of the main thread are answered, while that is none of `addresses`. */
  | { readonly kind: 'refuge'; readonly address: string | undefined };

export type FromRenewer =
  /** The thread runs. */
  | { readonly kind: 'started' }
  | { readonly kind: 'renewed'; readonly slot: number; readonly marginMs: number }
  /** Nothing renewed it in time, or the members say that there is no such lease. */
  | { readonly kind: 'lost'; readonly slot: number }
  /** Nothing is written into the slot any more. */
  | { readonly kind: 'released'; readonly slot: number };
