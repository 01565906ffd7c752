/**
 * Simulates a mixed-version cluster, with upgrades and downgrades while it runs. Compaction stands in for a command
 * that only the newer release supports: a member on the older release must never have to apply it. The same holds for
 * the release operation of transactions, for which the SDK has a fallback.
 */
import type { Random } from '../../../../server/lib/random.js';
import { LEVEL_RAISED, type PeerLevels } from '../../../../server/node/propose/cluster-level.js';
import { type Features, FEATURES } from '../../../../server/node/options.js';
import type { RaftNode } from '../../../../server/node/raft-node.js';
import type { NodeId } from '../../../../server/raft/types.js';
import type { Command, TxnOp } from '../../../../server/state/model/command.js';
import type { Report } from '../checks/check-report.js';
import { chance, streamOf } from '../../../../testing/virtual/draws.js';
import type { FaultCounts } from './fault-counts.js';
import type { Incarnation, Host } from './host.js';
import type { Plan } from '../plan/plan-types.js';
import type { ReferenceState } from '../checks/reference-state.js';
import type { Trace } from './trace.js';

/** In other seeds, members forget the level of a disconnected peer, so that recorded seeds still reproduce. */
export const PEER_LEVEL_SEEDS = { from: 850_000_000, to: 860_000_000 } as const;

const OLD_LEVEL = 0;
const NEW_LEVEL = 1;
const USE_INTERVAL_MS = 100;

/** The parts of `World` that `Releases` uses. */
export interface ReleasesWorld {
  readonly plan: Plan;
  readonly hosts: ReadonlyMap<NodeId, Host>;
  readonly checks: { readonly reference: ReferenceState };
  readonly network: { isCut(from: NodeId, to: NodeId): boolean };
  readonly faults: FaultCounts;
  readonly trace: Trace;
  readonly report: Report;
  readonly counts: { readonly boots: number };
  readonly isFaulty: boolean;
}

export class Releases {
  readonly #world: ReleasesWorld;
  readonly #strength: number | undefined;
  readonly #remembers: boolean;
  /** The level that the transport last reported, by `member peer`. */
  readonly #announced = new Map<string, number>();

  constructor(world: ReleasesWorld) {
    this.#world = world;
    this.#remembers = world.plan.seed >= PEER_LEVEL_SEEDS.from && world.plan.seed < PEER_LEVEL_SEEDS.to;
    this.#strength = world.plan.faults.releaseChange;
    if (this.#strength === undefined) return;
    const { report } = world;
    const { reference } = world.checks;
    reference.follow(({ index, command, machine }) => {
      if (levelOf(command) <= machine.level) return;
      report('level-before-use', `entry ${index} is a ${command.kind} at level ${machine.level}`);
    });
  }

  /** Returns the feature level of the release that is first installed on a member. */
  firstLevel(id: NodeId): number {
    return this.#strength === undefined ? NEW_LEVEL : drawLevel(streamOf(this.#world.plan.seed, `release ${id}`));
  }

  /** Returns the features of a member that is starting. The operator may change its release at this point. */
  atStart(host: Host): Features {
    if (this.#strength === undefined) return FEATURES;
    const random = streamOf(this.#world.plan.seed, `release ${host.id} ${this.#world.counts.boots}`);
    if (!this.#world.isFaulty) host.level = NEW_LEVEL;
    else if (chance(random, this.#strength)) {
      const level = drawLevel(random);
      if (level !== host.level) this.#world.faults.add('releaseChange');
      host.level = level;
    }
    const { level } = host;
    this.#world.trace.event(() => `m${host.id} has the release of level ${level}`, Number(host.id), 11, level);
    return { known: level, levelOf: (command) => (command.kind === 'raiseLevel' ? command.level : levelOf(command)) };
  }

  peerLevelsOf({ host }: Incarnation): PeerLevels {
    return this.#remembers ? host.peerLevels : { get: () => undefined, set: () => undefined };
  }

  /** Makes a leader request the newer level whenever it misses a voter. Clients compact too rarely for that. */
  useWhileMissing(incarnation: Incarnation, node: RaftNode): void {
    const { process, features } = incarnation;
    if (!this.#remembers || this.#strength === undefined || features.known !== NEW_LEVEL) return;
    process.setTimer(() => {
      if (!this.#world.isFaulty || !node.isServing || node.machine.level === NEW_LEVEL) return;
      this.useWhileMissing(incarnation, node);
      if (node.core.role !== 'leader' || node.core.conf.voters.every((id) => this.#reachesNewer(node.id, id))) return;
      const waiter = { applied: () => undefined, failed: () => undefined };
      try {
        node.propose({ kind: 'raiseLevel', level: NEW_LEVEL }, process.now() + USE_INTERVAL_MS, waiter);
      } catch {
        // The member is stopping or overloaded.
      }
    }, USE_INTERVAL_MS);
  }

  #reachesNewer(from: NodeId, to: NodeId): boolean {
    const { hosts, network } = this.#world;
    return hosts.get(to)?.incarnation?.features.known === NEW_LEVEL && (from === to || !network.isCut(from, to));
  }

  /** Returns the level that `peer` announces to the member `id`. */
  announced(id: NodeId, peer: Incarnation): number {
    if (this.#remembers) this.#announced.set(`${id} ${peer.host.id}`, peer.features.known);
    return peer.features.known;
  }

  /**
   * Returns whether `error` means that the member was downgraded too late. If so, upgrades it, as its operator would.
   */
  isTooOld({ host, features }: Incarnation, error: unknown): boolean {
    const isRefusal = error instanceof Error && /feature level/.test(error.message);
    if (features.known === NEW_LEVEL || !isRefusal) return false;
    host.level = NEW_LEVEL;
    return true;
  }

  /**
   * Inspects a member's log message. When a leader raises the feature level, checks that it reaches a majority
   * with the newer release, and that every other member has last announced that release to the leader.
   */
  logged(id: NodeId, message: string): void {
    if (this.#strength === undefined || message !== LEVEL_RAISED) return;
    const { hosts, report } = this.#world;
    const conf = hosts.get(id)?.incarnation?.running?.node.core.conf;
    const runsNewer = (member: NodeId): boolean => this.#reachesNewer(id, member);
    for (const member of [...(conf?.voters ?? []), ...(conf?.learners ?? [])]) {
      const known = this.#announced.get(`${id} ${member}`);
      if (!runsNewer(member) && known !== NEW_LEVEL)
        report('level-known', `m${id} raises the feature level, but m${member} has announced ${known ?? 'none'}`);
    }
    if (conf !== undefined && 2 * conf.voters.filter(runsNewer).length <= conf.voters.length)
      report('level-majority', `m${id} raises the feature level, but reaches no majority with the newer release`);
  }
}

/** Prefers the newer release, because its features are used only while all members run it. */
function drawLevel(random: Random): number {
  return random.below(4) === 0 ? OLD_LEVEL : NEW_LEVEL;
}

function levelOf(command: Command | TxnOp): number {
  if (command.kind === 'txn') return Math.max(OLD_LEVEL, ...[...command.success, ...command.failure].map(levelOf));
  return command.kind === 'compact' || command.kind === 'release' ? NEW_LEVEL : OLD_LEVEL;
}
