/** Mutants of the Raft core. */
import type { Mutant } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

const electionMutants: readonly Mutant[] = [
  {
    name: 'vote answered before it is durable',
    hazard: 'A voter forgets its vote in a power loss and votes for another candidate in the same term.',
    replacements: [
      {
        file: 'raft/follower.ts',
        find: 'core.sendAfterSave(response);',
        replace: 'core.send(response);',
      },
    ],
  },
  {
    name: 'vote in a known term is not synced',
    hazard: 'The hard state is not synced when only the vote changes.',
    replacements: [
      {
        file: 'raft/raft.ts',
        find: 'hardState !== undefined && (hardState.term !== last.term || hardState.vote !== last.vote)',
        replace: 'hardState !== undefined && hardState.term !== last.term',
      },
    ],
  },
  {
    name: 'votes counted per message',
    focus: NARROW.DUPLICATE_VOTES,
    hazard: 'A duplicated response counts for a voter that has not responded.',
    replacements: [
      {
        file: 'raft/candidate.ts',
        find: 'if (!core.votes.has(from)) core.votes.set(from, granted);',
        replace:
          'const silent = core.conf.voters.find((id) => !core.votes.has(id));\n' +
          '  core.votes.set(core.votes.has(from) && silent !== undefined ? silent : from, granted);',
      },
    ],
  },
  {
    name: 'votes requested before the term is durable',
    hazard:
      'After a power loss, the candidate campaigns in the same term with a shorter log and wins with votes ' +
      'granted to the longer log.',
    replacements: [
      {
        file: 'raft/candidate.ts',
        find: 'core.sendAfterSave(request);',
        replace: 'core.send(request);',
      },
    ],
  },
  {
    name: 'vote granted to a log that lacks entries',
    hazard: 'Voters skip the up-to-date check, so a leader may lack committed entries.',
    replacements: [
      {
        file: 'raft/follower.ts',
        find: 'const granted = isFree && !isProtected && isUpToDate;',
        replace: 'const granted = isFree && !isProtected;',
      },
    ],
  },
  {
    name: 'logs compared by their last term alone',
    hazard: 'A shorter log with the same last term can win an election, which loses committed entries.',
    replacements: [
      {
        file: 'raft/log.ts',
        find: '(last.term === this.lastTerm && last.index >= this.lastIndex);',
        replace: 'last.term === this.lastTerm;',
      },
    ],
  },
  {
    name: 'quorum off by one at even size',
    hazard: 'Half of the voters count as a majority, so two halves can each elect a leader and commit.',
    replacements: [
      {
        file: 'raft/quorum.ts',
        find: 'return Math.floor(voters / 2) + 1;',
        replace: 'return Math.ceil(voters / 2);',
      },
    ],
  },
];

const commitMutants: readonly Mutant[] = [
  {
    name: 'older-term entry committed by counting',
    hazard:
      'A leader commits an entry of an earlier term by counting replicas, and a later leader overwrites it ' +
      '(Raft §5.4.2).',
    replacements: [
      {
        file: 'raft/leader.ts',
        find: 'if (index <= core.log.commitIndex || core.log.termAt(index) !== core.term) return;',
        replace: 'if (index <= core.log.commitIndex) return;',
      },
    ],
  },
  {
    name: 'leader does not wait for its own sync',
    hazard: 'The leader counts its own unsynced entries toward the quorum, and followers apply and acknowledge them.',
    replacements: [
      {
        file: 'raft/leader.ts',
        find: 'const index = quorumIndex(core.conf.voters, (id) => core.progress.get(id)?.match ?? 0);',
        replace:
          'const matchOf = (id: NodeId): number => core.progress.get(id)?.match ?? 0;\n' +
          '  const index = quorumIndex(core.conf.voters, (id) => (id === core.id ? core.log.lastIndex : matchOf(id)));',
      },
    ],
  },
  {
    name: 'append accepted before it is durable',
    hazard: 'A follower acknowledges entries that a power loss can still erase.',
    replacements: [
      {
        file: 'raft/follower.ts',
        find: 'core.sendAfterSave({',
        replace: 'core.send({',
      },
    ],
  },
  {
    name: 'truncation on a stale append',
    hazard: 'A short, delayed append truncates the entries after it although none of them conflicts.',
    replacements: [
      {
        file: 'raft/follower.ts',
        find: 'const fresh = log.findNew(entries);',
        replace:
          'const fresh = log.findNew(entries);\n' +
          '  const end = message.prevIndex + message.entries.length;\n' +
          '  if (fresh === undefined && end >= commitIndex && end < log.lastIndex) core.truncateAfter(end);',
      },
    ],
  },
  {
    name: 'follower commits beyond the append',
    hazard: "A follower commits the tail of its own log, which may conflict with the leader's log.",
    replacements: [
      {
        file: 'raft/follower.ts',
        find: 'log.commitTo(Math.min(message.commit, lastNew));',
        replace: 'log.commitTo(Math.min(message.commit, log.lastIndex));',
      },
    ],
  },
  {
    name: 'heartbeat commits beyond the match index',
    hazard:
      "A follower commits entries that may conflict with the leader's log. " +
      'It clamps the index to its last entry instead of asserting.',
    replacements: [
      {
        file: 'raft/leader.ts',
        find: 'commit: Math.min(progress.match, core.log.commitIndex),',
        replace: 'commit: core.log.commitIndex,',
      },
      {
        file: 'raft/follower.ts',
        find: 'core.log.commitTo(message.commit);',
        replace: 'core.log.commitTo(Math.min(message.commit, core.log.lastIndex));',
      },
    ],
  },
  {
    name: "match raised by an old term's ack",
    hazard: 'An acknowledgement from an earlier term refers to entries that have since been overwritten.',
    replacements: [
      {
        file: 'raft/raft.ts',
        find: '} else if (message.term < core.term) {',
        replace: "} else if (message.term < core.term && message.type !== 'appendResponse') {",
      },
    ],
  },
  {
    name: 'learner counted',
    hazard: "A learner's acknowledgement counts toward the commit quorum.",
    replacements: [
      {
        file: 'raft/leader.ts',
        find: 'const index = quorumIndex(core.conf.voters, (id) => core.progress.get(id)?.match ?? 0);',
        replace:
          'const reached = membersOf(core.conf).map((id) => core.progress.get(id)?.match ?? 0);\n' +
          '  const index = reached.sort((a, b) => b - a)[Math.floor(core.conf.voters.length / 2)] ?? 0;',
      },
    ],
  },
];

