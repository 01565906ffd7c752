/**
 * Finds members that are much slower than a majority, and makes such a leader transfer its leadership. Each member
 * measures its own disk and event loop, and followers report the result in their heartbeat responses.
 */
import type { Logger } from '../../lib/logger.ts';
import { isQuorum } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { Delays, Message, NodeId } from '../../raft/types.ts';
import type { NodeOptions } from '../options.ts';
import type { SaveQueue } from '../persist/save-queue.ts';
import { DelayMeter } from './delay-meter.ts';
import type { Serving } from './serving.ts';

/** A delay is slow from this many milliseconds or election timeouts, whichever is longer. */
const SLOW = { ms: 200, elections: 0.2 } as const;
/** A member is much slower than another if its delays are this many times longer. */
const SLOWER_FACTOR = 4;
/** The longest gaps within a series of slow syncs and of stalls, as multiples of the slow limit. */
const GAP_LIMITS = { disk: 25, eventLoop: 5 } as const;
/** Election timeouts between attempts to transfer leadership. A failed attempt blocks writes for one timeout. */
const RETRY_ELECTIONS = 10;
/**
 * The successor of a slow leader keeps its leadership for this many election timeouts, because the cause may be the
 * load, which would slow down any leader.
 */
const PROBATION_ELECTIONS = 15;
/**
 * Leadership circles if it returns to a member that transferred it `within` this many election timeouts. That member's
 * probation then continues while it is slow, for up to `probation` election timeouts.
 */
const CIRCLING_ELECTIONS = { within: 3_600, probation: 300 } as const;
/** After this many election timeouts in one disk write, a leader steps down even if other voters are slow too. */
const HUNG_ELECTIONS_MAX = 10;

/** A leadership transfer that this member started because it is slow. */
export interface SlowLeader {
  readonly cause: 'slowDisk' | 'hungDisk' | 'eventLoop';
  readonly delayMs: number;
  readonly to: NodeId;
}

export interface SlowMembersDeps {
  readonly raft: Raft;
  readonly saveQueue: Pick<SaveQueue, 'writingSince' | 'allowedMs'>;
  readonly serving: Pick<Serving, 'responds'>;
  readonly options: NodeOptions;
  readonly logger: Logger;
}

export class SlowMembers {
  readonly #deps: SlowMembersDeps;
  readonly #slowMs: number;
  readonly #disk: DelayMeter;
  readonly #eventLoop: DelayMeter;
  readonly #reports = new Map<NodeId, Delays | undefined>();
  readonly #listeners: ((transfer: SlowLeader) => void)[] = [];
  #tickAt = 0;
  /** The duration of the disk write in progress, without the stalls of the event loop. */
  #writeMs = 0;
  #transferAt = -Infinity;
  #probationSince = -Infinity;
  #probationEndsAt = -Infinity;

  constructor(deps: SlowMembersDeps) {
    this.#deps = deps;
    this.#slowMs = Math.max(SLOW.ms, SLOW.elections * deps.options.electionMs);
    this.#disk = new DelayMeter(this.#slowMs, GAP_LIMITS.disk * this.#slowMs);
    this.#eventLoop = new DelayMeter(this.#slowMs, GAP_LIMITS.eventLoop * this.#slowMs);
  }

