/**
 * Raises the cluster's feature level when a command needs a higher one and every member supports it. The leader appends
 * the new level just before the command, so every member applies the level first. The level is never raised earlier, so
 * members can be downgraded until a new feature is used.
 */
import type { Logger } from '../../lib/logger.js';
import { memberName } from '../../lib/member-name.js';
import { isQuorum } from '../../raft/quorum.js';
import type { Raft } from '../../raft/raft.js';
import type { EntryId, NodeId, Term } from '../../raft/types.js';
import type { Command } from '../../state/model/command.js';
import type { StateMachine } from '../../state/state-machine.js';
import type { Features } from '../options.js';
import type { PeerTransport } from '../ports.js';

/** The feature level that each peer supported when it was last connected to this member. */
export interface PeerLevels {
  get(peer: NodeId): number | undefined;
  set(peer: NodeId, level: number): unknown;
}

export interface ClusterLevelDeps {
  readonly raft: Pick<Raft, 'id' | 'term' | 'leader' | 'conf' | 'proposeOwn'>;
  readonly transport: Pick<PeerTransport, 'levelOf'>;
  readonly peerLevels: PeerLevels;
  readonly features: Pick<Features, 'known'>;
  readonly state: () => { readonly machine: Pick<StateMachine, 'level'>; readonly applied: EntryId };
  readonly encode: (command: Command) => Uint8Array;
  readonly logger: Pick<Logger, 'info'>;
}

/** The message that the leader logs when it raises the feature level. */
export const LEVEL_RAISED = 'feature level raised: older releases cannot join this cluster any more';

/**
 * Result of raising the feature level for a command that needs it. `reached`: the leader may append that command.
 * `later`: try again later. `refusal`: why the level cannot be raised.
 */
export type LevelResult = 'reached' | 'later' | { readonly refusal: string };

interface Obstacle {
  readonly refusal: string;
  /** Set if the member may still connect in time. */
  readonly isLate?: true;
}

/** How long a member of an unknown release counts as late instead of down. Requests wait for a late member. */
const LATE_MEMBER_MS = 4_500;

export class ClusterLevel {
  readonly #deps: ClusterLevelDeps;
  /** The last feature level that this member proposed, and the term in which it did. */
  #raised: { readonly term: Term; readonly level: number } = { term: 0, level: 0 };
  /** When this member first knew both a leader and each peer. */
  readonly #expectedSince = new Map<NodeId, number>();
  /** The time of the last call of `recordPeers`. */
  #recordedAt = 0;

  constructor(deps: ClusterLevelDeps) {
    this.#deps = deps;
  }

  /** Records the levels of the connected peers. Followers call it too, because they may lead when a peer is down. */
  recordPeers(now: number): void {
    const { raft, transport, peerLevels } = this.#deps;
    const members = raft.conf.voters.concat(raft.conf.learners);
    this.#recordedAt = now;
    for (const id of this.#expectedSince.keys()) if (!members.includes(id)) this.#expectedSince.delete(id);
    for (const id of members) {
      if (raft.leader !== 0n && !this.#expectedSince.has(id)) this.#expectedSince.set(id, now);
      const level = id === raft.id ? undefined : transport.levelOf(id);
      if (level !== undefined && level !== peerLevels.get(id)) peerLevels.set(id, level);
    }
  }

  /**
   * On the leader, raises the cluster's feature level (the version of the command set) to `level` if needed, and
   * returns whether a command that needs it may be appended next. All members must support `level`. A disconnected
   * member is judged by its last release, or with `isRepair` not at all. If it returns with an older one, it stops.
   */
  reach(level: number, isRepair = false): LevelResult {
    const { raft, transport, state, encode, logger } = this.#deps;
    const { machine, applied } = state();
    if (level <= machine.level) return 'reached';
    // An unapplied entry of an earlier leader may raise the feature level, so wait until one of this term is applied.
    if (applied.term !== raft.term) return 'later';
    if (this.#raised.term === raft.term && level <= this.#raised.level) return 'reached';
    const obstacle = this.#whyNot(level, isRepair);
    if (obstacle !== undefined) return obstacle.isLate ? 'later' : { refusal: obstacle.refusal };
    // Disconnected members may be restarting with an older release, so the others must be able to do without them.
    const isConnected = (id: NodeId): boolean => id === raft.id || transport.levelOf(id) !== undefined;
    if (!isRepair && !isQuorum(raft.conf.voters, isConnected)) return 'later';
    if (!raft.proposeOwn(encode({ kind: 'raiseLevel', level })).ok) return 'later';
    this.#raised = { term: raft.term, level };
    logger.info(LEVEL_RAISED, { featureLevel: level });
    return 'reached';
  }

  /** Returns the refusal for a request that cannot wait any longer, if only late members keep the level below `level`. */
  lateRefusal(level: number): string | undefined {
    if (level <= this.#deps.state().machine.level) return undefined;
    const obstacle = this.#whyNot(level, false);
    return obstacle?.isLate === true ? obstacle.refusal : undefined;
  }

  /** Returns why not all members, learners included, are known to support `level`, or undefined if all do. */
  #whyNot(level: number, isRepair: boolean): Obstacle | undefined {
    const { raft, transport, peerLevels, features } = this.#deps;
    let late: Obstacle | undefined;
    for (const id of [...raft.conf.voters, ...raft.conf.learners]) {
      const currentLevel = id === raft.id ? features.known : transport.levelOf(id);
      if (currentLevel !== undefined && currentLevel < level)
        return { refusal: `${memberName(id)} runs an older release` };
      if (currentLevel !== undefined || isRepair) continue;
      const lastLevel = peerLevels.get(id);
      const absent = `${memberName(id)} is not connected, and`;
      if (lastLevel === undefined) {
        const refusal = `${absent} the leader does not know its release: start or remove that member`;
        const expectedSince = this.#expectedSince.get(id);
        const isDown = expectedSince !== undefined && this.#recordedAt - expectedSince >= LATE_MEMBER_MS;
        if (isDown) return { refusal };
        late ??= { refusal, isLate: true };
      } else if (lastLevel < level) return { refusal: `${absent} last ran an older release` };
    }
    return late;
  }
}
