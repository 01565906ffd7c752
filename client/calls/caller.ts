import type { LoadControl } from '../core/load-control.ts';
import type { MemberRotation } from '../core/member-rotation.ts';
import type { Clock } from '../lib/clock.ts';
import type { Random } from '../lib/random.ts';
import type { Connection } from '../transport/transport.ts';
import type { CallOptions } from './call-options.ts';
import type { History } from './history.ts';
import type { Request } from '../wire/request.ts';
import type { Tokens } from './authenticator.ts';

export type { CallOptions };

/** Reports the progress of all writes of a client. */
export interface Writes {
  /** The number of writes that the client has started. */
  readonly begun: number;
  /** The number of writes that failed although they were or may have been applied, at an unknown revision. */
  readonly unknownOutcomes: number;
  /** Returns a promise that resolves when all currently pending writes have ended, or undefined if there are none. */
  settled(): Promise<void> | undefined;
}

/** Sends requests with retries and deadlines, either over a session stream or as unary RPCs. */
export interface Caller {
  /** Sends a request and resolves with its decoded response. Rejects only with QuorateError. */
  call<Result>(request: Request<Result>, options: CallOptions): Promise<Result>;
  readonly writes: Writes;
  /** Rejects new calls, waits up to `timeoutMs` for pending calls, and then fails the rest. Never rejects. */
  close(timeoutMs: number): Promise<void>;
}

/** A Caller with the methods that only the Client uses. */
export interface ClientCaller extends Caller {
  /** Undefined without a session. */
  readonly state?: ClientState;
  /** The last connection or login failure. Undefined if there was none, or if the client has recovered. */
  readonly lastFailure: string | undefined;
  /** Updates `inFlight` and `waiting` in the statistics. */
  count(): void;
  /** See `Client.abandon`. */
  abandon?(detail: string | undefined): void;
}

/** The parts of a client that both kinds of Caller use. */
export interface CallerOptions {
  readonly load: LoadControl;
  readonly rotation: MemberRotation;
  readonly connectionTo: (address: string) => Connection;
  readonly tokens: Tokens;
  readonly namespaceLength: number;
  readonly timeoutMs: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly stats: CallerStats;
  readonly history: Pick<History, 'saw'>;
  readonly onEvent: (event: CallerEvent) => void;
}

/** An event about the client's connection or session. A `member` or `leader` is an address. */
export type CallerEvent =
  | { readonly kind: 'connected'; readonly member: string }
  | { readonly kind: 'reconnecting'; readonly member: string; readonly reason: string }
  | { readonly kind: 'leaderChanged'; readonly leader: string | undefined; readonly term: number }
  | { readonly kind: 'sessionExpired' }
  | { readonly kind: 'retry'; readonly member: string; readonly code: string };

/**
 * The state of a client's connection to the cluster.
 * - `connecting`: a client from `createClient` has not connected yet. A client from `connect` never has this state.
 * - `connected`: the client's session and watches are on members that have a leader and apply entries.
 * - `leaderless`: such a member has no leader, as during an election or without a quorum. Writes or watches wait.
 * - `reconnecting`: such a member is unreachable or lags, and the client is trying the others. Calls or watches wait.
 * - `closed`: `close` was called. This state is final.
 */
export type ClientState = 'connecting' | 'connected' | 'leaderless' | 'reconnecting' | 'closed';

export interface CallerStats {
  /** The number of requests that were sent and have no response yet. */
  inFlight: number;
  /** The number of requests that are queued to be sent. */
  waiting: number;
  /** The total number of requests sent, including retries. */
  sent: number;
  /** The total number of retries sent. */
  retries: number;
  /** The total number of messages sent: session frames, which batch requests, or unary calls. */
  frames: number;
  /** The total number of calls that were rejected without being sent, because the client was overloaded. */
  dropped: number;
  /** How many times the session stream was lost. */
  reconnects: number;
  /** The highest revision that the client has seen in a response or a watch. */
  seenRevision: number;
}
