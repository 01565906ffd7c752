/**
 * The interface between a member and the screens of its web console. The screens are built on the SDK, which the server
 * does not import, so the member loads them at run time.
 */
import type { ByteString } from '../../lib/bytes.js';
import type { Renewal } from '../../member/diagnosis/diagnosis.js';
import type { InProcessTransport } from '../../rpc/call/in-process.js';

/** What console/api exports. Neither function rejects. `params` is the request's JSON body, which is not validated yet. */
export interface ConsoleApi {
  view(screen: string, params: unknown, access: ConsoleAccess): Promise<ConsoleReply>;
  act(action: string, params: unknown, access: ConsoleAccess): Promise<ConsoleReply>;
}

export interface ConsoleReply {
  /** An HTTP status code. */
  readonly status: number;
  readonly body: object;
}

/**
 * The member, as one user may see and change it. The functions throw PERMISSION_DENIED without the permission that they
 * name, and read this member's own state, so they also work without a leader.
 */
export interface ConsoleAccess {
  /** The name of the member that serves the console. */
  readonly member: string;
  /** Undefined while authentication is disabled. */
  readonly user: string | undefined;
  /** Whether the user has the root role. Always true while authentication is disabled. */
  readonly isRoot: boolean;
  /** The key prefixes that a user without the root role may read. */
  readonly readable: readonly ByteString[];
  readonly hasLeader: boolean;
  /** Why this request may take no action, or undefined if it may. */
  readonly refusal: string | undefined;
  /** Calls the member's gRPC services with the user's credentials. */
  readonly transport: InProcessTransport;

  /** Writes one line to the audit log. */
  audit(action: string, target: string, outcome: string): void;
  /** Counts the clients that wait for a lock or a semaphore. */
  lockWaiters(): number;
  /** Returns the recent former holders of a lock, oldest first. Needs read permission for the lock. */
  formerHolders(name: ByteString): readonly FormerHolder[];
  /** Returns undefined if the lease does not exist. Needs read permission for its keys. */
  lease(id: bigint): LeaseFacts | undefined;
  /** Lists up to `limit` open sessions whose ID is at least `from`. Needs the root role. */
  sessions(from: number, limit: number): readonly SessionFacts[];
  /** Fetches the last keepalive of these leases from the leader. Needs the root role. */
  renewals(leases: readonly bigint[]): Promise<readonly Renewal[]>;
  /** Fetches the watch streams of each member that lag the most. Needs the root role. */
  watches(): Promise<readonly MemberWatches[]>;
  /** Makes the leader transfer its leadership, whichever member that is. Needs the root role. */
  transferLeadership(to: bigint): Promise<void>;
}

export interface FormerHolder {
  readonly metadata: ByteString;
  readonly token: number;
  /** When the lock was acquired and when it ended, in Unix milliseconds. */
  readonly from: number;
  readonly to: number;
  readonly end: 'released' | 'expired' | 'forced';
}

export interface LeaseFacts {
  readonly ttlMs: number;
  readonly keyCount: number;
  /** The locks that the lease holds or awaits, and that the user may read. */
  readonly locks: readonly ByteString[];
  keys(): readonly ByteString[];
}

export interface SessionFacts {
  readonly id: number;
  readonly clientName: string;
  /** Empty if no authenticated user owns the session. */
  readonly user: string;
  /** The time since the session's last write, with a resolution of ten seconds. */
  readonly idleMs: number;
}

export interface MemberWatches {
  readonly member: string;
  /** Why the member's streams are unknown. Undefined if it responded. */
  readonly problem: string | undefined;
  readonly streams: readonly {
    readonly caller: string;
    readonly watchers: number;
    /** How many revisions the stream's slowest watcher is behind the member. */
    readonly lag: number;
    readonly queuedBytes: number;
  }[];
}
