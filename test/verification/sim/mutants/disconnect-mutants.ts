/** Mutants of `releaseOnDisconnect`. */
import { disconnectsWith } from './focus.ts';
import type { Mutant } from './mutant.ts';

const RESTARTS = disconnectsWith('gracefulStop');

export const DISCONNECT_MUTANTS: readonly Mutant[] = [
  {
    name: 'late disconnect notice accepted',
    hazard: 'The close of an old connection ends a lease that was renewed through a new one.',
    replacements: [{ file: 'node/lease/disconnects.ts', find: ' || sequence < newest.sequence', replace: '' }],
  },
  {
    name: 'disconnect notice of another epoch accepted',
    hazard: 'A leader that has no record of the newest renewal believes a late notice.',
    replacements: [
      {
        file: 'node/lease/disconnects.ts',
        find: 'newest === undefined || !epoch.startsWith(newest.epoch) || sequence < newest.sequence) return;',
        replace: 'newest !== undefined && sequence < newest.sequence) return;',
      },
      {
        file: 'node/lease/disconnects.ts',
        find: 'const stream = epoch.slice(newest.epoch.length);\n    newest.closed ??= stream;',
        replace:
          "const stream = epoch.split(PAIR_MARK)[1] ?? '';\n    const record = this.#newest.get(id) as NewestRenewal;\n    record.closed ??= stream;",
      },
      { file: 'node/lease/disconnects.ts', find: '=== newest.closed', replace: '=== record.closed' },
      { file: 'node/lease/disconnects.ts', find: 'renewal: newest,', replace: 'renewal: record,' },
    ],
  },
  {
    name: 'renewal does not cancel the grace',
    hazard: 'A client that reconnects in time loses its lease.',
    replacements: [
      {
        file: 'node/lease/disconnects.ts',
        find: 'closed = undefined;\n      this.#cancelGrace(id);',
        replace: 'closed = undefined;',
      },
    ],
  },
  {
    name: 'unbound renewal keeps the binding',
    hazard: 'A client that reconnects through an older member loses its lease.',
    replacements: [
      { file: 'node/lease/disconnects.ts', find: 'if (this.#newest.size > 0) this.forget(id);', replace: '' },
    ],
  },
  {
    name: 'grace ends early',
    hazard: 'The lease expires while its client still relies on it.',
    replacements: [{ file: 'node/lease/disconnects.ts', find: ' + graceMs;', replace: ' + graceMs / 2;' }],
  },
  {
    name: 'stall of the leader counts as grace',
    focus: disconnectsWith('pause'),
    hazard: 'A grace period ends while the client cannot renew its lease.',
    replacements: [
      {
        file: 'node/lease/disconnects.ts',
        find: 'this.#servedMs += this.#gapMs(now);',
        replace: 'this.#servedMs += Math.min(now - this.#confirmedAt, 60_000);',
      },
    ],
  },
  {
    name: 'every end of a stream is a disconnect',
    focus: disconnectsWith('partitionSymmetric'),
    hazard: 'A timeout, or a move to another member, ends the lease.',
    replacements: [
      { file: 'rpc/lease/keep-alive-stream.ts', find: 'close(isDisconnect)', replace: 'close(isDisconnect || true)' },
    ],
  },
  {
    name: 'no new binding after a leader change',
    focus: disconnectsWith('leaderTransfer'),
    hazard: 'A killed client keeps its lease for the whole TTL.',
    replacements: [{ file: 'rpc/lease/keep-alive-stream.ts', find: 'this.#needsRebind = true;', replace: '' }],
  },
  {
    name: 'client ignores its grace',
    focus: disconnectsWith('partitionSymmetric'),
    hazard: 'A disconnected client relies on a lease that has expired.',
    replacements: [
      { file: 'client/calls/stream/kept-lease.ts', find: 'this.#deadline.disconnectedAt = at;', replace: '' },
    ],
  },
  {
    name: 'client counts a shutdown as a disconnect',
    // With a second member, the spare stream hides the bug.
    focus: { ...RESTARTS, needs: (plan) => plan.voters === 1 && RESTARTS.needs?.(plan) === true },
    hazard: 'The restart of a member costs a live client its lease.',
    replacements: [
      {
        file: 'client/calls/stream/renewal-stream.ts',
        find: 'if (quorateCode === undefined)',
        replace: 'if (quorateCode === undefined || true)',
      },
    ],
  },
  {
    name: 'one notice ends a pair',
    hazard: 'The close of one stream ends a lease whose spare stream is intact.',
    replacements: [
      {
        file: 'node/lease/disconnects.ts',
        find: "if (stream !== '' && stream === newest.closed) return;",
        replace: '',
      },
    ],
  },
  {
    name: 'notices never end a pair',
    hazard: 'A killed client with a spare stream keeps its lease for the whole TTL.',
    replacements: [{ file: 'node/lease/disconnects.ts', find: 'newest.closed ??=', replace: 'newest.closed =' }],
  },
  {
    name: 'notice of a pair outlives its renewal',
    hazard: 'The closes of two streams of different renewals end a lease.',
    replacements: [{ file: 'node/lease/disconnects.ts', find: 'newest.closed = undefined;', replace: '' }],
  },
  {
    name: 'client starts its grace at one break of a pair',
    focus: disconnectsWith('partitionSymmetric'),
    hazard: 'A client gives up a lease that its spare stream still protects.',
    replacements: [{ file: 'client/core/lease-binding.ts', find: 'streams.every(', replace: 'streams.some(' }],
  },
  {
    name: 'client tracks only its newest binding',
    focus: disconnectsWith('messageDelay'),
    hazard: 'The client misses a grace period that an earlier renewal has started.',
    replacements: [{ file: 'client/core/lease-binding.ts', find: '[...this.#bonds, bond]', replace: '[bond]' }],
  },
];
