/** Bugs in how members compare their states, and one that only the comparison finds at once. */
import type { Mutant } from './mutant.js';

export const HASH_MUTANTS: readonly Mutant[] = [
  {
    name: 'one member applies a command differently',
    hazard: 'Some members write another time to live of a lease to their disks than they have in memory.',
    replacements: [
      {
        file: 'storage/engine-member-store.ts',
        find: 'encode(this.#generation, batch.state.writes)',
        replace: `encode(this.#generation, batch.state.writes.map((write) => {
          const isOdd = write.kind === 'putLease' && this.#opened.memberId % 2n === 1n;
          return isOdd ? { ...write, lease: { ...write.lease, ttlMs: write.lease.ttlMs + 1 } } : write;
        }))`,
      },
    ],
  },
  {
    name: 'leases left out of the sum over the state',
    hazard: 'Members whose leases differ have the same sum, and nobody notices.',
    replacements: [
      {
        file: 'storage/codec/write-term.ts',
        find: "  return write.kind === 'putReply' ? termOfReply(write.reply) : undefined;",
        replace:
          "  if (write.kind === 'putLease') return 0;\n" +
          "  return write.kind === 'putReply' ? termOfReply(write.reply) : undefined;",
      },
    ],
  },
  {
    name: 'states of different indexes compared',
    hazard: 'A member answers with the state that it has now, so a leader that is right takes itself for wrong.',
    replacements: [
      {
        file: 'node/apply/hash-check.ts',
        find: 'const own = store.hashes.at(index);\n    if (own === undefined) return;',
        replace: 'const own = store.hashes.latest;',
      },
    ],
  },
  {
    name: 'a new member compared where it had heard more than it had applied',
    hazard: 'Whoever joins seems to differ from the others, and right members stop.',
    replacements: [
      {
        file: 'node/apply/hash-check.ts',
        find: 'this.#connected.set(id, raft.commitIndex);',
        replace: 'this.#connected.set(id, 0);',
      },
    ],
  },
];
