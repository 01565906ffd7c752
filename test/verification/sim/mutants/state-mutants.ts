/** Mutants of the state machine: members that apply the same log diverge, or return wrong history. */
import { SLICES, SLICES_WITH_LEASES } from './focus.ts';
import type { Mutant } from './mutant.ts';

export const STATE_MUTANTS: readonly Mutant[] = [
  {
    name: 'compaction drops the newest version',
    hazard: 'The version of a key that is current at the compacted revision is deleted from disk.',
    replacements: [
      {
        file: 'state/mvcc/key-history.ts',
        find: 'return isTombstone ? before : newest;',
        replace: 'return isTombstone || newest >= 0 ? before : newest;',
      },
    ],
  },
  {
    name: 'history chunk loses its last version',
    hazard: 'A key with more than one chunk of old versions returns the wrong version for a past revision.',
    replacements: [
      {
        file: 'state/mvcc/chunked-numbers.ts',
        find: 'this.#chunks.push(chunk.slice());',
        replace: 'this.#chunks.push(chunk.slice(0, -4));',
      },
    ],
  },
  {
    name: 'delete order depends on local reads',
    hazard: 'A delete orders its keys by when this member last read their history, which is not replicated.',
    replacements: [
      {
        file: 'state/mvcc/key-history.ts',
        find: 'export class KeyHistory {\n',
        replace: 'let known = 0;\n\nexport class KeyHistory {\n  place = (known += 1);\n',
      },
      {
        file: 'state/mvcc/key-history.ts',
        find: '  at(at: Revision): SelectedVersion | undefined {\n',
        replace: '  at(at: Revision): SelectedVersion | undefined {\n    this.place = known += 1;\n',
      },
      {
        file: 'state/mvcc/revision-writer.ts',
        find: '    return deletions;',
        replace: '    return deletions.sort((a, b) => a.history.place - b.history.place);',
      },
    ],
  },
  {
    name: 'clock read in apply',
    hazard: 'Whether a put is refused depends on the wall time at which each member applies it.',
    replacements: [
      {
        file: 'node/apply/applier.ts',
        find: '  readonly knownLevel: number;',
        replace: '  readonly wallTime: () => number;\n  readonly knownLevel: number;',
      },
      {
        file: 'node/apply/applier.ts',
        find: 'const applied = this.#machine.apply(command, entry.term, entry.index, stamp, caller);',
        replace:
          "const isLate = command.kind === 'put' && this.#deps.wallTime() % 1000 < 20;\n" +
          "    const applied = this.#machine.apply(isLate ? ({ kind: 'void' } as never) : command, entry.term, entry.index, stamp, caller);",
      },
      {
        file: 'node/raft-node.ts',
        find: '      knownLevel: this.#features.known,\n      publish: (events) =>',
        replace:
          '      knownLevel: this.#features.known,\n      wallTime: () => deps.clock.wallTime(),\n      publish: (events) =>',
      },
    ],
  },
  {
    name: 'compacted revision forgotten at a restart',
    hazard: 'A restarted member serves history that the other members reject as compacted.',
    replacements: [
      {
        file: 'state/state-machine.ts',
        find: "{ kind: 'compacted', revision: command.revision },",
        replace: '',
      },
    ],
  },
  {
    name: 'deletion applied while partly prepared',
    focus: SLICES,
    hazard: 'A large range deletion leaves some of its keys.',
    replacements: [
      {
        file: 'state/prepared-deletion.ts',
        find: 'while (next !== undefined && !this.#isStopped) {',
        replace: 'while (next !== undefined && deletions.length === 0) {',
      },
    ],
  },
  {
    name: 'prepared lease end keeps a key',
    focus: SLICES_WITH_LEASES,
    hazard: 'The end of a large lease skips its first key.',
    replacements: [
      { file: 'state/prepared-deletion.ts', find: 'const key of sorted', replace: 'const key of sorted.slice(1)' },
    ],
  },
  {
    name: 'prepared transaction keeps a key',
    focus: SLICES,
    hazard: 'A large range deletion inside a transaction skips its first key.',
    replacements: [
      {
        file: 'state/prepared-deletion.ts',
        find: 'this.keys.set(range, deletions);',
        replace: "this.keys.set(range, deletions.slice(cause === 'txn' ? 1 : 0));",
      },
    ],
  },
];
