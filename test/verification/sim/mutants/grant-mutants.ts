/** Mutants of the server's grants: queue order, fencing tokens, lock-delay and notifications. */
import { SDK_GRANTS } from './focus.ts';
import type { Mutant } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

const TABLE = 'state/grant/grant-table.ts';
const QUEUE = 'state/grant/grant-queue.ts';
const MEMBER = 'member/grant-member.ts';

export const GRANT_MUTANTS: readonly Mutant[] = [
  {
    name: 'promotion of a dead lease',
    hazard: 'A waiter whose lease has ended gets the lock and never releases it.',
    replacements: [
      {
        file: TABLE,
        find: 'for (const entry of this.#leases.get(lease)?.values() ?? []) this.#end(entry, end);',
        replace:
          'for (const entry of [...(this.#leases.get(lease)?.values() ?? [])]) if (entry.token > 0) this.#end(entry, end);',
      },
    ],
  },
  {
    name: 'token assigned at enqueue',
    hazard: 'A waiter that overtakes others by priority gets a higher token than the holders that follow it.',
    replacements: [
      {
        file: TABLE,
        find: '      const token = this.#clock.lastToken + 1;',
        replace: '      const token = next.place;',
      },
    ],
  },
  {
    name: 'token from a member-local counter',
    hazard: 'A restarted member issues tokens from 1 again and diverges from the other members.',
    replacements: [
      {
        file: TABLE,
        find: '      const token = this.#clock.lastToken + 1;',
        replace: '      this.#minted += 1;\n      const token = this.#minted;',
      },
      {
        file: TABLE,
        find: '  readonly #dirty = new Set<ByteString>();',
        replace: '  readonly #dirty = new Set<ByteString>();\n  #minted = 0;',
      },
    ],
  },
  {
    name: 'reserved tokens issued again',
    focus: SDK_GRANTS,
    hazard: 'The next holder gets a token from the range reserved for the previous holder.',
    replacements: [{ file: TABLE, find: 'lastToken: token + next.tokens - 1 };', replace: 'lastToken: token };' }],
  },
  {
    name: 'token counter not restored from disk',
    hazard: 'After a restart, fencing tokens are reused.',
    replacements: [
      {
        file: TABLE,
        find: '      this.#clock = record.clock;',
        replace: '      this.#clock = { ...record.clock, lastToken: 0 };',
      },
    ],
  },
  {
    name: 'release by name only',
    hazard: 'A client that has lost a lock releases the grant of the next holder.',
    replacements: [
      {
        file: TABLE,
        find: '    const entry = this.#attempts.get(attempt);\n    if (entry === undefined) return undefined;\n    if (to',
        replace:
          '    const entry = this.#attempts.get(attempt) ?? [...this.#attempts.values()].find(({ token }) => token > 0);\n' +
          '    if (entry === undefined) return undefined;\n    if (to',
      },
    ],
  },
  {
    name: 'retried acquire queues twice',
    hazard: 'After a lost response, the client waits behind its own first request.',
    replacements: [
      {
        file: TABLE,
        find: '    const known = this.#attempts.get(request.attempt);',
        replace: '    const known = [...this.#attempts.values()].find(({ place }) => place < 0);',
      },
      {
        file: TABLE,
        find: "      assert(!this.#attempts.has(entry.attempt), 'duplicate attempt ID', { place: entry.place });\n",
        replace: '',
      },
    ],
  },
  {
    name: 'lock-delay skipped',
    hazard: 'The next holder starts before the previous holder has noticed its loss.',
    replacements: [
      {
        file: TABLE,
        find: '    if (!isLoss || !isHeld(entry) || entry.lockDelayMs === 0) return;',
        replace: '    if (!isLoss || !isHeld(entry) || entry.lockDelayMs >= 0) return;',
      },
    ],
  },
  {
    name: 'shared granted past a waiting writer',
    focus: NARROW.READERS_AND_WRITERS,
    hazard: 'A steady stream of readers starves the writer.',
    replacements: [
      {
        file: TABLE,
        find: '      const first = this.#queues.get(name)?.first;',
        replace:
          '      const queue = this.#queues.get(name);\n' +
          "      const first = queue?.waiting.find((one) => one.mode === 'shared' && this.#hasRoom(one)) ?? queue?.first;",
      },
      {
        file: QUEUE,
        find: '    return this.#indexOf(entry) === 0 && this.#fits(entry);',
        replace: "    return (entry.mode === 'shared' || this.#indexOf(entry) === 0) && this.#fits(entry);",
      },
    ],
  },
  {
    name: 'weights exceed the capacity',
    hazard: 'A semaphore grants more permits than it has.',
    replacements: [
      {
        file: QUEUE,
        find: '    return capacity === 0 || this.#taken + weight <= capacity;',
        replace: '    return capacity === 0 || (weight > 0 && this.#taken < capacity);',
      },
    ],
  },
  {
    name: 'several names granted when one is free',
    hazard: 'Two clients hold the same exclusive lock.',
    replacements: [
      {
        file: TABLE,
        find: '    return entry.names.every((name) => this.#queues.get(name)?.hasRoom(entry) ?? true);',
        replace: '    return entry.names.some((name) => this.#queues.get(name)?.hasRoom(entry) ?? true);',
      },
    ],
  },
  {
    name: 'abandoned attempt stays queued',
    hazard: 'The lock is granted to a client that has stopped waiting.',
    replacements: [
      {
        file: TABLE,
        find: "    this.#end(entry, 'released');",
        replace: "    if (entry.token > 0) this.#end(entry, 'released');",
      },
    ],
  },
  {
    name: 'waiter promoted only by the next request',
    hazard: 'A released lock stays free until another acquire request arrives.',
    replacements: [
      {
        file: TABLE,
        find: '    this.#promote(timeMs);',
        replace: '    if ([...this.#changed.values()].some((entry) => entry !== undefined)) this.#promote(timeMs);',
      },
    ],
  },
  {
    name: 'lost token valid during lock-delay',
    hazard: 'A holder that has lost its grant can still write with its token.',
    replacements: [
      {
        file: QUEUE,
        find: 'entry !== undefined && isHeld(entry) && hasToken',
        replace: 'entry !== undefined && hasToken',
      },
    ],
  },
  {
    name: 'fence accepts the previous token',
    focus: NARROW.CONSECUTIVE_TOKENS,
    hazard: 'A write of the previous holder is applied after writes of the current holder.',
    replacements: [
      {
        file: 'state/txn/fence.ts',
        find: '  return Number(mark) <= token ? undefined',
        replace: '  return Number(mark) <= token + 1 ? undefined',
      },
    ],
  },
  {
    name: 'observer notified twice of one state',
    hazard: 'An observer that treats every notification as a change acts twice.',
    replacements: [
      {
        file: MEMBER,
        find: 'isFresh(this.#node, change + 1) ?',
        replace: 'isFresh(this.#node, change) ?',
      },
    ],
  },
  {
    name: 'attempt looked up in a stale state',
    hazard: 'A lagging member reports to a client that its queue entry is gone.',
    replacements: [
      {
        file: MEMBER,
        find: '      if (!isFresh(this.#node, changeMin)) return undefined;',
        replace: '      if (!isFresh(this.#node, 0)) return undefined;',
      },
    ],
  },
  {
    name: 'proclaim accepts a stale token',
    hazard: 'Observers receive a value from a former leader of the election.',
    replacements: [
      {
        file: TABLE,
        find: '    if (entry === undefined || token === 0 || entry.token !== token) {',
        replace: '    if (entry === undefined || token === 0 || entry.token === 0) {',
      },
    ],
  },
  {
    name: 'force release by name only',
    hazard: 'An operator force-releases a different grant than the one that the token identifies.',
    replacements: [
      {
        file: QUEUE,
        find: 'isHeld(entry) && hasToken(entry, token) ? entry',
        replace: 'isHeld(entry) ? entry',
      },
      { file: QUEUE, find: '[this.#holderIndex(token)];', replace: '[this.#holderIndex(token)] ?? this.firstHolder;' },
      {
        file: TABLE,
        find: 'return this.#queues.get(name)?.held(token) !== undefined;',
        replace:
          'const entry = this.#queues.get(name)?.held(token);\n' +
          '    return entry !== undefined && token >= entry.token && token < entry.token + entry.tokens;',
      },
    ],
  },
  {
    name: 'lock-delay counted from stale cluster time',
    hazard: 'The delay is shortened by the time since the last cluster time update.',
    replacements: [
      {
        file: TABLE,
        find: '    this.#insert({ ...entry, barsUntilMs: DELAY_NOT_STARTED });',
        replace: '    this.#insert({ ...entry, barsUntilMs: Math.max(1, timeMs + entry.lockDelayMs) });',
      },
      {
        file: TABLE,
        find: '  #end(entry: GrantEntry, end: GrantEnd): void {',
        replace: '  #end(entry: GrantEntry, end: GrantEnd, timeMs = 0): void {',
      },
      { file: TABLE, find: "    this.#end(entry, 'released');", replace: "    this.#end(entry, 'released', timeMs);" },
      { file: TABLE, find: "    this.#end(entry, 'forced');", replace: "    this.#end(entry, 'forced', timeMs);" },
      { file: TABLE, find: '?? []) this.#end(entry, end);', replace: '?? []) this.#end(entry, end, timeMs);' },
      {
        file: TABLE,
        find: "this.#end(entry, 'lockDelayOver');",
        replace: "this.#end(entry, 'lockDelayOver', timeMs);",
      },
    ],
  },
  {
    name: 'lock-delay starts at the first time update',
    hazard: 'The first cluster time update after a loss may predate the loss by as long as the leader was partitioned.',
    replacements: [
      {
        file: TABLE,
        find: '    this.#insert({ ...entry, barsUntilMs: DELAY_NOT_STARTED });',
        replace: '    this.#insert({ ...entry, barsUntilMs: DELAY_STARTING });',
      },
    ],
  },
  {
    name: 'lock-delay triggers no time update',
    hazard: 'Cluster time advances only at its regular interval, so a short lock-delay lasts much longer.',
    replacements: [
      {
        file: 'node/propose/cluster-time.ts',
        find: 'sessions.hasOverdue || grants.needsClusterTime(sessions.timeMs + Math.floor(passed));',
        replace: 'sessions.hasOverdue;',
      },
    ],
  },
  {
    name: 'time update subject to backpressure',
    test: { file: 'test/server/raft/golden.test.ts', title: 'produces its recorded output' },
    hazard:
      "The leader's own entries are rejected like client writes, so dead holders keep their locks under overload.",
    replacements: [
      {
        file: 'raft/raft.ts',
        find: 'proposeOwn(data: Uint8Array): ProposeResult {',
        replace:
          'proposeOwn(data: Uint8Array): ProposeResult {\n    if (this.#core.uncommittedBytes > 0) return this.propose(data);',
      },
    ],
  },
  {
    name: 'failed try stays queued',
    hazard: 'A client that did not want to wait is queued anyway.',
    replacements: [
      {
        file: TABLE,
        find: 'if (!mayWait && !this.#hasRoom(entry)) return { entry: undefined, changes: NO_GRANT_CHANGES };',
        replace:
          'if (!mayWait && !this.#hasRoom(entry)) {\n' +
          '      this.#clock = { ...this.#clock, lastPlace: place };\n' +
          '      this.#insert(entry);\n' +
          '      return { entry: undefined, changes: this.#finish(timeMs) };\n' +
          '    }',
      },
    ],
  },
  {
    name: 'hand-over ignored',
    hazard: 'The designated successor does not move to the front of the queue.',
    replacements: [{ file: TABLE, find: '{ ...next, isFirst: true }', replace: '{ ...next, isFirst: false }' }],
  },
  {
    name: 'grant forgotten at a restart',
    hazard: 'The promotion of a waiter is not persisted.',
    replacements: [
      {
        file: TABLE,
        find: '    for (const [place, entry] of this.#changed) {',
        replace:
          '    for (const [place, entry] of this.#changed) {\n' +
          '      if (entry !== undefined && entry.token > 0 && entry.cameMs < entry.grantedMs) continue;',
      },
    ],
  },
  {
    name: 'fence does not raise its mark',
    hazard: 'The fence stores only the first token, so it never rejects a later stale token.',
    replacements: [
      {
        file: 'state/txn/fence.ts',
        find: 'writer.live(key)?.value !== value',
        replace: 'writer.live(key) === undefined',
      },
    ],
  },
  {
    name: 'lease expiry wakes no waiter',
    hazard: 'A waiter promoted by a lease expiry is not notified until the next change to the lock.',
    replacements: [
      {
        file: 'state/lease-commands.ts',
        find: 'return { result, events, writes, grantNames: grants.names,',
        replace: 'return { result, events, writes, grantNames: [],',
      },
    ],
  },
  {
    name: 'snapshot install wakes no waiter',
    focus: NARROW.OBSERVED_SNAPSHOTS,
    hazard: 'Waiters are not notified of changes that arrive in a snapshot.',
    replacements: [{ file: 'node/raft-node.ts', find: '          this.stateListeners.allChanged();\n', replace: '' }],
  },
  {
    name: 'holders listed in update order',
    focus: NARROW.READERS_AT_RESTART,
    hazard: 'The order of holders depends on which one proclaimed last, and changes after a restart.',
    replacements: [
      { file: QUEUE, find: '.splice(this.#holderIndex(entry.token) + 1, 0, entry);', replace: '.push(entry);' },
      {
        file: QUEUE,
        find: 'countLeading(this.#granted.length, (at) => (this.#granted[at] as GrantEntry).token <= token) - 1;',
        replace: 'this.#granted.findIndex((holder) => hasToken(holder, token));',
      },
    ],
  },
  {
    name: 'queue entry reported as a grant',
    focus: SDK_GRANTS,
    hazard: 'The service responds to a waiter as soon as it is queued, with token 0.',
    replacements: [
      {
        file: 'rpc/coordination/coordination-service.ts',
        find: '    if (result.place === 0 || result.token > 0) return acquireToWire(result);',
        replace: '    if (result.place >= 0) return acquireToWire(result);',
      },
    ],
  },
];
