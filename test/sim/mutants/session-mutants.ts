/** Bugs in sessions: in what the members remember of them, and in what the SDK makes of that. */
import type { Mutant, Replacement } from './mutant.js';

const TABLE = 'state/session/session-table.ts';
const SESSION = 'state/session/session.ts';
const LEDGER = 'client/core/session-ledger.ts';

/** The session's own assertions: which replies are there is not looked at any more. */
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
    hazard: 'Whoever takes a snapshot does not know what was applied. The session looks away.',
    replacements: [
      {
        file: 'storage/snapshot/snapshot-reader.ts',
        find: "import { appliedSubkey, stateSubkey } from '../codec/keys.js';",
        replace: "import { appliedSubkey, stateSubkey, stateTable } from '../codec/keys.js';",
      },
      {
        file: 'storage/snapshot/snapshot-reader.ts',
        find: '        assertIntact(record);\n',
        replace: '        assertIntact(record);\n        if (record.subkey[0] === stateTable.reply) continue;\n',
      },
      ...WITHOUT_SESSION_ASSERTIONS,
    ],
  },
  {
    name: 'sessions end by local clocks',
    hazard: "Each member goes by its own clock instead of the leader's word.",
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
          "const timed = command.kind === 'clusterTime' ? { ...command, ms: Math.floor(this.#parts.now()) } : command;\n" +
          '    const applied = this.#machine.apply(timed, entry.term, entry.index, stamp, caller);',
      },
      {
        file: 'node/raft-node.ts',
        find: '      knownLevel: this.#features.known,\n      publish: (events) =>',
        replace:
          '      knownLevel: this.#features.known,\n      now: () => parts.clock.now(),\n      publish: (events) =>',
      },
    ],
  },
  {
    name: 'session ends a period early',
    hazard: 'The last contact is younger than it is noted, by up to a period, and the session is not given that time.',
    replacements: [{ file: SESSION, find: 'this.#identity.ttlMs + marginMs;', replace: 'this.#identity.ttlMs;' }],
  },
  {
    name: 'window off by one',
    hazard: 'A session keeps one reply more than there are places on the disk. Another limit that hides it is lifted.',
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
    hazard: 'The SDK sends a write again, after its stream broke, as if it were another one.',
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
    name: 'settled up to the last answer',
    hazard: 'The SDK gives up the replies of all writes before the one that was answered.',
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
    hazard: 'What a client has settled takes the reply after it along. The session looks away.',
    replacements: [
      { file: SESSION, find: 'if (sequence > settled) break;', replace: 'if (sequence > settled + 1) break;' },
      ...WITHOUT_SESSION_ASSERTIONS,
    ],
  },
  {
    name: 'session that has ended lives again',
    hazard: 'A write of a session that is not there any more begins it fields, with nothing remembered.',
    replacements: [
      {
        file: TABLE,
        find:
          '    const session = this.#sessions.get(id);\n' +
          "    if (session === undefined) return refused(refuse('SESSION_EXPIRED', `session ${id}`), []);\n" +
          '    const bytesBefore',
        replace:
          '    const applied = sequence - 1;\n' +
          "    const fields = { id, clientName: '', ttlMs: 60_000, settled: applied, applied, contactMs: this.#timeMs };\n" +
          '    const session = this.#sessions.get(id) ?? new Session({ ...fields, user });\n' +
          '    this.#sessions.set(id, session);\n' +
          '    const bytesBefore',
      },
    ],
  },
  {
    name: 'order of a session not kept',
    hazard: 'A write is taken although the one before it is missing. The session looks away.',
    replacements: [
      { file: TABLE, find: 'return sequence === next ? undefined', replace: 'return sequence >= next ? undefined' },
      ...WITHOUT_SESSION_ASSERTIONS,
    ],
  },
  {
    name: 'write that comes again is applied again',
    hazard: 'The reply that is kept is not looked for. The session looks away.',
    replacements: [
      {
        file: TABLE,
        find: "if (reply !== undefined) return { kind: 'known', reply, writes };",
        replace: "if (reply !== undefined) return { kind: 'apply' };",
      },
      ...WITHOUT_SESSION_ASSERTIONS,
    ],
  },
  {
    name: 'reply told again at the present revision',
    hazard: 'A write that comes again is told the revision of now instead of its own.',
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
    hazard: 'That a session was heard of, by a write that came again, is not written to the disk.',
    replacements: [
      {
        file: TABLE,
        find: 'if (session.contact(this.#timeMs, settled) || isNew) writes.push(',
        replace: 'if ((session.contact(this.#timeMs, settled) && settled < 0) || isNew) writes.push(',
      },
    ],
  },
  {
    name: 'given up in flight is told as not applied',
    hazard: 'The SDK says of a write that is under way, and given up, that it never happened.',
    replacements: [
      {
        file: LEDGER,
        find: "    if (entry.place === 'inFlight') entry.outcome = outcomeAfter(entry.outcome, 'lost');\n",
        replace: '',
      },
    ],
  },
  {
    name: 'stream that broke leaves no doubt',
    hazard: 'The SDK takes what was sent and not answered, when its stream broke, for what was never sent.',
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
    hazard: 'A member answers a read of a session from a state that is older than what the client has seen.',
    replacements: [
      {
        file: 'member/requests.ts',
        find: 'return node.machine.revision >= consistency.seenRevision;',
        replace: 'return node.machine.revision >= 0;',
      },
    ],
  },
  {
    name: 'session read does not say what was seen',
    hazard: 'The SDK asks any member, and forgets to say how new its state must be.',
    replacements: [
      {
        file: 'client/wire/client-frames.ts',
        find: 'seen === undefined ? linearizableFreshness : sessionFreshness(seen);',
        replace: 'seen === undefined ? linearizableFreshness : sessionFreshness(0);',
      },
    ],
  },
];