  get ownDelays(): Delays {
    const peakMs = Math.max(this.#disk.peakMs, this.#writeMs, this.#eventLoop.peakMs);
    const sustainedMs = Math.max(this.#disk.sustainedMs(this.#tickAt), this.#eventLoop.sustainedMs(this.#tickAt));
    return { peakMs: Math.round(peakMs), sustainedMs: Math.round(sustainedMs) };
  }

  /** Whether this member is transferring its leadership because it is slow. */
  get isTransferring(): boolean {
    return this.#deps.raft.transferee !== 0n && this.#isWithin(RETRY_ELECTIONS, this.#transferAt);
  }

  onTransfer(listener: (transfer: SlowLeader) => void): void {
    this.#listeners.push(listener);
  }

  /** Leader only: whether the disk or event loop of `peer` stays much slower than a majority. */
  isSlow(peer: NodeId): boolean {
    const delayMs = this.#reports.get(peer)?.sustainedMs ?? 0;
    return delayMs > 0 && this.#fasterMajority(peer, delayMs).length > 0;
  }

  /** Leader only: whether `peer` recently had a slow sync or a stall. */
  wasSlow(peer: NodeId): boolean {
    return (this.#peakOf(peer) ?? 0) >= this.#slowMs;
  }

  received(message: Message): void {
    if (message.type === 'heartbeatResponse') this.#reports.set(message.from, message.delays);
    else if (message.type === 'timeoutNow' && message.isSlow === true) this.#startProbation();
  }

  /** Records a completed disk write. A fast write without a sync does not show that the disk is healthy. */
  saved(hasSynced: boolean): void {
    const ms = this.#writeMs;
    this.#writeMs = 0;
    if (!hasSynced && ms < this.#slowMs) return;
    this.#disk.add(ms, this.#tickAt);
    if (ms < this.#slowMs + this.#deps.saveQueue.allowedMs) this.#disk.endSeries();
  }

  /** `lateMs` is how late the timer of this tick fired. */
  tick(now: number, lateMs: number): void {
    const { raft, saveQueue, options } = this.#deps;
    const writingSince = saveQueue.writingSince ?? now;
    // Measured as of the previous tick: after a process pause, the write's completion may just be queued.
    const waitingMs = this.#tickAt - writingSince;
    if (lateMs < this.#slowMs / 2) this.#writeMs += now - Math.max(writingSince, this.#tickAt);
    this.#tickAt = now;
    this.#eventLoop.add(lateMs, now);
    if (raft.role !== 'leader') this.#forgetReports();
    else if (waitingMs >= options.electionMs + saveQueue.allowedMs) this.#handleHungDisk(waitingMs);
    else this.#checkOwnDelays(now);
  }

  #startProbation(): void {
    const { within, probation } = CIRCLING_ELECTIONS;
    const elections = this.#isWithin(within, this.#transferAt) ? probation : PROBATION_ELECTIONS;
    this.#probationSince = this.#tickAt;
    this.#probationEndsAt = this.#tickAt + elections * this.#deps.options.electionMs;
  }

  #forgetReports(): void {
    if (this.#reports.size > 0) this.#reports.clear();
  }

  #checkOwnDelays(now: number): void {
    const syncMs = this.#disk.sustainedMs(now);
    const stallMs = this.#eventLoop.sustainedMs(now);
    if (syncMs === 0 && stallMs === 0) return;
    if (this.#isWithin(PROBATION_ELECTIONS, this.#probationSince) && now < this.#probationEndsAt)
      this.#probationSince = now;
    else this.#transfer(syncMs > stallMs ? 'slowDisk' : 'eventLoop', Math.max(syncMs, stallMs));
  }

  /** Gives up leadership, because heartbeats would otherwise keep a leader that cannot apply entries. */
  #handleHungDisk(waitingMs: number): void {
    const { raft, options, logger } = this.#deps;
    this.#transfer('hungDisk', waitingMs);
    if (this.isTransferring) return;
    // If the rest of a quorum is about as slow, an election would only add to the delay.
    const isSlowToo = (id: NodeId): boolean => id === raft.id || (this.#peakOf(id) ?? 0) * SLOWER_FACTOR > waitingMs;
    if (isQuorum(raft.conf.voters, isSlowToo) && waitingMs < HUNG_ELECTIONS_MAX * options.electionMs) return;
    logger.warn('disk too slow to lead', { waitingMs: Math.round(waitingMs) });
    raft.stepDown();
  }

  #transfer(cause: SlowLeader['cause'], delayMs: number): void {
    const { raft, logger } = this.#deps;
    if (raft.transferee !== 0n || this.#isWithin(RETRY_ELECTIONS, this.#transferAt)) return;
    const faster = this.#fasterMajority(raft.id, delayMs);
    if (faster.length === 0) return;
    const to = raft.status().peers.find(({ id, match }) => faster.includes(id) && match >= raft.commitIndex)?.id;
    if (to === undefined) return;
    this.#transferAt = this.#tickAt;
    raft.transferLeadership(to);
    logger.warn('too slow to lead, transferring leadership', { cause, delayMs: Math.round(delayMs), to });
    for (const listener of this.#listeners) listener({ cause, delayMs, to });
  }

  /** Returns the voters that are much faster than the member `slow`, or none unless they are a majority. */
  #fasterMajority(slow: NodeId, delayMs: number): readonly NodeId[] {
    const { voters } = this.#deps.raft.conf;
    const isFaster = (id: NodeId): boolean => id !== slow && (this.#peakOf(id) ?? Infinity) * SLOWER_FACTOR <= delayMs;
    return isQuorum(voters, isFaster) ? voters.filter(isFaster) : [];
  }

  /** Returns undefined for a member that does not respond or reports no delays. */
  #peakOf(id: NodeId): number | undefined {
    if (id === this.#deps.raft.id) return this.ownDelays.peakMs;
    return this.#deps.serving.responds(id) ? this.#reports.get(id)?.peakMs : undefined;
  }

  #isWithin(elections: number, since: number): boolean {
    return this.#tickAt - since < elections * this.#deps.options.electionMs;
  }
}
