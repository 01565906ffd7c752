/**
 * Prepares the withdrawal of a request for an expiring lock, which must spare a lock that its owner has extended. The
 * state records extensions only from WITHDRAWAL_LEVEL on. A member that has applied that level has also applied all earlier
 * extensions, so it checks those before it proposes, and apply checks the later ones. See contributing/adr/0060-expiring-locks.md.
 */
import { QuorateError } from '../lib/quorate-error.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { MEMBER } from '../state/model/caller.ts';
import { WITHDRAWAL_LEVEL } from '../state/model/command-kinds.ts';
import type { GrantReleaseCommand } from '../state/model/command.ts';
import type { StateMachine } from '../state/state-machine.ts';

/** No acquire request has an empty ID, so this command releases nothing. */
const NO_WITHDRAWAL: GrantReleaseCommand = { kind: 'grantRelease', attempt: '', to: '', unlessExtended: true };

/**
 * Resolves when this member has applied WITHDRAWAL_LEVEL, or when the leader has refused that level. A leader of 0.11.0
 * raises the level only on first use, and refuses while a member is down. A renewed lock does not need the level.
 */
export function reachWithdrawalLevel(
  node: RaftNode,
  { attempt }: GrantReleaseCommand,
  deadline: number,
): Promise<void> {
  const { level, grants } = node.machine;
  const entry = grants.find(attempt);
  const isRenewed = entry !== undefined && entry.durationMs === undefined;
  if (level >= WITHDRAWAL_LEVEL || isRenewed) return Promise.resolve();
  return new Promise((resolve, reject) => {
    const failed = (error: QuorateError): void => {
      if (error.code === 'NOT_ENOUGH_STARTED') resolve();
      // The withdrawal itself has not been proposed, so its outcome is known.
      else if (error.code === 'OUTCOME_UNKNOWN')
        reject(new QuorateError('DEADLINE_EXCEEDED', 'the feature level was not raised in time'));
      else reject(error);
    };
    node.propose(NO_WITHDRAWAL, deadline, { applied: () => resolve(), failed }, { caller: MEMBER });
  });
}

/** Returns the command to propose for a withdrawal. Below WITHDRAWAL_LEVEL, that is an unconditional release. */
export function withdrawalFor({ level, grants }: StateMachine, command: GrantReleaseCommand): GrantReleaseCommand {
  const { unlessExtended: _, ...release } = command;
  if (level < WITHDRAWAL_LEVEL) return release;
  return grants.mayBeExtended(command.attempt) ? NO_WITHDRAWAL : command;
}
