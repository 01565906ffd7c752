/**
 * Brings the values that a start has left on the disk into memory as soon as the member serves, so that later nobody waits for one. It
 * reads a few at a time, and leaves half of the time to those who ask meanwhile.
 */
import type { ByteString } from '../../lib/bytes.js';
import type { Clock } from '../../lib/clock.js';
import { isFull, type MeasuredHeap } from '../../lib/heap-room.js';
import type { RaftNode } from '../../node/raft-node.js';
import { partsOf, placeOf } from '../../node/apply/value-reader.js';
import { RANGE_SLICE_KEYS } from '../../state/mvcc/range-cursor.js';
import type { UnreadSlice } from '../../state/mvcc/unread-values.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { MemberStore } from '../../storage/member-store.js';

export interface ReadAheadParts {
  readonly node: Pick<RaftNode, 'isReady' | 'machine' | 'onReadyChange'>;
  readonly store: Pick<MemberStore, 'readRevisions'>;
  readonly clock: Clock;
  readonly heap?: MeasuredHeap | undefined;
}

/** After the disk could not be read, or there was no room. */
const REST_MS = 60_000;

export class ReadAhead {
  readonly #parts: ReadAheadParts;
  #isRunning = false;
  #endPause: () => void = () => undefined;

  constructor(parts: ReadAheadParts) {
    this.#parts = parts;
    parts.node.onReadyChange(() => {
      // A member that has stopped leaves no timer behind.
      this.#endPause();
      if (!this.#isRunning) void this.#run();
    });
  }

  async #run(): Promise<void> {
    const { node } = this.#parts;
    this.#isRunning = true;
    // A snapshot may bring another state meanwhile, which has such values as well.
    while (node.isReady && node.machine.unreadBytes > 0) {
      const { machine } = node;
      await this.#readAll(machine);
      if (node.isReady && node.machine === machine && machine.unreadBytes > 0) await this.#pause(REST_MS);
    }
    this.#isRunning = false;
  }

  /** Ends early when there is no room, and when the disk cannot be read: whoever needs a value is told that. */
  async #readAll(machine: StateMachine): Promise<void> {
    const { node, store, clock, heap } = this.#parts;
    let from: ByteString | undefined = '';
    while (from !== undefined && machine.unreadBytes > 0) {
      const slice: UnreadSlice = machine.unreadFrom(from, RANGE_SLICE_KEYS);
      for (const part of partsOf(slice.unread)) {
        const beganAt = clock.now();
        const records = await store.readRevisions(part.map(placeOf)).catch(() => undefined);
        if (records === undefined || !node.isReady || node.machine !== machine || isFull(heap?.())) return;
        for (const record of records) if (record !== undefined) machine.keepValue(record);
        await this.#pause(clock.now() - beganAt);
      }
      await new Promise<void>((resolve) => clock.defer(resolve));
      from = slice.next;
    }
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#parts.clock.setTimer(resolve, ms);
      this.#endPause = () => {
        timer.cancel();
        resolve();
      };
    });
  }
}
