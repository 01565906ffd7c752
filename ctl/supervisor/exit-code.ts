/** The exit codes of the `run` commands: the command's own code, or one that explains why it did not finish. */
import { constants } from 'node:os';
import type { Output } from '../output/output.ts';
import type { SupervisedEnd } from './supervised-run.ts';

export const runExitCodes = {
  /** The lock was lost, and the command was terminated. */
  lost: 123,
  /** Another client held the lock for the whole wait time. */
  notAcquired: 124,
  ownFailure: 125,
  /** 126 and 127 have the same meaning as in POSIX shells. */
  notRunnable: 126,
  notFound: 127,
} as const;

export function signalCode(name: NodeJS.Signals): number {
  return 128 + constants.signals[name];
}

export function exitCodeOf(end: SupervisedEnd, command: string, output: Output): number {
  switch (end.kind) {
    case 'ended':
      return end.signal === null ? (end.code ?? runExitCodes.ownFailure) : signalCode(end.signal);
    case 'lost':
      output.note('quoratectl: the lock was lost, or about to expire: the command was terminated');
      return runExitCodes.lost;
    case 'watchdogDied':
      output.note('quoratectl: the watchdog process died, so the command was terminated');
      return runExitCodes.ownFailure;
    case 'notStarted':
      output.note(`quoratectl: cannot run ${command}: ${end.message}`);
      return end.code === 'ENOENT' ? runExitCodes.notFound : runExitCodes.notRunnable;
  }
}
