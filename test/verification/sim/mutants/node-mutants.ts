/** Mutants of the node (the Raft driver): the order of sync, send, apply and respond. */
import type { Mutant } from './mutant.ts';
import * as NARROW from './narrow-focus.ts';

export const NODE_MUTANTS: readonly Mutant[] = [
  {
    name: 'read answered before apply',
    hazard: 'A linearizable read does not wait until the member has applied up to the read index.',
    replacements: [
      {
        file: 'node/read/reads.ts',
        find: 'this.#confirmed.push({ index: state.index, waiters, requestedAt });',
        replace: 'this.#confirmed.push({ index: Math.min(state.index, 0), waiters, requestedAt });',
      },
    ],
  },
  {
    name: 'reads served from the old state during a snapshot load',
    hazard: 'The log has advanced to the snapshot, but reads still see the old in-memory state.',
    replacements: [
      {
        file: 'node/raft-node.ts',
        find: 'if (!this.#isReloading) this.#reads.release(this.#raft.appliedIndex, this.machine.revision);',
        replace: 'this.#reads.release(this.#raft.appliedIndex, this.machine.revision);',
      },
    ],
  },
  {
    name: 'applied index skipped on a refused command',
    hazard: 'The persisted applied index does not advance when a command is refused.',
    replacements: [
      {
        file: 'node/apply/applier.ts',
        find:
          'if (commands.length > 0) for (const logged of commands) this.#applyCommand(entry, logged);\n' +
          '      else this',
        replace:
          'if (entry.data.length > 0) {\n        let isDone = true;\n' +
          '        for (const logged of commands) isDone = this.#applyCommand(entry, logged);\n' +
          '        if (!isDone) continue;\n      } else this',
      },
      {
        file: 'node/apply/applier.ts',
        find: 'this.#deps.proposals.entryApplied(entry.term, this.#ownSeq(id), applied);',
        replace:
          'this.#deps.proposals.entryApplied(entry.term, this.#ownSeq(id), applied);\n    return applied.outcome.ok;',
      },
      {
        file: 'node/apply/applier.ts',
        find: '}: LoggedCommand): void {',
        replace: '}: LoggedCommand): boolean {',
      },
      {
        file: 'node/apply/applier.ts',
        find: 'raft.applied(this.#point.index);',
        replace: 'raft.applied(entries.at(-1)?.index ?? this.#point.index);',
      },
    ],
  },
  {
    name: 'proposal matched by index alone',
    hazard:
      "A proposal gets the result of another leader's entry at the same index. " +
      'The checks of its term are removed.',
    replacements: [
      {
        file: 'node/apply/applier.ts',
        find: 'this.#deps.proposals.entryApplied(entry.term, this.#ownSeq(id), applied);',
        replace:
          'const { proposals } = this.#deps;\n' +
          '    proposals.entryApplied(entry.term, proposals.placedAt(entry.index) ?? this.#ownSeq(id), applied);',
      },
      {
        file: 'node/propose/proposals.ts',
        find: '  expire(now: number): void {',
        replace:
          '  placedAt(index: LogIndex): number | undefined {\n' +
          "    const isThere = ({ place }: Proposal): boolean => place.kind === 'placed' && place.index === index;\n" +
          '    return [...this.#bySeq.values()].find(isThere)?.seq;\n' +
          '  }\n\n' +
          '  expire(now: number): void {',
      },
      {
        file: 'node/propose/proposals.ts',
        find: "this.fail(proposal, new QuorateError('PROPOSAL_DROPPED', 'a new leader overwrote the log entry'));",
        replace: 'continue;',
      },
      {
        file: 'node/propose/proposals.ts',
        find: "if (proposal.place.kind === 'waiting' || proposal.place.term !== term) return;",
        replace: '',
      },
    ],
  },
  {
    name: 'forwarded proposal appended twice',
    hazard: 'The leader appends a duplicated or retransmitted forward again.',
    replacements: [
      {
        file: 'node/propose/forwards.ts',
        find: 'if (sender === undefined || this.#isSeen(sender, key.attempt)) return false;',
        replace: 'if (sender === undefined) return false;',
      },
    ],
  },
  {
    name: 'forward retransmitted under a new number',
    hazard: 'The leader cannot recognize the retransmission and appends the proposal twice.',
    replacements: [
      {
        file: 'node/propose/proposals.ts',
        find: 'this.#sent(proposal, term, attempt, now);\n      silent.push({ attempt, data, level });',
        replace: 'silent.push({ attempt: this.forwarded(proposal, term, now), data, level });',
      },
    ],
  },
  {
    name: 'appended forward reported as rejected',
    focus: NARROW.RESENT_FORWARDS,
    hazard: 'A deposed leader rejects a forward that it has appended, so the sender proposes it again.',
    replacements: [
      {
        file: 'node/propose/forwards.ts',
        find: 'if (key.term <= this.#startupTerm || key.term < this.#term) return false;',
        replace: 'if (key.term <= this.#startupTerm || key.term <= this.#term) return true;',
      },
    ],
  },
  {
    name: 'timeout reported as a definite failure',
    hazard: 'A write that times out while in the log is reported as not applied, and is applied later.',
    replacements: [
      {
        file: 'node/propose/proposals.ts',
        find: "return proposal.place.kind === 'waiting'\n    ? new QuorateError('DEADLINE_EXCEEDED'",
        replace: "return proposal.place.kind !== 'forwarded'\n    ? new QuorateError('DEADLINE_EXCEEDED'",
      },
    ],
  },
  {
    name: 'proposal covered by a snapshot reported as dropped',
    focus: NARROW.SLOW_SNAPSHOTS,
    hazard: 'The write is reported as not applied, although the snapshot that replaced the log may contain it.',
    replacements: [
      {
        file: 'node/propose/proposals.ts',
        find: "new QuorateError('OUTCOME_UNKNOWN', 'a snapshot replaced the log before the result was known')",
        replace: "new QuorateError('PROPOSAL_DROPPED', 'a snapshot replaced the log before the result was known')",
      },
    ],
  },
  {
    name: 'applied point keeps its first configuration',
    hazard: 'Snapshots and restarts restore removed members and lose added ones.',
    replacements: [
      {
        file: 'node/apply/applier.ts',
        find: "const conf = entry.kind === 'conf' ? entry.conf : before.conf;",
        replace: 'const { conf } = before;',
      },
    ],
  },
  {
    name: 'disk write error ignored',
    hazard: 'The member keeps running and acknowledges data that its disk did not store.',
    replacements: [
      {
        file: 'node/persist/save-queue.ts',
        find: 'this.#hasFailed = true;\n        this.#inFlight = undefined;\n        this.#events.failed(error);',
        replace: 'void error;\n        this.#finished(pending);',
      },
    ],
  },
  {
    name: 'snapshot of a deposed leader accepted',
    focus: NARROW.REPLAYED_SNAPSHOTS,
    hazard: 'The term in which a snapshot was sent is not checked.',
    replacements: [
      {
        file: 'node/raft-node.ts',
        find: 'const { from, term } = incoming;',
        replace: 'const { from } = incoming;\n    const { term } = this.#raft;',
      },
    ],
  },
  {
    name: 'acknowledgement overtakes a running sync',
    hazard: 'A response that needs no sync of its own is sent before the earlier sync that it depends on completes.',
    replacements: [
      {
        file: 'node/raft-node.ts',
        find: 'const mustWait = ready.mustSync || this.#saveQueue.isSyncing;',
        replace: 'const mustWait = ready.mustSync;',
      },
    ],
  },
];
