/**
 * Computes the `seq` at which a scan for pending rows starts. While an old transaction blocks VACUUM, a scan from 0 would
 * pass every row that was deleted since. contributing/adr/0068-outbox.md shows that no visible row is below the start.
 */
import type { Fields } from './database.ts';

/** Differs after a failover and after a restart of the sequence, either of which can repeat a `seq`. */
const NUMBERING =
  "concat(extract(epoch FROM pg_postmaster_start_time()), '/', pg_relation_filenode('quorate_outbox_seq'))";

/** Must precede the scan, in the same transaction. */
export const READ_SNAPSHOT = `SELECT ${NUMBERING} AS numbering, pg_current_snapshot()::text AS snapshot`;

export class ScanStart {
  #numbering: string | undefined;
  /** The bound for the transactions that had ended before the last snapshot. */
  #ended = 0n;
  /** The bound for each transaction that the last snapshot lists as running. `max_connections` limits their number. */
  #running = new Map<string, bigint>();
  /** The bound for all later transactions. */
  #later = 0n;
  /** One more than the highest `seq` that was read. */
  #next = 0n;

  /** An SQL expression. A running transaction lowers its value only in the scan that first sees its end. */
  get sql(): string {
    const [xids, bounds] = [[...this.#running.keys()], [...this.#running.values()]];
    return `(
      SELECT CASE WHEN ${NUMBERING} = '${this.#numbering}' THEN least(${this.#ended}, ${this.#later}, min(bound)) ELSE 0 END
      FROM unnest('{${xids.join(',')}}'::xid8[], '{${bounds.join(',')}}'::bigint[]) AS running (xid, bound)
      WHERE pg_visible_in_snapshot(xid, pg_current_snapshot()))`;
  }

  /**
   * Takes the result of `READ_SNAPSHOT`, and the last `seq` of the page that followed it. Before the next snapshot, the caller
   * must commit a write that deletes or holds the page's rows.
   */
  advance({ numbering, snapshot }: Fields, lastSeq: string | undefined): void {
    if (numbering !== this.#numbering) this.reset();
    this.#numbering = String(numbering);
    // A snapshot has the form XMIN:XMAX:XID,XID.
    const xids = snapshot?.match(/\d+/g)?.slice(2) ?? [];
    this.#running = new Map(xids.map((xid) => [xid, this.#running.get(xid) ?? this.#later]));
    this.#later = this.#next;
    this.#ended = lastSeq === undefined ? this.#next : BigInt(lastSeq) + 1n;
    if (this.#ended > this.#next) this.#next = this.#ended;
  }

  reset(): void {
    this.#running.clear();
    this.#ended = 0n;
    this.#later = 0n;
    this.#next = 0n;
  }
}
