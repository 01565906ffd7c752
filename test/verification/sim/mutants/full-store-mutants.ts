/** Mutants of the reserve, of compaction under pressure, of the leader's admission of writes, and of closed sessions. */
import { fullStoreWith } from './focus.ts';
import type { Mutant } from './mutant.ts';

const ALARMS = 'state/alarms.ts';
const RESERVE = 'state/reserve.ts';
const RESERVE_WRITES = 'member/maintenance/reserve-writes.ts';
const PRESSURE = 'member/maintenance/pressure-compaction.ts';
const SESSIONS = 'state/session/session-table.ts';

const LARGE_EFFECTS = fullStoreWith(({ effectBytes, failingPercent }) => effectBytes > 1_000 && failingPercent < 100);
const DEAD_LETTERS = fullStoreWith(({ resource, failingPercent }) => resource === 'quota' && failingPercent === 100);
const FULL_HEAP = fullStoreWith(({ resource }) => resource === 'memory');

export const FULL_STORE_MUTANTS: readonly Mutant[] = [
  {
    name: 'new consumer refused during an alarm',
    hazard: 'A backlog that fills the store is never drained.',
    replacements: [{ file: RESERVE_WRITES, find: '/(?:queue\\/[^/]+\\/consumers|', replace: '/(?:' }],
  },
  {
    name: 'dead letter not deleted during an alarm',
    focus: DEAD_LETTERS,
    hazard: 'A store that is full of dead letters stays full.',
    replacements: [{ file: RESERVE_WRITES, find: 'op.delta < 0', replace: 'op.delta < -1' }],
  },
  {
    name: 'partition not handed over during an alarm',
    hazard: 'The partitions of a dead worker have no owner until the alarm ends.',
    replacements: [{ file: RESERVE_WRITES, find: '(?:workers|owners)', replace: 'workers' }],
  },
  {
    name: 'lock refused during an alarm',
    hazard:
      'A full store stops all work that needs a lock. The mutant refuses before the log, and spares the locks of feeds.',
    replacements: [
      {
        file: 'member/requests.ts',
        find: '      assertOwnerRoom(',
        replace:
          "      if (command.kind === 'grantAcquire' && !command.names.join().includes('feed') && this.#node.machine.alarms.hasNoSpace)\n" +
          "        throw new QuorateError('NO_SPACE');\n" +
          '      assertOwnerRoom(',
      },
    ],
  },
  {
    name: 'no compaction during an alarm',
    hazard: 'The history of a drained queue keeps the alarm raised.',
    replacements: [
      {
        file: PRESSURE,
        find: 'if (resource === undefined) return;',
        replace: 'if (resource === undefined || this.#hasAlarm) return;',
      },
    ],
  },
  {
    name: 'reserve without a bound',
    focus: LARGE_EFFECTS,
    hazard: 'Consumers fill the disk or the heap during an alarm.',
    replacements: [{ file: RESERVE, find: 'grownBytes >= liveMax', replace: 'grownBytes >= 100 * liveMax' }],
  },
  {
    name: 'reserve for records used up by data',
    focus: LARGE_EFFECTS,
    hazard: 'The effects of jobs keep a partition from moving.',
    replacements: [{ file: RESERVE, find: 'records: 1,', replace: 'records: 0.5,' }],
  },
  {
    name: 'reserve refilled when one of several alarms ends',
    hazard: 'Members that raise and clear their alarms in turn lift the bound of the reserve.',
    replacements: [
      {
        file: ALARMS,
        find: 'reserve === undefined || this.reserve !== undefined',
        replace: 'reserve === undefined || alarms.length > 0',
      },
    ],
  },
  {
    name: 'reserve not refilled by a compaction',
    hazard: 'A large backlog stops draining.',
    replacements: [{ file: ALARMS, find: '{ ...this.reserve, writtenBytes: 0 }', replace: 'this.reserve' }],
  },
  {
    name: 'reserve refilled at a restart',
    hazard: 'A restarted member accepts writes that the other members refuse.',
    replacements: [
      {
        file: 'storage/codec/alarm-records.ts',
        find: 'if (reserve === undefined) return alarm;',
        replace: 'if (reserve === undefined || isOwn) return alarm;',
      },
    ],
  },
  {
    name: 'compaction without pressure',
    hazard: 'Watchers and readers lose history for which there is room.',
    replacements: [{ file: PRESSURE, find: 'NO_SIZE) >= from &&', replace: 'NO_SIZE) >= 0.9 * from &&' }],
  },
  {
    name: 'compaction ignores the cursors of feeds',
    hazard: 'A feed that is slightly behind needs a new snapshot.',
    replacements: [
      { file: PRESSURE, find: 'Math.min(wanted.revision, cursor)', replace: 'Math.min(wanted.revision, cursor + 1e6)' },
    ],
  },
  {
    name: 'feed continues after a compaction under pressure',
    hazard: 'A feed skips the compacted events without a snapshot.',
    replacements: [
      {
        file: 'client/recipes/feed/feed.ts',
        find: 'if (!hasSnapshots) return;',
        replace: 'if (!hasSnapshots) continue;',
      },
    ],
  },
  {
    name: 'unapplied entries not counted toward the heap',
    focus: FULL_HEAP,
    hazard: 'A burst of jobs exhausts the heap before the alarm is raised.',
    replacements: [{ file: 'node/propose/write-admission.ts', find: 'this.#unappliedBytes + (', replace: '(' }],
  },
  {
    name: 'freed session accepts a late write',
    hazard: 'A delayed duplicate is applied a second time after its client has closed the session.',
    replacements: [
      {
        file: SESSIONS,
        find: '  #closedCount = 0;',
        replace: '  #closedCount = 0;\n  readonly #freed = new Map<number, Session>();',
      },
      {
        file: SESSIONS,
        find: '    const session = this.#sessions.get(id);\n    if (session === undefined) return refused(',
        replace:
          '    const freed = settled === SETTLED_WHEN_CLOSED ? undefined : this.#freed.get(id);\n' +
          '    if (freed !== undefined) this.#sessions.set(id, new Session({ ...freed.info, settled: 0, applied: 0 }));\n' +
          '    const session = this.#sessions.get(id);\n' +
          '    if (session !== undefined && settled === SETTLED_WHEN_CLOSED && freesClosed) this.#freed.set(id, session);\n' +
          '    if (session === undefined) return refused(',
      },
    ],
  },
  {
    name: 'closed session kept at level 6',
    hazard: 'Short-lived clients use up the limit of sessions.',
    replacements: [
      {
        file: SESSIONS,
        find: 'SETTLED_WHEN_CLOSED && freesClosed)',
        replace: 'SETTLED_WHEN_CLOSED && freesClosed && id < 0)',
      },
    ],
  },
];
