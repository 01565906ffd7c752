/**
 * Drives the watch hub: publishes the events of applied entries, loads history for watchers that are behind, and wakes
 * the readers of streams that have output. It works in time slices and yields to the event loop between them.
 */
import { InvariantError } from '../../../common/assert.ts';
import type { Clock } from '../../lib/clock.ts';
import { HeapAccount } from '../../lib/heap-account.ts';
import { explained } from '../../state/auth/denial.ts';
import { NOBODY } from '../../state/model/caller.ts';
import type { MemberStore } from '../../storage/member-store.ts';
import type { Audience } from '../../watch/audience.ts';
import { type HubOptions, WatchHub } from '../../watch/watch-hub.ts';
import type { StreamReader, StreamWatcher, WatchStream } from '../../watch/watch-stream.ts';
import { LIMITS } from '../../node/limits.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { HistoryHolds } from './history-holds.ts';
import { WatchHistory } from './watch-history.ts';
import { ownerLabel, type Sender, senderLabel } from '../../lib/owners.ts';

/** A slice of history may take this much heap however full the heap is, so that watchers keep catching up. */
const SLICE_BYTES_MIN = 64 * 1024;

export class WatchFeeder {
  readonly #heap: HeapAccount;
  readonly #node: RaftNode;
  readonly #clock: Clock;
  readonly hub: WatchHub;
  readonly #history: WatchHistory;
  readonly #holds: HistoryHolds;
  #isScheduled = false;
  #isReading = false;

  /** Must be created before the node starts, so that it misses no event. */
  constructor(node: RaftNode, store: MemberStore, clock: Clock, options: Pick<HubOptions, 'limits' | 'heap'> = {}) {
    this.#node = node;
    this.#clock = clock;
    const heap = options.heap ?? new HeapAccount();
    this.#heap = heap;
    const wake = (): void => this.#schedule();
    const hold = (watcher: StreamWatcher): void => this.#holds.add(watcher);
    this.#holds = new HistoryHolds(node, clock, wake);
    this.hub = new WatchHub({ revision: node.machine.revision, wake, hold, ...options, heap });
    this.#history = new WatchHistory(node, store, this.hub.limits);
    node.onEvents(
      (events) => this.hub.publish(events),
      () => {
        this.#holds.clear();
        this.hub.reload(node.machine.revision);
      },
    );
    node.stateListeners.onAuth(() => {
      for (const stream of this.hub.streams) stream.checkPermissions();
    });
  }

  /** Whether history is being read from disk for watchers that are behind. */
  get isReading(): boolean {
    return this.#isReading;
  }

  /** Opens a watch stream. `reader` must close the stream when it is done. */
  open(reader: StreamReader, caller = NOBODY, sender?: Sender): WatchStream {
    const user = this.#node.machine.auth.userOf(caller)?.name ?? '';
    const owner = sender === undefined ? ownerLabel(user) : senderLabel(user, sender);
    return this.hub.open(
      reader,
      (range) => {
        const { machine } = this.#node;
        const action = { kind: 'watch', ...range } as const;
        const refusal = machine.authorize(caller, action);
        // etcd's clients compare the text of a login error, so it must not have a detail.
        return refusal && explained(machine, caller, action, { ...refusal, detail: '' });
      },
      owner,
    );
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.defer(() => this.#runSlice());
  }

  #runSlice(): void {
    this.#isScheduled = false;
    const endAt = this.#clock.now() + LIMITS.iterationBudgetMs;
    do this.hub.takeReadable()?.reader.readable();
    while (this.hub.hasReadable && this.#clock.now() < endAt);
    this.#catchUp(endAt);
    if (this.hub.hasReadable) this.#schedule();
  }

  /** Sends past events to lagging watchers until the time `endAt`, but at least one batch, so they cannot starve. */
  #catchUp(endAt: number): void {
    if (this.#isReading) return;
    do {
      this.#holds.update();
      const { compactedRevision } = this.#node.machine;
      this.hub.cancelCompacted(compactedRevision);
      const from = this.hub.nextBehind();
      if (from === undefined) return;
      const audience = this.hub.audienceAt(from);
      // The cached events of the compacted revision still have their compacted previous values.
      if (from === compactedRevision || !this.hub.feedRecent(audience)) {
        void this.#read(audience);
        return;
      }
    } while (this.#clock.now() < endAt);
    this.#schedule();
  }

  /** Reads a batch of past events from disk, and passes it to the lagging watchers. */
  async #read(audience: Audience): Promise<void> {
    // History cannot be read during a snapshot install. Lagging watchers resume when the install ends.
    if (!this.#node.isServing) return;
    this.#isReading = true;
    const heap = this.#heap;
    // Leave half of the reservable heap to requests.
    const freeBytes = Math.max(SLICE_BYTES_MIN, Math.floor((heap.reservableBytes - heap.reservedBytes) / 2));
    const bytesMax = Math.min(this.hub.historyBytesMax, freeBytes);
    heap.hold(bytesMax);
    try {
      await this.#feed(audience, bytesMax);
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      if (this.#node.isServing) this.#end(audience.from.main);
    } finally {
      heap.release(bytesMax);
      this.#isReading = false;
    }
    if (this.#node.isServing) this.#schedule();
  }

  /** Reads and feeds one slice. If the first revision is too large for all watchers together, it serves fewer. */
  async #feed(audience: Audience, bytesMax: number): Promise<void> {
    const slice = await this.#history.read(audience, bytesMax, this.#holds.lowest);
    if (slice === undefined) return undefined;
    const fewer = slice.nextSub !== undefined && audience.from.sub === 0 ? audience.halved() : undefined;
    if (fewer === undefined) return this.hub.feed(audience, slice);
    // After a compaction of the revision, the next catch-up step cancels its watchers.
    const keptFrom = Math.min(this.#node.machine.compactedRevision, this.#holds.lowest);
    return audience.from.main < keptFrom ? undefined : this.#feed(fewer, bytesMax);
  }

  /**
   * Called when the history at revision `position` cannot be read from disk. Ends the streams whose watchers need it
   * next, so that their clients can try another member.
   */
  #end(position: number): void {
    for (const stream of this.hub.streams) {
      const isConcerned = [...stream.behind].some(({ next }) => next === position);
      if (!isConcerned) continue;
      stream.close();
      stream.reader.ended();
    }
  }
}
