/**
 * The interface between a member and the screens of its web console. The screens are built on the SDK, which the server
 * does not import, so the member loads them at run time.
 */
import type { ByteString } from '../../lib/bytes.ts';
import type { Renewal } from '../../member/diagnosis/diagnosis.ts';
import type { LeaseOwner } from '../../member/diagnosis/lease-owners.ts';
import type { LoadPeriod } from '../../member/diagnosis/load-history.ts';
import type { InProcessTransport } from '../../rpc/call/in-process.ts';

export type { LoadPeriod } from '../../member/diagnosis/load-history.ts';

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
  /** The name of the cluster, for the page's header. */
  readonly cluster: string;
  /** Undefined while authentication is disabled. */
  readonly user: string | undefined;
  /** An opaque ID of the login, equal on all members. It is no credential. Undefined while authentication is disabled. */
  readonly login: string | undefined;
  /** Whether the user has the root role. Always true while authentication is disabled. */
  readonly isRoot: boolean;
  /** The key prefixes that a user without the root role may read. */
  readonly readable: readonly ByteString[];
  readonly hasLeader: boolean;
  /** Why `--console` allows this request no action, or undefined if it allows them. */
  readonly readOnlyReason: string | undefined;
  /** Calls the member's gRPC services with the user's credentials. */
  readonly transport: InProcessTransport;

  /** Reads the quorum clock. `timeMs` is 0 while the member does not know the time. */
  time(): Readonly<Record<'timeMs' | 'leadMs', number>>;
  /** Writes one line to the audit log. */
  audit(action: string, target: string, outcome: string): void;
  /** Counts the objects of the screens with these names. Only the root role gets more than the members. */
  counts(): Readonly<Record<string, number>>;
  mayRead(range: { readonly key: Buffer; readonly rangeEnd: Buffer }): boolean;
  mayWrite(range: { readonly key: Buffer; readonly rangeEnd: Buffer }): boolean;
  mayRevoke(lease: bigint): boolean;
  /** Returns up to `limit` names of readable locks that start with `prefix` and contain `part`. */
  searchLocks(search: LockSearch): Promise<readonly ByteString[]>;
  /** Returns the lowest `limit` IDs of the leases that match, starting at `from`. Without the root role, only the user's own. */
  searchLeases(search: LeaseSearch): Promise<readonly bigint[]>;
  /** Returns up to `limit` readable locks that the client of this name holds or awaits. */
  locksOf(client: string, limit: number): Promise<readonly ClientLock[]>;
  /** Fetches the leases that the client of this name renews from the leader. Needs the root role. */
  leasesOf(client: string): Promise<readonly bigint[]>;
  /** Fetches a member's load in the last hour. It is empty if the member does not respond. */
  loadHistory(member: bigint): Promise<readonly LoadPeriod[]>;
  /** Returns the recent former holders of a lock, oldest first. Needs read permission for the lock. */
  formerHolders(name: ByteString): readonly FormerHolder[];
  /** Returns undefined if the lease does not exist. Needs read permission for its keys. */
  lease(id: bigint): LeaseFacts | undefined;
  /** Lists up to `limit` open sessions whose ID is at least `from`, of all clients or one. Needs the root role. */
  sessions(from: number, limit: number, client?: string): readonly SessionFacts[];
  /** Fetches from all members whether the client of each session is connected. Needs the root role. */
  connections(sessions: readonly number[]): Promise<readonly Connection[]>;
  /** Fetches the last keepalive of these leases from the leader. Needs the root role. */
  renewals(leases: readonly bigint[]): Promise<readonly Renewal[]>;
  /** Fetches the watch streams of each member that lag the most. Needs the root role. */
  watches(): Promise<readonly MemberWatches[]>;
  /** Makes the leader transfer its leadership, whichever member that is. Needs the root role. */
  transferLeadership(to: bigint): Promise<void>;
}

export interface LockSearch {
  readonly prefix: ByteString;
  readonly part: ByteString;
  readonly limit: number;
}

export interface LeaseSearch {
  readonly from: bigint | undefined;
  readonly matches: (id: bigint, owner: LeaseOwner) => boolean;
  readonly limit: number;
}

export interface FormerHolder {
  readonly metadata: ByteString;
  readonly token: number;
  /** When the lock was acquired and when it ended, in Unix milliseconds. */
  readonly from: number;
  readonly to: number;
  readonly end: 'released' | 'expired' | 'revoked' | 'forced' | 'durationOver';
}

export interface ClientLock {
  readonly name: ByteString;
  /** 0 for a waiter. */
  readonly token: number;
  /** The arrival number of the acquire request. */
  readonly place: number;
  /** 0n for the holder of an expiring lock. */
  readonly lease: bigint;
  readonly ageMs: number;
}

export interface LeaseFacts {
  /** Undefined unless the user has the root role or owns the lease. */
  readonly owner: LeaseOwner | undefined;
  readonly ttlMs: number;
  readonly keyCount: number;
  /** The locks that the lease holds or awaits, and that the user may read. */
  readonly locks: readonly ByteString[];
  /** Whether the lease also has locks that the user may not read. */
  readonly hasHiddenLocks: boolean;
  keys(): readonly ByteString[];
}

export interface SessionFacts {
  readonly id: number;
  readonly clientName: string;
  /** Empty if no authenticated user owns the session. */
  readonly user: string;
  /** How long the session has sent only keepalives, as far as this member knows. The resolution is ten seconds. */
  readonly idleMs: number;
  /** Whether a write began that time. Otherwise the session was opened then, or this member loaded its state. */
  readonly hasWritten: boolean;
}

/** `unknown` means that no member that responded has the client's connection, but another member may have it. */
export type Connection = 'connected' | 'disconnected' | 'unknown';

export interface MemberWatches {
  readonly member: string;
  /** Why the member's streams are unknown. Undefined if it responded. */
  readonly problem: string | undefined;
  readonly streams: readonly {
    readonly caller: string;
    /** Empty if the client has sent no name. */
    readonly client: string;
    readonly watchers: number;
    /** How many revisions the stream's slowest watcher is behind the member. */
    readonly lag: number;
    readonly queuedBytes: number;
  }[];
}
