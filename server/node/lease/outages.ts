/**
 * Decides how long a lease with an outage grace waits for its client (adr/0054). It only postpones expiries, so safety
 * never depends on it. Followers keep the same record, so that a new leader can distinguish an election from an outage.
 */
import type { NodeId } from '../../raft/types.js';
import type { ClientReport } from '../ports.js';
import type { Contention } from './contenders.js';
import { CURRENT_MS, Silences } from './silences.js';

/** Clients are still returning while their late renewals are less than this far apart. */
const RETURN_GAP_MS_MAX = 5_000;
/** The cluster is congested if the late clients number at least this many, and this share of the leases with a grace. */
const LATE_CLIENTS_MIN = 8;
const LATE_SHARE_MIN = 0.05;
/** Well below the TTL of a session. */
const LONG_SILENCE_MS = 60_000;

export class Outages {
  readonly #silences = new Silences();
  /** The silences in which no HTTP request was open either. */
  readonly #silencesWithoutHttp = new Silences();
  /** For each member, its last report and the start of its oldest active connection. */
  readonly #reports = new Map<NodeId, { readonly at: number; readonly connectedAt: number }>();
  #lateRenewalAt = -Infinity;
  /** The last late renewal from each client address, oldest first. It holds just enough to show a congestion. */
  readonly #lateClients = new Map<string, number>();
  #congestedAt = -Infinity;

  /** Records that a client has reached the cluster within the last report interval. */
  active(now: number): void {
    this.#silences.active(now);
    this.#silencesWithoutHttp.active(now);
  }

  /** Whether no client has reached the cluster for a long time. */
  isSilent(now: number): boolean {
    return this.#silences.currentMs(now) > LONG_SILENCE_MS;
  }

  reported(member: NodeId, { connectedMs, isSilent }: ClientReport, now: number): void {
    if (isSilent) return this.#silencesWithoutHttp.active(now);
    this.active(now);
    this.#reports.set(member, { at: now, connectedAt: now - connectedMs });
    for (const [id, { at }] of this.#reports) if (now - at > CURRENT_MS) this.#reports.delete(id);
  }

  /** Records a late renewal. It counts only if an outage since the previous one, at `renewedAt`, explains it. */
  renewedLate(ttlMs: number, renewedAt: number, now: number): void {
    const returnedAt = Math.max(this.#congestedAt, this.#silences.endedAt(ttlMs, now));
    if (this.#wasInterrupted(renewedAt, returnedAt)) this.#lateRenewalAt = now;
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

  /** Returns the earliest expiry of a lease that was last renewed at `renewedAt`. Call it again at that time. */
  waitUntil(ttlMs: number, renewedAt: number, { blocksHttp, leftAgainAt }: Contention, now: number): number {
    const usual = this.#silences.endedAt(ttlMs, now);
    const withoutHttp = this.#silencesWithoutHttp.endedAt(ttlMs, now);
    const silentUntil = withoutHttp < usual && blocksHttp() ? withoutHttp : usual;
    // The pauses between contenders are no outages, unless the late return of another holder has proved one.
    const outageUntil = this.#lateRenewalAt > renewedAt ? silentUntil : Math.min(silentUntil, leftAgainAt);
    const returnedAt = Math.max(this.#congestedAt, outageUntil);
    if (!this.#wasInterrupted(renewedAt, returnedAt)) return now;
    return Math.max(returnedAt + ttlMs, this.#lateRenewalAt + Math.min(ttlMs, RETURN_GAP_MS_MAX));
  }

  /** Whether an outage ended after `since`, or all clients have lost their connections, as in the restart of a proxy. */
  #wasInterrupted(since: number, returnedAt: number): boolean {
    return returnedAt > since || ![...this.#reports.values()].some(({ connectedAt }) => connectedAt <= since);
  }
}
