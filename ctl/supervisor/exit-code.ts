/**
 * The exit codes of `locks run` and `cron run`: the command's own code, or one that explains why it did not run to its
 * end.
 */
import { constants } from 'node:os';
import { oneLine } from '../output/text.js';
import type { Output } from '../output/output.js';
import type { GuardedEnd } from './supervised-run.js';

export const guardCodes = {
  /** The lock was lost, and the command was terminated. */
  lost: 123,
  /** Another client held the lock for the whole wait time. */
  notGot: 124,
  ownFailure: 125,
  /** 126 and 127 have the same meaning as in POSIX shells. */
  notRunnable: 126,
  notFound: 127,
} as const;

export function signalCode(name: NodeJS.Signals): number {
  return 128 + constants.signals[name];
}

export function exitCodeOf(end: GuardedEnd, command: string, output: Output): number {
  switch (end.kind) {
    case 'ended':
      return end.signal === null ? (end.code ?? guardCodes.ownFailure) : signalCode(end.signal);
    case 'lost':
      output.note('quoratectl: the lock was lost, or about to be: the command was ended');
      return guardCodes.lost;
    case 'unguarded':
      output.note('quoratectl: the process that guards the command was ended, and so the command was too');
      return guardCodes.ownFailure;
    case 'notStarted':
      output.note(oneLine(`quoratectl: cannot run ${command}: ${end.message}`));
      return end.code === 'ENOENT' ? guardCodes.notFound : guardCodes.notRunnable;
  }
}
