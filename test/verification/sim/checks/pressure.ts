/** Checks the runs with a full store: members compact only under pressure, and new jobs never overfill the heap. */
import type { StateMachine } from '../../../../server/state/state-machine.ts';
import type { FullStore } from '../plan/draw-full-store.ts';
import type { Report } from './check-report.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';

/** Members compact from this fraction of the alarm's level on. */
const PRESSURE_SHARE = 0.9;
/** From this fraction on, a compaction may pass the cursor of a feed. */
const URGENT_SHARE = 0.96;
// Fractions of the heap limit.
const HEAP_WITHOUT_DATA = 0.25;
const HEAP_AT_ALARM = 0.8;
/** The leader refuses data at 0.82. A new leader only estimates the entries of earlier leaders, so it may exceed that a little. */
const HEAP_WITH_NEW_JOB_MAX = 0.83;
/** With many small keys, the alarm comes earlier: at this fraction, including DELETING_KEY_BYTES for each key. */
const HEAP_AT_ALARM_DELETING = 0.9;
const DELETING_KEY_BYTES = 440;
const CURSOR_KEY = 'feed/f/cursor';

export class PressureChecks {
  readonly counts = { 'compactions under pressure': 0, 'compactions past a cursor': 0 };
  readonly #report: Report;
  readonly #store: FullStore;

  constructor(report: Report, reference: ReferenceState, store: FullStore) {
    this.#report = report;
    this.#store = store;
    if (store.resource === 'memory') reference.follow((entry) => this.#checkHeap(entry));
  }

  /** Checks a compaction that a member is proposing, against that member's state. */
  proposed(id: bigint, machine: StateMachine, revision: number): void {
    const share = this.#shareOf(machine);
    const text = `m${id} compacts at revision ${revision}, with ${share.toFixed(3)} of its ${this.#store.resource} used`;
    this.counts['compactions under pressure'] += 1;
    if (share < PRESSURE_SHARE) this.#report('compaction-without-pressure', text);
    const cursor = cursorOf(machine);
    if (cursor >= revision || cursor < Math.max(1, machine.compactedRevision - 1)) return;
    this.counts['compactions past a cursor'] += 1;
    if (share < URGENT_SHARE && machine.alarms.find(id, 'noSpace') === undefined)
      this.#report('compaction-past-cursor', `${text}, and a feed at revision ${cursor}`);
  }

  #shareOf({ bytes, heapBytes, liveKeyCount }: StateMachine): number {
    const { resource, limitBytes } = this.#store;
    if (resource === 'quota') return bytes / limitBytes;
    const used = HEAP_WITHOUT_DATA + heapBytes / limitBytes;
    return Math.max(
      used / HEAP_AT_ALARM,
      (used + (liveKeyCount * DELETING_KEY_BYTES) / limitBytes) / HEAP_AT_ALARM_DELETING,
    );
  }

  #checkHeap({ index, command, applied, machine }: ReferenceEntry): void {
    const isNewJob = command.kind === 'txn' && command.success.some((op) => op.kind === 'enqueue' && op.maxDepth > 0);
    const used = HEAP_WITHOUT_DATA + machine.heapBytes / this.#store.limitBytes;
    if (isNewJob && applied.events.length > 0 && used > HEAP_WITH_NEW_JOB_MAX)
      this.#report('heap-overfilled', `entry ${index} adds a job, and fills ${used.toFixed(3)} of the heap`);
  }
}

/** Returns 0 if the feed has no cursor. */
function cursorOf(machine: StateMachine): number {
  let cursor = 0;
  machine.visitKeys(CURSOR_KEY, 1, ({ key, value }) => {
    if (key === CURSOR_KEY) cursor = (JSON.parse(value) as { revision: number }).revision;
  });
  return cursor;
}