const membershipMutants: readonly Mutant[] = [
  {
    name: 'configuration change before own-term commit',
    hazard: 'Two successive leaders change the membership and end up with disjoint majorities (Ongaro, raft-dev 2015).',
    replacements: [
      {
        file: 'raft/raft.ts',
        find: 'if (membership.currentIndex > log.appliedIndex || log.termAt(log.commitIndex) !== term) {',
        replace: 'if (membership.currentIndex > log.appliedIndex) {',
      },
    ],
  },
  {
    name: 'two pending configuration changes',
    hazard: 'A change starts before the previous one is committed, so the old and the new majority need not overlap.',
    replacements: [
      {
        file: 'raft/raft.ts',
        find: 'if (membership.currentIndex > log.appliedIndex || log.termAt(log.commitIndex) !== term) {',
        replace: 'if (log.termAt(log.commitIndex) !== term) {',
      },
    ],
  },
  {
    name: "removed member's acks counted",
    hazard: 'The leader keeps replicating to a removed member and counts its acknowledgements toward the quorum.',
    replacements: [
      {
        file: 'raft/leader.ts',
        find: 'for (const id of core.progress.keys()) if (!members.includes(id)) core.progress.delete(id);\n',
        replace: '',
      },
      {
        file: 'raft/leader.ts',
        find: '  for (const id of membersOf(core.conf)) {\n    const progress = core.progress.get(id);',
        replace: '  for (const id of core.progress.keys()) {\n    const progress = core.progress.get(id);',
      },
      {
        file: 'raft/leader.ts',
        find: 'const index = quorumIndex(core.conf.voters, (id) => core.progress.get(id)?.match ?? 0);',
        replace:
          'const counted = [...core.progress].filter(([id]) => !core.conf.learners.includes(id));\n' +
          '  const reached = counted.map(([, { match }]) => match).sort((a, b) => b - a);\n' +
          '  const index = reached[Math.floor(core.conf.voters.length / 2)] ?? 0;',
      },
    ],
  },
  {
    name: 'first entry omits the initial members',
    focus: NARROW.JOIN_THROUGH_LOG,
    hazard:
      'A member that joins through the log has no configuration before its own entry, and sends snapshots with ' +
      'an empty one.',
    replacements: [
      {
        file: 'raft/leader.ts',
        find: 'const isFirst = core.log.lastIndex === 0;',
        replace: 'const isFirst = core.log.lastIndex < 0;',
      },
      {
        // This invariant would detect such a member immediately.
        file: 'raft/invariants.ts',
        find: ' && now.lastIndex === 0;',
        replace: ';',
      },
      {
        file: 'raft/follower.ts',
        find: "  assert(meta.conf.voters.length > 0, 'a snapshot lists the voters', { from: message.from, index: meta.index });\n",
        replace: '',
      },
    ],
  },
  {
    name: 'truncation keeps the configuration',
    hazard: 'The configuration of a truncated entry stays in effect.',
    replacements: [
      {
        file: 'raft/core.ts',
        find: '    this.membership.truncateAfter(index);\n',
        replace: '',
      },
      {
        // This assertion would fail at the next configuration entry.
        file: 'raft/membership.ts',
        find: "    assert(entry.index > this.currentIndex, 'configuration entries out of order', { index: entry.index });\n",
        replace: '',
      },
    ],
  },
];

