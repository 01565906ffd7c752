/** Mutants of the state hash comparison, and one divergence that only this comparison detects promptly. */
import { DISK_LOSS, LEASES } from './focus.ts';
import type { Mutant } from './mutant.ts';

export const HASH_MUTANTS: readonly Mutant[] = [
  {
    name: 'one member applies a command differently',
    focus: LEASES,
    hazard: 'Some members persist a different lease TTL than they hold in memory.',
    replacements: [
      {
        file: 'storage/store-writer.ts',
        find: 'encode(generation, state.writes)',
        replace: `encode(generation, state.writes.map((write) => {
          const isOdd = write.kind === 'putLease' && this.metadata.memberId % 2n === 1n;
          return isOdd ? { ...write, lease: { ...write.lease, ttlMs: write.lease.ttlMs + 1 } } : write;
        }))`,
      },
    ],
  },
  {
    name: 'leases left out of the state hash',
    focus: LEASES,
    hazard: 'Members with different leases have the same hash, so the divergence goes undetected.',
    replacements: [
      {
        file: 'storage/codec/write-hash.ts',
        find: "  return write.kind === 'putReply' ? hashReply(write.reply) : undefined;",
        replace:
          "  if (write.kind === 'putLease') return 0;\n" +
          "  return write.kind === 'putReply' ? hashReply(write.reply) : undefined;",
      },
    ],
  },
  {
    name: 'hashes of different indexes compared',
    hazard:
      'A member responds with its latest hash instead of the requested one, so a correct leader appears to have ' +
      'diverged.',
    replacements: [
      {
        file: 'node/apply/hash-check.ts',
        find: 'const own = store.hashes.at(index);\n    if (own === undefined) return;',
        replace: 'const own = store.hashes.latest;',
      },
    ],
  },
  {
    name: 'new member compared before it has caught up',
    focus: DISK_LOSS,
    hazard: 'A joining member appears to have diverged, and correct members stop.',
    replacements: [
      {
        file: 'node/apply/hash-check.ts',
        find: 'this.#connected.set(id, raft.commitIndex);',
        replace: 'this.#connected.set(id, 0);',
      },
    ],
  },
];
