/**
 * Decides how long a lease with an outage grace waits for its client (adr/0054), and whether other clients have stayed
 * connected through its disconnect. It only postpones expiries, so safety never depends on it. Followers keep the same
 * record, so that a new leader can distinguish an election from an outage.
 */
import type { NodeId } from '../../raft/types.ts';

/** The interval at which a member with active clients reports them. */
export const REPORT_MS = 250;
/** A report is current for this long, so a shorter silence is never an outage. */
const CURRENT_MS = 4 * REPORT_MS;
/** Clients are still returning while their late renewals are less than this far apart. */
const RETURN_GAP_MS_MAX = 5_000;
/** A fleet's time to reconnect, per lease with a grace. On two cores, the first of 1,000 clients renews after 10 s. */
const RECONNECT_MS_PER_LEASE = 30;
const RECONNECT_MS_MAX = 30_000;
/** A proxy closes the connections of a fleet one by one, within this share of the time to reconnect. */
const CLOSING_SHARE = 0.1;
const SILENCES_MAX = 64;
/** The cluster is congested if the late clients number at least this many, and this share of the leases with a grace. */
const LATE_CLIENTS_MIN = 8;
const LATE_SHARE_MIN = 0.05;
/** Well below the TTL of a session. */
const LONG_SILENCE_MS = 60_000;

/** The last report of a member. */
interface Report {
  readonly at: number;
  /** The start of the member's oldest active connection. */
  readonly connectedAt: number;
  /** That connection has sent data after this time. Undefined if the reports do not show when. */
  readonly respondedAfter: number | undefined;
}

interface DueLease {
  readonly ttlMs: number;
  readonly deadline: number;
  /** The earliest possible time of the last renewal. */
  readonly renewedAt: number;
}

export class Outages {
  #activeAt = -Infinity;
  /** The past periods without any client, oldest first. Each is longer than all later ones. */
  #silences: readonly { readonly ms: number; readonly endedAt: number }[] = [];
  readonly #reports = new Map<NodeId, Report>();
  #lateRenewalAt = -Infinity;
  /** The last late renewal from each client address, oldest first. It holds just enough to show a congestion. */
  readonly #lateClients = new Map<string, number>();
  #congestedAt = -Infinity;

  /** Records that a client has reached the cluster within the last report interval. */
  active(now: number): void {
    const ms = now - this.#activeAt;
    this.#activeAt = now;
    if (ms <= CURRENT_MS) return;
    const longer = this.#silences.filter((silence) => silence.ms > ms);
    this.#silences = [...longer, { ms, endedAt: now - REPORT_MS }].slice(-SILENCES_MAX);
  }

  /** Records that `member` has an active client whose connection is `connectedMs` old. */
  reported(member: NodeId, connectedMs: number, now: number): void {
    this.active(now);
    // A report covers the time since the previous one. Reports that arrive together have waited in a queue.
    const previousAt = this.#reports.get(member)?.at;
    const isPaced = previousAt !== undefined && now - previousAt >= REPORT_MS / 2;
    const respondedAfter = isPaced ? previousAt : undefined;
    this.#reports.set(member, { at: now, connectedAt: now - connectedMs, respondedAfter });
    for (const [id, { at }] of this.#reports) if (now - at > CURRENT_MS) this.#reports.delete(id);
  }

  /** Whether a client has responded after `respondedAfter`, on a connection from before `connectedBefore`. */
  hasWitness(connectedBefore: number, respondedAfter: number): boolean {
    for (const report of this.#reports.values()) {
      if (report.respondedAfter === undefined) continue;
      if (report.connectedAt < connectedBefore && report.respondedAfter >= respondedAfter) return true;
    }
    return false;
  }

  /** Whether the cluster was congested or all clients were silent after `since`, however briefly. */
  wasDisturbed(since: number, now: number): boolean {
    return this.#returnedAt(0, now) > since;
  }

  /** Whether no client has reached the cluster for a long time. */
  isSilent(now: number): boolean {
    return now - this.#activeAt > LONG_SILENCE_MS;
  }

  /** Records a late renewal. It counts only if an outage since the previous one, at `renewedAt`, explains it. */
  renewedLate(ttlMs: number, renewedAt: number, now: number): void {
    if (this.#wasInterrupted(ttlMs, renewedAt, renewedAt, now)) this.#lateRenewalAt = now;
  }

  /**
   * Records the arrival of a late renewal for one of the `leases` with a grace. If many live clients are late together,
   * the cluster is not serving them in time, as while a fleet reconnects. That counts as an outage.
   */
  arrivedLate(client: string, leases: number, now: number): void {
    const needed = Math.max(LATE_CLIENTS_MIN, Math.ceil(leases * LATE_SHARE_MIN));
    this.#lateClients.delete(client);
    this.#lateClients.set(client, now);
    for (const [other, at] of this.#lateClients) {
      if (this.#lateClients.size <= needed && now - at <= RETURN_GAP_MS_MAX) break;
      this.#lateClients.delete(other);
    }
    if (this.#lateClients.size === needed) this.#congestedAt = now;
  }

  /** Returns the earliest expiry of one of the `leases` with a grace. Call it again at that time. */
  waitUntil({ ttlMs, deadline, renewedAt }: DueLease, leases: number, now: number): number {
    const reconnectMs = Math.min(leases * RECONNECT_MS_PER_LEASE, RECONNECT_MS_MAX);
    if (!this.#wasInterrupted(ttlMs, renewedAt, renewedAt - reconnectMs * CLOSING_SHARE, now)) return now;
    const connectedAt = this.#oldestConnectionAt();
    // The wait starts by `deadline - ttlMs`, the last renewal or the election, even if clients never stay connected.
    const outageEndedAt = Math.max(this.#returnedAt(ttlMs, now), Math.min(connectedAt, deadline - ttlMs));
    const reconnectedAt = outageEndedAt + Math.max(ttlMs, reconnectMs);
    return Math.max(reconnectedAt, this.#lateRenewalAt + Math.min(ttlMs, RETURN_GAP_MS_MAX));
  }

  /** Whether a silence or congestion ended after `renewedAt`, or every active connection started after `connectedBy`. */
  #wasInterrupted(ttlMs: number, renewedAt: number, connectedBy: number, now: number): boolean {
    return this.#returnedAt(ttlMs, now) > renewedAt || this.#oldestConnectionAt() > connectedBy;
  }

  /** Returns the start of the oldest active connection. All earlier ones are lost, as in the restart of a proxy. */
  #oldestConnectionAt(): number {
    return this.#reports.values().reduce((oldest, { connectedAt }) => Math.min(oldest, connectedAt), Infinity);
  }

  /** Returns the end of the last congestion or silence beyond a renewal interval, or its earliest end if it continues. */
  #returnedAt(ttlMs: number, now: number): number {
    const toleratedMs = Math.max(ttlMs / 3, CURRENT_MS);
    if (now - this.#activeAt > toleratedMs) return now - REPORT_MS;
    return Math.max(this.#congestedAt, this.#silences.findLast(({ ms }) => ms > toleratedMs)?.endedAt ?? -Infinity);
  }
}