const readMutants: readonly Mutant[] = [
  {
    name: 'no own-term commit before ReadIndex',
    hazard: 'A new leader confirms reads before it knows the commit index (Thesis §6.4).',
    replacements: [
      {
        file: 'raft/leader.ts',
        find: 'if (core.log.termAt(core.log.commitIndex) !== core.term) {\n    core.rounds.hold',
        replace: 'if (core.log.commitIndex < core.log.startIndex) {\n    core.rounds.hold',
      },
    ],
  },
  {
    name: 'ReadIndex token reused on retry',
    focus: NARROW.LATE_READ_RESPONSES,
    hazard:
      'A retried round keeps its token, so a late response to the first request confirms reads that arrived later.',
    replacements: [
      {
        file: 'raft/raft.ts',
        find: '  #readCounter = 0;\n',
        replace: '  #readCounter = 0;\n  #forgotten: number | undefined;\n',
      },
      {
        file: 'raft/raft.ts',
        find: 'const token = readToken(core.config.boot, this.#readCounter);',
        replace:
          'const token = this.#forgotten ?? readToken(core.config.boot, this.#readCounter);\n' +
          '    this.#forgotten = undefined;',
      },
      {
        file: 'raft/raft.ts',
        find: '    this.#core.forwardedReads.delete(token);',
        replace: '    this.#core.forwardedReads.delete(token);\n    this.#forgotten = token;',
      },
    ],
  },
  {
    name: 'leader reads without a quorum',
    focus: NARROW.ISOLATED_LEADER,
    hazard: 'A partitioned leader serves stale reads.',
    replacements: [
      {
        file: 'raft/read-index.ts',
        find: 'if (!isQuorum(voters, (id) => id === self || (this.#answered.get(id) ?? 0) >= number)) break;',
        replace: 'if (voters.length === 0) break;',
      },
    ],
  },
];

const snapshotMutants: readonly Mutant[] = [
  {
    name: 'outdated snapshot accepted',
    focus: NARROW.REPLAYED_SNAPSHOTS,
    hazard:
      'A snapshot replaces the log even if later entries are committed. ' +
      'The assertions in the log and the store are removed.',
    replacements: [
      {
        file: 'raft/follower.ts',
        find: 'if (meta.index > log.commitIndex && !log.matches(meta)) {',
        replace: 'if (meta.index > 0) {',
      },
      {
        file: 'raft/log.ts',
        find: "    assert(meta.index > this.#commitIndex, 'snapshot goes back', { index: meta.index, commit: this.#commitIndex });\n",
        replace: '',
      },
      {
        file: 'storage/engine-member-store.ts',
        find: 'assert(meta.index > this.#writer.applied.index,',
        replace: 'assert(meta.index > 0,',
      },
    ],
  },
];

const progressMutants: readonly Mutant[] = [
  {
    name: 'lost append not retransmitted',
    hazard: 'A follower that missed the last append or a probe never catches up.',
    replacements: [
      {
        file: 'raft/leader.ts',
        find: "if (progress.match < core.log.lastIndex && progress.mode !== 'snapshot')",
        replace: 'if (progress.match > core.log.lastIndex)',
      },
    ],
  },
  {
    name: 'probe rejection ignored',
    hazard: 'The leader never finds the index at which the logs match.',
    replacements: [
      {
        file: 'raft/progress.ts',
        find: "if (this.#mode !== 'probe' || this.#next - 1 !== rejected) return false;",
        replace: "if (this.#mode === 'probe' || this.#next - 1 !== rejected) return false;",
      },
    ],
  },
  {
    name: 'failed snapshot not retried',
    focus: NARROW.FAILED_SNAPSHOTS,
    hazard: 'A follower whose snapshot transfer was interrupted never catches up.',
    replacements: [
      {
        file: 'raft/progress.ts',
        find: "if (this.#mode !== 'snapshot') return;",
        replace: "if (this.#mode !== 'snapshot' || index === undefined) return;",
      },
    ],
  },
];

export const RAFT_MUTANTS: readonly Mutant[] = [
  ...electionMutants,
  ...commitMutants,
  ...membershipMutants,
  ...readMutants,
  ...snapshotMutants,
  ...progressMutants,
];
