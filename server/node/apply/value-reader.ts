/**
 * Reads the values that an entry looks at and that are on the disk only. Nothing is applied until they are there, so that the state is still
 * the one that was looked at.
 */
import { assert } from '../../lib/assert.js';
import type { Clock } from '../../lib/clock.js';
import type { Revision, UnreadKeyValue } from '../../state/model/result.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { MemberStore } from '../../storage/member-store.js';
import { StorageCorruptionError } from '../../storage/storage-errors.js';
import { LIMITS } from '../limits.js';
import type { SaveLane } from '../persist/save-queue.js';

export interface ValueReaderParts {
  readonly store: Pick<MemberStore, 'readRevisions'>;
  /** Reads come after the write that is under way. */
  readonly lane: Pick<SaveLane, 'writingSince' | 'allowedMs'>;
  readonly clock: Clock;
  /** False once a snapshot takes the place of this state, in memory or on the disk. */
  readonly isCurrent: (machine: StateMachine) => boolean;
  /** The values are there. */
  readonly resume: () => void;
  readonly failed: (error: unknown) => void;
}

interface Reading {
  readonly machine: StateMachine;
  since: number;
}

export class ValueReader {
  readonly #parts: ValueReaderParts;
  #reading: Reading | undefined;

  constructor(parts: ValueReaderParts) {
    this.#parts = parts;
  }

  /** From when on the disk could have answered, which may be later than now; undefined when nobody waits for it. */
  get since(): number | undefined {
    return this.#reading?.since;
  }

  /** For `machine`. Until the last ones are there, nobody asks for others. */
  start(machine: StateMachine, unread: Iterable<UnreadKeyValue>): void {
    assert(this.#reading === undefined, 'values are being read already');
    const { isCurrent, resume, failed } = this.#parts;
    const reading = { machine, since: this.#dueAt };
    this.#reading = reading;
    void this.#read(reading, unread).then(
      () => {
        if (this.#reading !== reading) return;
        this.#reading = undefined;
        resume();
      },
      (error: unknown) => {
        if (isCurrent(machine)) failed(error);
      },
    );
  }

  /** Another state has taken the place of the one that it reads for: that must not wait for a disk that may never answer. */
  giveUp(): void {
    this.#reading = undefined;
  }

  get #dueAt(): number {
    const { clock, lane } = this.#parts;
    return clock.now() + (lane.writingSince === undefined ? 0 : lane.allowedMs);
  }

  async #read(reading: Reading, unread: Iterable<UnreadKeyValue>): Promise<void> {
    const { store, isCurrent } = this.#parts;
    const { machine } = reading;
    for (const part of partsOf(unread)) {
      reading.since = this.#dueAt;
      const records = await store.readRevisions(part.map(placeOf));
      if (!isCurrent(machine)) return;
      for (const [place, record] of records.entries()) {
        if (record === undefined) throw missing(part[place]);
        machine.keepValue(record);
      }
    }
  }
}

/** No compaction takes what a key is now: the disk has lost it. */
function missing(kv: UnreadKeyValue | undefined): StorageCorruptionError {
  const text = `revision ${kv?.modRevision}.${kv?.sub} is missing from the state: it is what a key is now`;
  return new StorageCorruptionError(text);
}

/** What is read in one go: others wait while it is taken in. */
export function* partsOf(unread: Iterable<UnreadKeyValue>): Generator<readonly UnreadKeyValue[]> {
  let part: UnreadKeyValue[] = [];
  let bytes = 0;
  for (const kv of unread) {
    part.push(kv);
    bytes += kv.valueBytes;
    if (part.length < LIMITS.fetchedVersions && bytes < LIMITS.fetchedPartBytes) continue;
    yield part;
    part = [];
    bytes = 0;
  }
  if (part.length > 0) yield part;
}

export function placeOf({ modRevision, sub }: UnreadKeyValue): Revision {
  return { main: modRevision, sub };
}
