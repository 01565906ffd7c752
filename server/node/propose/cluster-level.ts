/**
 * Raises the cluster's feature level when a command needs a higher one and every member knows it. The leader appends the new
 * level right before the command, so every member applies the level first. Until a command needs it the level stays, and
 * members can go back to the release before.
 */
import type { Logger } from '../../lib/logger.js';
import { memberName } from '../../lib/member-name.js';
import type { Raft } from '../../raft/raft.js';
import type { EntryId, Term } from '../../raft/types.js';
import type { Command } from '../../state/model/command.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { Features } from '../features.js';
import type { PeerTransport } from '../ports.js';

export interface ClusterLevelParts {
  readonly raft: Pick<Raft, 'id' | 'term' | 'conf' | 'proposeOwn'>;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly features: Pick<Features, 'known'>;
  readonly state: () => { readonly machine: Pick<StateMachine, 'level'>; readonly applied: EntryId };
  readonly encode: (command: Command) => Uint8Array;
  readonly logger: Pick<Logger, 'info'>;
}

/** The line in the leader's log. */
export const LEVEL_RAISED = 'feature level raised: older releases cannot join this cluster any more';

/** `later`: ask again. `refusal`: the reason, for people. */
export type LevelAnswer = 'reached' | 'later' | { readonly refusal: string };

export class ClusterLevel {
  readonly #parts: ClusterLevelParts;
  /** The last one that this member has raised it to, and its term of office then. */
  #raised: { readonly term: Term; readonly level: number } = { term: 0, level: 0 };

  constructor(parts: ClusterLevelParts) {
    this.#parts = parts;
  }

  /**
   * Whether a command of `level` may be appended next. For a leader. `isRepair`: it cannot wait for members that are away. One that
   * comes back with an older release stops then, and says which one it needs.
   */
  reach(level: number, isRepair = false): LevelAnswer {
    const { raft, state, encode, logger } = this.#parts;
    const { machine, applied } = state();
    if (level <= machine.level) return 'reached';
    // An earlier leader may have raised it: its entries are applied once one of this term is.
    if (applied.term !== raft.term) return 'later';
    if (this.#raised.term === raft.term && level <= this.#raised.level) return 'reached';
    const refusal = this.#whyNot(level, isRepair);
    if (refusal !== undefined) return { refusal };
    if (!raft.proposeOwn(encode({ kind: 'raiseLevel', level })).ok) return 'later';
    this.#raised = { term: raft.term, level };
    logger.info(LEVEL_RAISED, { featureLevel: level });
    return 'reached';
  }

  /** Learners apply the log as voters do. A member that is away may come back with any release. */
  #whyNot(level: number, isRepair: boolean): string | undefined {
    const { raft, transport, features } = this.#parts;
    for (const id of [...raft.conf.voters, ...raft.conf.learners]) {
      const knows = id === raft.id ? features.known : transport.levelOf(id);
      if (knows === undefined && isRepair) continue;
      if (knows === undefined) return `${memberName(id)} is not connected, and may run an older release`;
      if (knows < level) return `${memberName(id)} runs an older release`;
    }
    return undefined;
  }
}
