/** Records the periods in which no member has reported a client. */

/** The interval at which a member with active clients reports them. */
export const REPORT_MS = 250;
/** A report is current for this long, so a shorter silence is never an outage. */
export const CURRENT_MS = 4 * REPORT_MS;
const SILENCES_MAX = 64;

export class Silences {
  #activeAt = -Infinity;
  /** Oldest first. Each is longer than all later ones. */
  #past: readonly { readonly ms: number; readonly endedAt: number }[] = [];

  /** Records a client within the last report interval. */
  active(now: number): void {
    const ms = this.currentMs(now);
    this.#activeAt = now;
    if (ms <= CURRENT_MS) return;
    const longer = this.#past.filter((silence) => silence.ms > ms);
    this.#past = [...longer, { ms, endedAt: now - REPORT_MS }].slice(-SILENCES_MAX);
  }

  currentMs(now: number): number {
    return now - this.#activeAt;
  }

  /** Returns the end of the last silence beyond a renewal interval, or its earliest end if it continues. */
  endedAt(ttlMs: number, now: number): number {
    const toleratedMs = Math.max(ttlMs / 3, CURRENT_MS);
    if (this.currentMs(now) > toleratedMs) return now - REPORT_MS;
    return this.#past.findLast(({ ms }) => ms > toleratedMs)?.endedAt ?? -Infinity;
  }
}
