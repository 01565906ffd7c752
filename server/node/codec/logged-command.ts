import type { Caller } from '../../state/model/caller.ts';
import type { Command, Stamp } from '../../state/model/command.ts';

/** Identifies a proposal: the proposing member, its boot count, and a sequence number that is unique in that boot. */
export interface ProposalId {
  readonly member: bigint;
  readonly boot: number;
  readonly seq: number;
}

/** The session and the user on whose behalf a command is proposed. */
export interface Origin {
  /** The session ID and sequence number that deduplicate retries. Set only for writes sent through a session. */
  readonly stamp?: Stamp | undefined;
  readonly caller?: Caller;
}

export interface LoggedCommand extends Origin {
  readonly id: ProposalId;
  readonly command: Command;
  readonly caller: Caller;
}
