import type { Caller } from '../../state/model/caller.js';
import type { Command, Stamp } from '../../state/model/command.js';

/** Identifies a proposal: the proposing member, its boot count, and a sequence number that is unique in that boot. */
export interface ProposalId {
  readonly member: bigint;
  readonly boot: number;
  readonly seq: number;
}

/** The session and the user on whose behalf a command is proposed. */
export interface Origin {
  /** Set for session writes: identifies the write for deduplication. */
  readonly stamp?: Stamp | undefined;
  readonly caller?: Caller;
}

export interface LoggedCommand {
  readonly id: ProposalId;
  readonly command: Command;
  /** Set for session writes: identifies the write for deduplication. */
  readonly stamp?: Stamp;
  readonly caller: Caller;
}
