/**
 * Checks that leases do not expire too late. A partitioned leader cannot expire leases, so lateness is measured by the
 * leader's progress: the proposal time of the entries that it has committed and applied. All proposals share one log,
 * so once later proposals are committed, an expiry that was due before them must be committed too:
 *
 *     due       +slack        +slack
 *      |          i ...........|....... j
 *      |          proposed     |        proposed; when it is committed, the lease is gone
 *                   i applied here at the latest
 *
 * When the leader proposes i, it has either proposed the expiry or is waiting for an expiry entry before i, because it
 * keeps only one in flight. Once i is applied, that wait is over. The check therefore needs no assumptions about
 * message loss, delays or partitions: the log shows whether the leader had a quorum.
 *
 * The leader's clock runs `rate` times as fast as real time. A lease is due at the latest of these times:
 *
 *   - ttl / rate after the leader took over or applied the grant, whichever is later. For an inherited lease, the last
 *     checkpointed TTL replaces ttl. This is the extension that a leader change may cause.
 *   - ttl / rate after the last possible renewal. A keepalive can take effect up to one election timeout after it
 *     reaches the leader or, if it has to reset a checkpoint, when that reset is applied.
 *   - when the leader resumes after a pause, or accepts proposals again after an attempted leadership transfer.
 *
 * Without checkpoints, repeated leader changes would keep a long lease alive forever. So while a leader has a quorum,
 * the checkpointed TTL may exceed the real one only by a bounded amount (see #checkCheckpoints).
 */
import { firstIndex } from './kv-spec.ts';
import type { LeaseLife } from './lease-life.ts';

export interface LatenessOptions {
  readonly electionMs: number;
  /** The interval at which a leader checkpoints long leases that are not being renewed. */
  readonly checkpointMs: number;
  readonly report: (message: string) => void;
}

export interface LeadershipStart {
  readonly term: number;
  readonly member: string;
  readonly rate: number;
  /** The index of the first entry of the leader's own term. */
  readonly firstIndex: number;
  /** When the leader applied the first entry of its term. */
  readonly atMs: number;
}

interface Leadership extends Omit<LeadershipStart, 'atMs'> {
  sinceMs: number;
  resumedMs: number;
  /**
   * By log index: when the entry was proposed, and the proposal time of the last entry applied `SLACK_MS` before that.
   */
  readonly proposed: Map<number, { readonly atMs: number; readonly provenMs: number }>;
  /** The applied entries in log order, each with its apply time `atMs` and its proposal time `provenMs`. */
  readonly applied: { readonly index: number; readonly atMs: number; readonly provenMs: number }[];
}

/** The progress that a committed entry proves for the leader that proposed it. */
export interface ProvenProgress extends Pick<Leadership, 'term' | 'rate' | 'firstIndex' | 'sinceMs' | 'resumedMs'> {
  /**
   * Everything that the leader proposed up to this time was applied at least `SLACK_MS` before it proposed the entry.
   */
  readonly provenMs: number;
  /** Returns when the leader applied an entry of its own term, or undefined if that is unknown. */
  appliedMs(index: number): number | undefined;
}

/** Allows for one event loop iteration of the leader and one tick of the slowest clock. */
export const SLACK_MS = 1000;

export class LeaseLateness {
  readonly #options: LatenessOptions;
  readonly #leaderships = new Map<number, Leadership>();
  /** By member and lease: the last time at which a keepalive was in progress on that member. */
  readonly #lastKeepAlive = new Map<string, number>();
  /** By member and lease: the number of keepalives that are still in progress. */
  readonly #open = new Map<string, number>();
  readonly #reported = new Set<LeaseLife>();

  constructor(options: LatenessOptions) {
    this.#options = options;
  }

