/**
 * Decides how long a lease with an outage grace waits for its client (adr/0054). It only postpones expiries, so safety
 * never depends on it. Followers keep the same record, so that a new leader can distinguish an election from an outage.
 */
import type { NodeId } from '../../raft/types.js';

/** The interval at which a member with active clients reports them. */
export const REPORT_MS = 250;
/** A report is current for this long, so a shorter silence is never an outage. */
const CURRENT_MS = 4 * REPORT_MS;
/** Clients are still returning while their late renewals are less than this far apart. */
const RETURN_GAP_MS_MAX = 5_000;
const SILENCES_MAX = 64;

export class Outages {
  #activeAt = -Infinity;
  /** The past periods without any client, oldest first. Each is longer than all later ones. */
  #silences: readonly { readonly ms: number; readonly endedAt: number }[] = [];
  /** For each member, its last report and the start of its oldest active connection. */
  readonly #reports = new Map<NodeId, { readonly at: number; readonly connectedAt: number }>();
  #lateRenewalAt = -Infinity;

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
    this.#reports.set(member, { at: now, connectedAt: now - connectedMs });
    for (const [id, { at }] of this.#reports) if (now - at > CURRENT_MS) this.#reports.delete(id);
  }

  /** Records a late renewal. It counts only if an outage since the previous one, at `renewedAt`, explains it. */
  renewedLate(ttlMs: number, renewedAt: number, now: number): void {
    if (this.#wasInterrupted(ttlMs, renewedAt, now)) this.#lateRenewalAt = now;
  }

  /** Returns the earliest expiry of a lease that was last renewed at `renewedAt`. Call it again at that time. */
  waitUntil(ttlMs: number, renewedAt: number, now: number): number {
    if (!this.#wasInterrupted(ttlMs, renewedAt, now)) return now;
    return Math.max(this.#returnedAt(ttlMs, now) + ttlMs, this.#lateRenewalAt + Math.min(ttlMs, RETURN_GAP_MS_MAX));
  }

  /** Whether all clients were silent after `since`, or all have lost their connections, as in the restart of a proxy. */
  #wasInterrupted(ttlMs: number, since: number, now: number): boolean {
    if (this.#returnedAt(ttlMs, now) > since) return true;
    return ![...this.#reports.values()].some(({ connectedAt }) => connectedAt <= since);
  }

  /** Returns the end of the last silence that is longer than a renewal interval, or its earliest end if it continues. */
  #returnedAt(ttlMs: number, now: number): number {
    const toleratedMs = Math.max(ttlMs / 3, CURRENT_MS);
    if (now - this.#activeAt > toleratedMs) return now - REPORT_MS;
    return this.#silences.findLast(({ ms }) => ms > toleratedMs)?.endedAt ?? -Infinity;
  }
}
