/** Mutants of sessions (exactly-once writes), in the state machine and in the SDK. */
import type { Mutant, Replacement } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

const TABLE = 'state/session/session-table.ts';
const SESSION = 'state/session/session.ts';
const LEDGER = 'client/core/session-ledger.ts';

/** Removes the session's assertions about order and cached replies, so that a simulator check must catch the bug. */
const WITHOUT_SESSION_ASSERTIONS: readonly Replacement[] = [
  {
    file: SESSION,
    find: "    assert(sequence === this.next, 'session write applied out of order', { sequence, next: this.next });\n",
    replace: '',
  },
  {
    file: SESSION,
    find: "    assert(this.#replies.size === kept, 'replies of a session are missing', { session: this.id, kept });\n",
    replace: '',
  },
];

export const SESSION_MUTANTS: readonly Mutant[] = [
  {
    name: 'reply cache not in the snapshot',
    hazard:
      "A member that installs a snapshot loses the replies of applied writes. The session's assertions are removed.",
    replacements: [
      {
        file: 'storage/snapshot/snapshot-reader.ts',
        find: "import { appliedSubkey, stateSubkey } from '../codec/keys.ts';",
        replace: "import { appliedSubkey, stateSubkey, stateTable } from '../codec/keys.ts';",
      },
      {
        file: 'storage/snapshot/snapshot-reader.ts',
        find: '      assertIntact(record);\n',
        replace: '      assertIntact(record);\n      if (record.subkey[0] === stateTable.reply) continue;\n',
      },
      ...WITHOUT_SESSION_ASSERTIONS,
    ],
  },
  {
    name: 'sessions end by local clocks',
    hazard: 'Each member expires sessions by its own clock instead of cluster time.',
    replacements: [
      {
        file: 'node/apply/applier.ts',
        find: '  readonly knownLevel: number;',
        replace: '  readonly now: () => number;\n  readonly knownLevel: number;',
      },
      {
        file: 'node/apply/applier.ts',
        find: 'const applied = this.#machine.apply(command, entry.term, entry.index, stamp, caller);',
        replace:
          "const timed = command.kind === 'clusterTime' ? { ...command, ms: Math.floor(this.#deps.now()) } : command;\n" +
          '    const applied = this.#machine.apply(timed, entry.term, entry.index, stamp, caller);',
      },
      {
        file: 'node/raft-node.ts',
        find: '      knownLevel: this.#features.known,\n      publish: (events) =>',
        replace:
          '      knownLevel: this.#features.known,\n      now: () => deps.clock.now(),\n      publish: (events) =>',
      },
    ],
  },
  {
    name: 'session ends a period early',
    hazard: 'The recorded last contact can be up to one period too old, and the session gets no margin for that.',
    replacements: [{ file: SESSION, find: 'this.#identity.ttlMs + marginMs;', replace: 'this.#identity.ttlMs;' }],
  },
  {
    name: 'window off by one',
    hazard:
      'A session keeps one more reply than it has slots on disk. Another limit that would hide the bug is raised.',
    replacements: [
      { file: TABLE, find: 'if (replies.size >= WINDOW_REPLIES) {', replace: 'if (replies.size > WINDOW_REPLIES) {' },
      {
        file: 'member/session-member.ts',
        find: '{ replies: WINDOW_REPLIES,',
        replace: '{ replies: WINDOW_REPLIES + 1,',
      },
      {
        file: 'rpc/session/session-exchange.ts',
        find: 'requestsInFlightMax = 1_024;',
        replace: 'requestsInFlightMax = 2_048;',
      },
    ],
  },
  {
    name: 'resend under a new sequence',
    hazard: 'After a stream breaks, the SDK resends a write as a new write, so it is applied twice.',
    replacements: [
      {
        file: LEDGER,
        find: "        entry.outcome = outcomeAfter(entry.outcome, 'lost');\n        this.#retryWrite(entry);\n      } else {",
        replace:
          '        this.#open[entry.sequence % this.#open.length] = undefined;\n' +
          '        this.#window.abandoned(entry.sequence);\n' +
          '        entry.sequence = 0;\n' +
          "        entry.place = 'fresh';\n" +
          '        this.#freshWrites.push(entry);\n' +
          '      } else {',
      },
    ],
  },
  {
    name: 'settled up to the latest response',
    test: { file: 'test/client/core/sequence-window.test.ts', title: 'reports the highest sequence number' },
    focus: NARROW.OVERTAKING_TIMEOUTS,
    hazard: 'The SDK lets the server discard the replies of earlier writes that are still pending.',
    replacements: [
      {
        file: 'client/core/sequence-window.ts',
        find: '    this.#states[sequence % this.#size] = state;\n    while',
        replace:
          '    this.#states[sequence % this.#size] = state;\n' +
          '    this.#settled = Math.max(this.#settled, sequence);\n' +
          '    while',
      },
      {
        file: 'client/core/sequence-window.ts',
        find: "assert(sequence > this.#settled && sequence < this.#next, 'a sequence number that is not open');",
        replace: 'if (sequence <= this.#settled) return;',
      },
    ],
  },
  {
    name: 'reply forgotten one too early',
    hazard: "Settling a sequence number also discards the next reply. The session's assertions are removed.",
    replacements: [
      { file: SESSION, find: 'if (sequence > settled) break;', replace: 'if (sequence > settled + 1) break;' },
      ...WITHOUT_SESSION_ASSERTIONS,
    ],
  },
  {
    name: 'expired session revived',
    focus: NARROW.EXPIRED_SESSIONS,
    hazard: 'A write recreates its expired session with an empty reply cache.',
    replacements: [
      {
        file: TABLE,
        find:
          '    const session = this.#sessions.get(id);\n' +
          "    if (session === undefined) return refused(refuse('SESSION_EXPIRED', `session ${id}`), []);\n",
        replace:
          '    const applied = sequence - 1;\n' +
          "    const fields = { id, clientName: '', ttlMs: 60_000, settled: applied, applied, contactMs: this.#timeMs };\n" +
          '    const session = this.#sessions.get(id) ?? new Session({ ...fields, user });\n' +
          '    this.#sessions.set(id, session);\n',
      },
    ],
  },
  {
    name: 'session writes applied out of order',
    hazard: "A write is applied although its predecessor is missing. The session's assertions are removed.",
    replacements: [
      { file: TABLE, find: 'return sequence === next ? undefined', replace: 'return sequence >= next ? undefined' },
      ...WITHOUT_SESSION_ASSERTIONS,
    ],
  },
  {
    name: 'duplicate write applied again',
    hazard: "A retried write is applied again despite its cached reply. The session's assertions are removed.",
    replacements: [
      {
        file: TABLE,
        find: "if (reply !== undefined) return { kind: 'known', reply, writes: writes() };",
        replace: "if (reply !== undefined) return { kind: 'apply' };",
      },
      ...WITHOUT_SESSION_ASSERTIONS,
    ],
  },
  {
    name: 'cached reply has the current revision',
    hazard: 'A retried write returns the current revision instead of its original one.',
    replacements: [
      {
        file: 'state/state-machine.ts',
        find: 'return { outcome, revision: reply.revision, events: [], writes, isReplay: true };',
        replace: 'return { outcome, revision: this.revision, events: [], writes, isReplay: true };',
      },
    ],
  },
  {
    name: 'contact forgotten at a restart',
    hazard: "The session's last contact is not persisted when a duplicate write updates it.",
    replacements: [
      {
        file: TABLE,
        find: 'session.contact(this.#timeMs, settled) || isNew;',
        replace: '(session.contact(this.#timeMs, settled) && settled < 0) || isNew;',
      },
    ],
  },
  {
    name: 'abandoned in-flight write reported as not applied',
    hazard: 'The SDK reports a write that was abandoned in flight as not applied, although it may be applied.',
    replacements: [
      {
        file: LEDGER,
        find: "    if (entry.place === 'inFlight') entry.outcome = outcomeAfter(entry.outcome, 'lost');\n",
        replace: '',
      },
    ],
  },
  {
    name: 'write on a broken stream treated as unsent',
    hazard: 'The SDK treats an unanswered write on a broken stream as never sent, although it may be applied.',
    replacements: [
      {
        file: LEDGER,
        find: "        entry.outcome = outcomeAfter(entry.outcome, 'lost');\n        this.#retryWrite(entry);\n      } else {",
        replace: '        this.#retryWrite(entry);\n      } else {',
      },
    ],
  },
  {
    name: 'session read does not wait',
    test: { file: 'test/server/node/sessions.slow.test.ts', title: 'a read with session consistency waits' },
    hazard: 'A member serves a session read from a state older than the client has already seen.',
    replacements: [
      {
        file: 'member/requests.ts',
        find: 'return node.machine.revision >= consistency.seenRevision;',
        replace: 'return node.machine.revision >= 0;',
      },
    ],
  },
  {
    name: 'session read omits the seen revision',
    test: { file: 'test/client/calls/session/session-caller.slow.test.ts', title: 'sends the highest seen revision' },
    hazard: 'The SDK does not send the minimum revision, so a lagging member serves a stale read.',
    replacements: [
      {
        file: 'client/wire/client-frames.ts',
        find: 'seen === undefined ? linearizableFreshness : sessionFreshness(seen);',
        replace: 'seen === undefined ? linearizableFreshness : sessionFreshness(0);',
      },
    ],
  },
];
