import type { Caller } from '../../state/model/caller.js';
import type { Command, Stamp } from '../../state/model/command.js';

/** Who proposed an entry: a member, one life of it, and a number that this life uses once. */
export interface ProposalId {
  readonly member: bigint;
  readonly boot: number;
  readonly seq: number;
}

/** Whose command it is. */
export interface Origin {
  /** Of a write of a session. */
  readonly stamp?: Stamp | undefined;
  readonly caller?: Caller;
}

export interface LoggedCommand {
  readonly id: ProposalId;
  readonly command: Command;
  /** Of a write of a session. */
  readonly stamp?: Stamp;
  readonly caller: Caller;
}
