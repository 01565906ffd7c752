/** The messages between the main thread and the renewer thread. */
import type { LastLogin } from '../authenticator.ts';
import type { LoadedCredentials } from '../credentials.ts';
import type { GrantedLease } from '../stream/kept-lease.ts';
import type { TlsOptions } from '../../transport/tls-credentials.ts';

/** The `workerData` of the renewer thread. */
export interface RenewerData {
  readonly memory: SharedArrayBuffer;
  readonly addresses: readonly string[];
  readonly tls: TlsOptions | undefined;
  readonly auth: LoadedCredentials | undefined;
  readonly proxy: string | undefined;
  readonly identity: Readonly<Record<string, string>>;
}

export type ToRenewer =
  | {
      readonly kind: 'keep';
      readonly slot: number;
      readonly granted: GrantedLease;
      readonly login: LastLogin | undefined;
    }
  | { readonly kind: 'release' | 'verify'; readonly slot: number }
  /** The client's cluster. The thread skips the members of any other. */
  | { readonly kind: 'cluster'; readonly clusterId: bigint }
  /** The member that serves the main thread's calls, if it is not one of the configured `addresses`. */
  | { readonly kind: 'fallbackMember'; readonly address: string | undefined };

export type FromRenewer =
  /** The thread is ready. */
  | { readonly kind: 'started' }
  | { readonly kind: 'warning'; readonly text: string }
  | { readonly kind: 'renewed'; readonly slot: number; readonly marginMs: number }
  | { readonly kind: 'binding'; readonly slot: number; readonly isBound: boolean }
  | { readonly kind: 'disconnected'; readonly slot: number }
  /** The lease was not renewed in time, or the cluster reported that it does not exist. */
  | { readonly kind: 'lost'; readonly slot: number }
  /** The renewal thread will not write to this lease's entry (`slot`) in shared memory again, so it can be reused. */
  | { readonly kind: 'released'; readonly slot: number };
