/**
 * Raises the cluster's feature level (adr/0013). A leader raises it to the floor as soon as it is elected. A later level
 * rises when a command first needs it, so members can be downgraded until a new feature is used. The leader appends the
 * new level before the command, so every member applies the level first.
 */
import type { Logger } from '../../lib/logger.ts';
import { memberName } from '../../lib/member-name.ts';
import type { Raft } from '../../raft/raft.ts';
import type { EntryId, NodeId, Term } from '../../raft/types.ts';
import type { Command } from '../../state/model/command.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { Features } from '../options.ts';
import type { PeerTransport } from '../ports.ts';
import type { Refusal } from './conf-changes.ts';

export interface ClusterLevelDeps {
  readonly raft: Pick<Raft, 'id' | 'term' | 'conf' | 'proposeOwn'>;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly features: Pick<Features, 'known' | 'floor'>;
  readonly state: () => { readonly machine: Pick<StateMachine, 'level'>; readonly applied: EntryId };
  readonly encode: (command: Command) => Uint8Array;
  readonly logger: Pick<Logger, 'info'>;
}

/** The message that the leader logs when it raises the feature level above the floor. */
export const LEVEL_RAISED = 'feature level raised: older releases cannot join this cluster any more';

/**
 * Result of raising the feature level for a command that needs it. `reached`: the leader may append that command.
 * `later`: try again later. `refusal`: why the level cannot be raised.
 */
export type LevelResult = 'reached' | 'later' | { readonly refusal: Refusal };

export class ClusterLevel {
  readonly #deps: ClusterLevelDeps;
  /** The last feature level that this member proposed, and the term in which it did. */
  #raised: { readonly term: Term; readonly level: number } = { term: 0, level: 0 };

  constructor(deps: ClusterLevelDeps) {
    this.#deps = deps;
  }

  /**
   * On the leader, raises the cluster's feature level to `level` if needed, and returns whether a command that needs it
   * may be appended next. Above the floor, every member must be connected and support `level`.
   */
  reach(level: number): LevelResult {
    const { raft, features, state, logger } = this.#deps;
    const { machine, applied } = state();
    if (level <= machine.level) return 'reached';
    if (this.#raised.term === raft.term && level <= this.#raised.level) return 'reached';
    // The peer handshake admits only members that support the floor.
    if (level <= features.floor) return this.#raise(features.floor) ? 'reached' : 'later';
    // An unapplied entry of an earlier leader may raise the feature level, so wait until one of this term is applied.
    if (applied.term !== raft.term) return 'later';
    const refusal = this.#whyNot(level);
    if (refusal !== undefined) return { refusal };
    if (!this.#raise(level)) return 'later';
    logger.info(LEVEL_RAISED, { featureLevel: level });
    return 'reached';
  }

  #raise(level: number): boolean {
    const { raft, encode } = this.#deps;
    const { ok } = raft.proposeOwn(encode({ kind: 'raiseLevel', level }));
    if (ok) this.#raised = { term: raft.term, level };
    return ok;
  }

  /** Returns why not all members, learners included, are known to support `level`, or undefined if all do. */
  #whyNot(level: number): Refusal | undefined {
    const { raft, transport, features } = this.#deps;
    const detail = (id: NodeId, problem: string): string =>
      `every member must support this request, but ${memberName(id)} ${problem}`;
    let absent: NodeId | undefined;
    for (const id of [...raft.conf.voters, ...raft.conf.learners]) {
      const supported = id === raft.id ? features.known : transport.levelOf(id);
      if (supported === undefined) absent ??= id;
      else if (supported < level) return { code: 'UNIMPLEMENTED', detail: detail(id, 'runs an older release') };
    }
    if (absent === undefined) return undefined;
    return { code: 'NOT_ENOUGH_STARTED', detail: detail(absent, 'is not connected: start or remove that member') };
  }
}
