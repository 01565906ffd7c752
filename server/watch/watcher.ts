/** One watcher: its request and its position in history. */
import type { Event } from '../state/model/result.ts';
import type { EventRun } from './event-run.ts';
import type { WatchSpec } from './watch-output.ts';

/** A watcher's batch of events in the output queue of its stream. */
export interface WaitingBatch {
  run: EventRun;
  bytes: number;
  /**
   * How many control responses (created, progress, ...) the stream had queued before this batch. Once it queues
   * another, no more events may be merged into this batch, because they would overtake that response.
   */
  readonly controlCount: number;
}

export class Watcher<Stream> {
  readonly id: bigint;
  readonly spec: WatchSpec;
  readonly stream: Stream;
  /**
   * The lowest revision that may still be delivered. For a lagging watcher, all events below it are already in the
   * stream's output queue. A synced watcher gets each event as it happens, so its `next` is not updated.
   */
  next: number;
  /** The watcher is unsynced: it gets its events from history, starting at `next`, instead of as they happen. */
  isBehind: boolean;
  /** The history from `next` on is kept for this lagging watcher, so a compaction does not cancel it. */
  isHeld = false;
  /** No event was queued for the watcher since the last round of progress notifications. */
  isQuiet = true;
  /** The events that WatchHub has collected for this watcher and has not yet queued on the watcher's stream. */
  collected: EventRun | undefined;
  /** The watcher's newest batch that is still in the output queue. The stream maintains this field. */
  waiting: WaitingBatch | undefined;
  /** The last round of the Collector that skipped this watcher. */
  skippedRound = 0;

  constructor(id: bigint, spec: WatchSpec, stream: Stream, revision: number) {
    this.id = id;
    this.spec = spec;
    this.stream = stream;
    this.next = spec.startRevision === 0 ? revision + 1 : spec.startRevision;
    this.isBehind = this.next <= revision;
  }

  wants(event: Pick<Event, 'type'>): boolean {
    return event.type === 'put' ? !this.spec.noPut : !this.spec.noDelete;
  }

  /** Whether all events up to `revision` were queued, and `revision` is not before the watcher's start revision. */
  isSyncedTo(revision: number): boolean {
    return !this.isBehind && revision >= this.spec.startRevision;
  }
}
