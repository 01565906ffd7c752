/** Mutants of lease timing and of the keys attached to leases. */
import type { Mutant, Replacement } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

const KEEPER = 'node/lease/lease-keeper.ts';
const COMMANDS = 'state/lease-commands.ts';
const WRITER = 'state/mvcc/revision-writer.ts';
const TABLE = 'state/lease/lease-table.ts';

/** Removes the lease table's assertions about attached keys, so that a simulator check must catch the bug. */
const WITHOUT_TABLE_ASSERTIONS: readonly Replacement[] = [
  {
    file: TABLE,
    find: "    assert(!this.#attached.has(id), 'removed lease still has keys', { id });",
    replace: '    this.#attached.delete(id);',
  },
  {
    file: TABLE,
    find: "    assert(wasThere, 'detached key was not attached to this lease', { id });",
    replace: '    if (attached === undefined || !wasThere) return;',
  },
  {
    file: TABLE,
    find: "    for (const id of this.#attached.keys()) assert(this.#leases.has(id), 'key is attached to an unknown lease', { id });",
    replace: '',
  },
];

/** Makes a deposed leader keep timing leases and forward its lease commands to the new leader. */
const DEPOSED_LEADER_CONTINUES: readonly Replacement[] = [
  {
    file: 'node/lease/leases.ts',
    find: 'if (this.#keeper !== undefined && !this.#isKeeperCurrent()) {',
    replace: "if (this.#keeper !== undefined && raft.role === 'leader' && !this.#isKeeperCurrent()) {",
  },
  {
    file: 'node/lease/leases.ts',
    find: "const propose: KeeperDeps['propose'] = (command) => raft.proposeOwn(encode(command));",
    replace:
      'const sent = new Set<string>();\n' +
      "    const propose: KeeperDeps['propose'] = (command) => {\n" +
      '      const placed = raft.proposeOwn(encode(command));\n' +
      "      if (placed.ok || !('leases' in command)) return placed;\n" +
      '      const key = `${command.kind} ${command.leases.map(({ id }) => id).join()}`;\n' +
      '      if (!sent.has(key)) this.#deps.forward(command);\n' +
      '      sent.add(key);\n' +
      '      return placed;\n' +
      '    };',
  },
  {
    file: 'node/lease/leases.ts',
    find: "  readonly read: KeeperDeps['read'];",
    replace: "  readonly forward: (command: Command) => void;\n  readonly read: KeeperDeps['read'];",
  },
  {
    file: 'node/raft-node.ts',
    find: 'state, encode, read });',
    replace:
      '      forward: (command) => {\n' +
      '        this.propose(command, Infinity, { applied: () => undefined, failed: () => undefined });\n' +
      '      },\n' +
      '      state, encode, read });',
  },
];