  /** Records when a leader starts its lease timers. A second call for the same term moves that time. */
  leaderStarted({ atMs, ...leadership }: LeadershipStart): void {
    const known = this.#leaderships.get(leadership.term);
    if (known !== undefined) {
      known.sinceMs = atMs;
      return;
    }
    this.#leaderships.set(leadership.term, {
      ...leadership,
      sinceMs: atMs,
      resumedMs: -Infinity,
      proposed: new Map(),
      applied: [],
    });
  }

  /** Records that the leader could not propose before `atMs`, because it was paused or transferring leadership. */
  resumed(term: number, atMs: number): void {
    const leadership = this.#leaderships.get(term);
    if (leadership !== undefined) leadership.resumedMs = Math.max(leadership.resumedMs, atMs);
  }

  proposed(term: number, index: number, atMs: number): void {
    const leadership = this.#leaderships.get(term);
    if (leadership === undefined) return;
    const before = leadership.applied.findLast((point) => point.atMs <= atMs - SLACK_MS);
    leadership.proposed.set(index, { atMs, provenMs: before?.provenMs ?? -Infinity });
  }

  applied(term: number, index: number, atMs: number): void {
    const leadership = this.#leaderships.get(term);
    const provenMs = leadership?.proposed.get(index)?.atMs;
    if (provenMs !== undefined) leadership?.applied.push({ index, atMs, provenMs });
  }

  /** Records that a keepalive reached a member, which handles it if it is the leader. */
  keepAliveReceived(member: string, lease: string, atMs: number): void {
    this.#lastKeepAlive.set(`${member} ${lease}`, atMs);
  }

  opened(member: string, lease: string): void {
    const name = `${member} ${lease}`;
    this.#open.set(name, (this.#open.get(name) ?? 0) + 1);
  }

  closed(member: string, lease: string, atMs: number): void {
    const name = `${member} ${lease}`;
    this.#open.set(name, Math.max(0, (this.#open.get(name) ?? 0) - 1));
    this.keepAliveReceived(member, lease, atMs);
  }

  /** Forgets the keepalives that were in progress on a member, because it has restarted. */
  memberStarted(member: string): void {
    for (const name of this.#open.keys()) if (name.startsWith(`${member} `)) this.#open.delete(name);
  }

  /** Returns the leader's progress that this committed entry proves, or undefined if it proves none. */
  proofOf(term: number, index: number): ProvenProgress | undefined {
    const leadership = this.#leaderships.get(term);
    const provenMs = leadership?.proposed.get(index)?.provenMs ?? -Infinity;
    if (leadership === undefined || provenMs === -Infinity) return undefined;
    return { ...leadership, provenMs, appliedMs: (applied) => appliedMs(leadership, applied) };
  }

  /** Reports overdue leases when an entry is committed. `live` lists the leases that exist after the entry. */
  committed(term: number, index: number, live: Iterable<LeaseLife>): void {
    const leadership = this.#leaderships.get(term);
    const provenMs = leadership?.proposed.get(index)?.provenMs ?? -Infinity;
    if (leadership === undefined || provenMs === -Infinity) return;
    for (const life of live) {
      const dueMs = this.#dueMs(life, leadership);
      if (dueMs === undefined || this.#reported.has(life)) continue;
      const complaint =
        provenMs >= Math.max(dueMs, leadership.resumedMs) + SLACK_MS
          ? `was due at ${Math.round(dueMs)} ms, but still exists after entries proposed ${Math.round(provenMs - dueMs)} ms later were applied`
          : this.#checkCheckpoints(life, leadership, { dueMs, provenMs });
      if (complaint === undefined) continue;
      this.#reported.add(life);
      this.#options.report(
        `lease ${life.id} of ${life.ttlMs} ms under ${leadership.member} in term ${term}: ${complaint}`,
      );
    }
  }

  /**
   * Returns when the lease must expire, or undefined if the leader may not know it yet or a keepalive is in progress.
   */
  #dueMs({ id, ttlMs, granted, checkpoints }: LeaseLife, leadership: Leadership): number | undefined {
    const { member, term, rate, sinceMs } = leadership;
    const name = `${member} ${id}`;
    if ((this.#open.get(name) ?? 0) > 0) return undefined;
    const isOfBefore = granted.index < leadership.firstIndex;
    const grantedMs = isOfBefore ? sinceMs : appliedMs(leadership, granted.index);
    const checkpointed = isOfBefore
      ? (checkpoints.findLast(({ index }) => index < leadership.firstIndex)?.remainingMs ?? 0)
      : 0;
    const undone = checkpoints.findLast((checkpoint) => checkpoint.term === term && checkpoint.remainingMs === 0);
    const undoneMs = undone === undefined ? -Infinity : appliedMs(leadership, undone.index);
    if (grantedMs === undefined || undoneMs === undefined) return undefined;
    const fromMs = Math.max(sinceMs, grantedMs);
    const renewedMs = Math.max(
      (this.#lastKeepAlive.get(name) ?? -Infinity) + this.#options.electionMs / rate,
      undoneMs,
    );
    return Math.max(fromMs + (checkpointed || ttlMs) / rate, renewedMs + ttlMs / rate);
  }

  /**
   * Checks that the checkpointed TTL is recent. Every `checkpointMs` the leader checkpoints each lease whose TTL has
   * fallen by half an interval since its last checkpoint, so a checkpoint can lag by 1.5 intervals. A rejected proposal
   * adds one more interval. No new checkpoint is proposed while one is being replicated, however long that takes.
   */
  #checkCheckpoints(
    { ttlMs, checkpoints }: LeaseLife,
    { rate, sinceMs, resumedMs, applied }: Leadership,
    { dueMs, provenMs }: { readonly dueMs: number; readonly provenMs: number },
  ): string | undefined {
    const { checkpointMs } = this.#options;
    const intervalsMs = 2.5 * checkpointMs;
    if (ttlMs <= checkpointMs || provenMs < Math.max(sinceMs, resumedMs) + intervalsMs / rate + SLACK_MS)
      return undefined;
    const leftMs = (dueMs - provenMs) * rate;
    const checkpointedMs = checkpoints.at(-1)?.remainingMs || ttlMs;
    if (checkpointedMs <= leftMs + intervalsMs + SLACK_MS) return undefined;
    const replicationMs = applied.reduce(
      (most, { atMs, provenMs: proposedMs }) => Math.max(most, atMs - proposedMs),
      0,
    );
    if (checkpointedMs <= leftMs + intervalsMs + SLACK_MS + replicationMs * rate) return undefined;
    return `${Math.round(leftMs)} ms remain, but the checkpoint has ${checkpointedMs} ms`;
  }
}

/** Returns when the leader applied the entry, or undefined if that is unknown. */
function appliedMs({ applied }: Leadership, index: number): number | undefined {
  return applied[firstIndex(applied.length, (place) => (applied[place]?.index ?? 0) >= index)]?.atMs;
}