export const LEASE_MUTANTS: readonly Mutant[] = [
  {
    name: 'lease expired by an old leader',
    hazard:
      'A deposed leader keeps expiring leases and forwards the commands to its successor. ' +
      'Apply does not check their term.',
    replacements: [
      {
        file: COMMANDS,
        find: 'command.term === entryTerm ? leasesEndedBy(store, command) : [];',
        replace: 'leasesEndedBy(store, command);',
      },
      ...DEPOSED_LEADER_CONTINUES,
    ],
  },
  {
    name: 'checkpoint of an old leader applied',
    hazard:
      'A deposed leader keeps checkpointing leases and forwards the commands to its successor. ' +
      'Apply does not check their term.',
    replacements: [
      {
        file: COMMANDS,
        find: 'const named of term === entryTerm ? leases : []) {\n    const { remainingMs } = named;',
        replace: 'const named of leases) {\n    const { remainingMs } = named;',
      },
      ...DEPOSED_LEADER_CONTINUES,
    ],
  },
  {
    name: 'new leader shortens leases',
    hazard: 'A new leader gives existing leases only half of their remaining TTL.',
    replacements: [
      {
        file: KEEPER,
        find: 'this.#since + (lease.remainingMs || lease.ttlMs)',
        replace: 'this.#since + (lease.remainingMs || lease.ttlMs) / 2',
      },
    ],
  },
  {
    name: 'renewal answered by a deposed leader',
    focus: NARROW.RENEWALS_AT_OLD_LEADER,
    hazard: 'A leader renews a lease without confirming its leadership with a quorum.',
    replacements: [{ file: KEEPER, find: 'this.#arrived.push(request);', replace: 'this.#serve(request);' }],
  },
  {
    name: 'renewal answered by a follower',
    hazard: 'A follower acknowledges a keepalive without contacting the leader.',
    replacements: [
      {
        file: 'node/lease/leases.ts',
        find: '    this.#requests.add(request, deadline, waiter);',
        replace:
          '    const known = this.#deps.state().machine.leases.get(request.id);\n' +
          '    if (!request.renew || known === undefined) this.#requests.add(request, deadline, waiter);\n' +
          '    else waiter.answered({ ttlMs: known.ttlMs, leftMs: known.ttlMs });',
      },
    ],
  },
  {
    name: 'renewal answered during expiry',
    focus: NARROW.RENEWALS_DURING_EXPIRY,
    hazard: 'A lease whose expiry is already in the log is renewed, and then expires anyway.',
    replacements: [
      {
        file: KEEPER,
        find: 'else if (ending !== undefined) ending.push(request);',
        replace: 'else if (ending !== undefined) this.#renew(lease, request);',
      },
    ],
  },
  {
    name: 'leases served before the log is applied',
    hazard: 'A new leader times leases and answers keepalives from a stale state.',
    replacements: [
      {
        file: 'node/lease/leases.ts',
        find: "|| raft.role !== 'leader' || applied.term !== raft.term) return;",
        replace: "|| raft.role !== 'leader' || applied.term < 0) return;",
      },
      {
        file: 'node/lease/leases.ts',
        find: "raft.role === 'leader' && state().applied.term === raft.term;",
        replace: "raft.role === 'leader' && state().applied.term >= 0;",
      },
    ],
  },
  {
    name: 'lease checkpoint ignored',
    hazard: 'Each new leader restores the full TTL despite a checkpoint, so the lease may never expire.',
    replacements: [
      {
        file: KEEPER,
        find: 'this.#since + (lease.remainingMs || lease.ttlMs)',
        replace: 'this.#since + lease.ttlMs',
      },
    ],
  },
  {
    name: 'leases never checkpointed',
    hazard: 'The remaining TTL of a long lease is not recorded, so every new leader restores the full TTL.',
    replacements: [
      {
        file: KEEPER,
        find: '    if (checkpoints.length === 0) return;',
        replace: '    if (checkpoints.length >= 0) return;',
      },
    ],
  },
  {
    name: 'renewal does not clear the checkpoint',
    hazard: 'After a renewal, the next leader uses the remaining TTL from before the renewal.',
    replacements: [
      { file: KEEPER, find: 'lease.remainingMs > 0 || this.#checkpoint?.ids.has(id) === true || ', replace: '' },
    ],
  },
  {
    name: 'renewal ignores an in-flight checkpoint',
    focus: NARROW.RENEWALS_DURING_CHECKPOINT,
    hazard: 'A lease is renewed while its checkpoint is uncommitted, and the next leader uses that checkpoint.',
    replacements: [{ file: KEEPER, find: 'this.#checkpoint?.ids.has(id) === true || ', replace: '' }],
  },
  {
    name: 'expiry overtakes a renewal',
    hazard: 'A lease expires at its original deadline, regardless of later renewals.',
    replacements: [
      {
        file: 'node/lease/lease-deadlines.ts',
        find: '      if (timed.deadline <= now) due.push(timed);\n      else this.requeue(timed);',
        replace: '      due.push(timed);',
      },
    ],
  },
  {
    name: 'expiry a tick early',
    hazard: 'A lease expires early if its deadline falls before the next tick.',
    replacements: [
      { file: 'node/lease/lease-deadlines.ts', find: 'first.heapAt <= now;', replace: 'first.heapAt <= now + 20;' },
      { file: 'node/lease/lease-deadlines.ts', find: 'timed.deadline <= now)', replace: 'timed.deadline <= now + 20)' },
    ],
  },
  {
    name: 'inherited leases never expire',
    hazard: 'A new leader times only the leases that were granted or queried during its term.',
    replacements: [
      { file: KEEPER, find: '    this.#untimed = deps.leases.all();', replace: '    this.#untimed = undefined;' },
    ],
  },
  {
    name: 'rejected expiry not retried',
    focus: NARROW.FAILED_TRANSFERS,
    hazard: 'If the expiry proposal is rejected once, the lease lives until the leader changes.',
    replacements: [
      {
        file: KEEPER,
        find: '      for (const timed of expired) this.#deadlines.requeue(timed);\n      return;',
        replace: '      return;',
      },
    ],
  },
  {
    name: 'stale TTL response accepted',
    focus: NARROW.PAUSED_RENEWALS,
    hazard: 'A member reports a renewed or remaining TTL that the leader sent before a process pause.',
    replacements: [
      {
        file: 'node/lease/lease-requests.ts',
        find: 'if (now - pending.sentAt > this.#staleMs) {',
        replace: 'if (this.#staleMs < 0) {',
      },
    ],
  },
  {
    name: 'expiry hits a new lease with the same ID',
    focus: NARROW.REUSED_LEASE_IDS,
    hazard:
      'A lease is revoked and granted again under the same ID while its expiry is in flight, so the new lease ' +
      'expires at once.',
    replacements: [
      {
        file: COMMANDS,
        find: 'return known?.grantedIndex === grantedIndex ? known : undefined;',
        replace: 'return known === undefined || grantedIndex < 0 ? undefined : known;',
      },
    ],
  },
  {
    name: 'expiry leaves a key',
    hazard: "One key survives the end of its lease. The lease table's assertions are removed.",
    replacements: [
      {
        file: WRITER,
        find: 'store.leases.keysOf(id)',
        replace: 'store.leases.keysOf(id).slice(1)',
      },
      ...WITHOUT_TABLE_ASSERTIONS,
    ],
  },
  {
    name: 'revoke leaves keys',
    hazard: "The keys of a revoked lease are not deleted. The lease table's assertions are removed.",
    replacements: [
      {
        file: COMMANDS,
        find: "const { events, writes } = endKeys(store, id, 'leaseRevoked', prepared);",
        replace: 'store.leases.remove(id);\n  const [events, writes]: [Event[], StateWrite[]] = [[], []];',
      },
      ...WITHOUT_TABLE_ASSERTIONS,
    ],
  },
  {
    name: 'moved key stays on its old lease',
    hazard:
      'A key that is put with another lease also stays attached to the old lease. ' +
      "The lease table's assertions are removed.",
    replacements: [
      {
        file: TABLE,
        find: '    if (from !== 0n) this.#detach(key, from);',
        replace: '    if (from !== 0n && to === 0n) this.#detach(key, from);',
      },
      {
        file: WRITER,
        find: 'store.leases.keysOf(id)',
        replace: 'store.leases.keysOf(id).filter((key) => store.live(key) !== undefined)',
      },
      ...WITHOUT_TABLE_ASSERTIONS,
    ],
  },
  {
    name: 'key put with an ended lease',
    hazard: "A put does not check that its lease exists. The lease table's assertions are removed.",
    replacements: [
      {
        file: 'state/txn/op-kind.ts',
        find: 'const exists = lease === 0n || store.leases.get(lease) !== undefined;',
        replace: 'const exists = lease === 0n || store.leases.size >= 0;',
      },
      ...WITHOUT_TABLE_ASSERTIONS,
    ],
  },
  {
    name: 'lease keys deleted in several revisions',
    hazard: "A read between those revisions sees only some of the lease's keys.",
    replacements: [
      {
        file: COMMANDS,
        find: '  const writer = new RevisionWriter(store, cause, prepared);\n  writer.deleteLeaseKeys(id);',
        replace:
          '  const writers = store.leases.keysOf(id).map((key) => {\n' +
          '    const one = new RevisionWriter(store, cause);\n' +
          "    one.deleteRange({ kind: 'deleteRange', key, rangeEnd: '', prevKv: false });\n" +
          '    return one;\n' +
          '  });\n' +
          '  const events = writers.flatMap((one) => one.events);\n' +
          '  const writer = { events, writes: writers.flatMap((one) => one.writes) };',
      },
    ],
  },
  {
    name: 'lease keys deleted in attachment order',
    hazard: 'Members emit events in different orders, because a restart changes the attachment order.',
    replacements: [{ file: TABLE, find: '.sort(compareByteStrings);', replace: ';' }],
  },
  {
    name: 'lease forgotten at a restart',
    hazard: 'A granted lease is not persisted.',
    replacements: [{ file: COMMANDS, find: "writes: [{ kind: 'putLease', lease }]", replace: 'writes: []' }],
  },
];
