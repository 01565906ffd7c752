/**
 * Simulates a mixed-version cluster, with upgrades and downgrades while it runs. Compaction stands in for a command
 * that only the newer release supports: a member on the older release must never have to apply it.
 */
import type { LogFields } from '../../../../server/lib/logger.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { LEVEL_RAISED } from '../../../../server/node/propose/cluster-level.ts';
import { type Features, FEATURES } from '../../../../server/node/options.ts';
import type { RaftNode } from '../../../../server/node/raft-node.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import type { Report } from '../checks/check-report.ts';
import { chance, streamOf } from '../../../../testing/virtual/draws.ts';
import type { FaultCounts } from './fault-counts.ts';
import type { Incarnation, Host } from './host.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { ReferenceState } from '../checks/reference-state.ts';
import type { Trace } from './trace.ts';

/** In these seeds, leaders request the newer level whenever they miss a voter. */
export const PEER_LEVEL_SEEDS = { from: 850_000_000, to: 860_000_000 } as const;

const OLD_LEVEL = FEATURES.known;
const NEW_LEVEL = OLD_LEVEL + 1;
/** Like 0.11.0, the older release raises the cluster to its own level only when a command needs that level. */
const OLD_FLOOR = OLD_LEVEL - 1;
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
  readonly #usesWhileMissing: boolean;

  constructor(world: ReleasesWorld) {
    this.#world = world;
    this.#usesWhileMissing = world.plan.seed >= PEER_LEVEL_SEEDS.from && world.plan.seed < PEER_LEVEL_SEEDS.to;
    this.#strength = world.plan.faults.releaseChange;
    const neededBy = this.#strength === undefined ? FEATURES.levelOf : levelOf;
    const { report } = world;
    const { reference } = world.checks;
    reference.follow(({ index, command, machine }) => {
      if (neededBy(command) <= machine.level) return;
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
    const floor = level === OLD_LEVEL ? OLD_FLOOR : FEATURES.floor;
    return {
      known: level,
      floor,
      levelOf: (command) => (command.kind === 'raiseLevel' ? command.level : levelOf(command)),
    };
  }

  /** Returns whether the run mixes releases, and this member runs the older one. */
  isOld({ features }: Incarnation): boolean {
    return this.#strength !== undefined && features.known === OLD_LEVEL;
  }

  /** Makes a leader request the newer level whenever it misses a voter. Clients compact too rarely for that. */
  useWhileMissing(incarnation: Incarnation, node: RaftNode): void {
    const { process, features } = incarnation;
    if (!this.#usesWhileMissing || this.#strength === undefined || features.known !== NEW_LEVEL) return;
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

  /**
   * Returns whether `error` means that the member was downgraded too late. If so, upgrades it, as its operator would.
   */
  isTooOld(incarnation: Incarnation, error: unknown): boolean {
    const isRefusal = error instanceof Error && /feature level/.test(error.message);
    if (!this.isOld(incarnation) || !isRefusal) return false;
    incarnation.host.level = NEW_LEVEL;
    return true;
  }

  /**
   * Inspects a member's log message. When a leader raises the newer level, checks that it reaches every member,
   * and that all of them run the newer release.
   */
  logged(id: NodeId, message: string, { featureLevel }: LogFields): void {
    if (this.#strength === undefined || message !== LEVEL_RAISED || featureLevel !== NEW_LEVEL) return;
    const { hosts, report } = this.#world;
    const conf = hosts.get(id)?.incarnation?.running?.node.core.conf;
    for (const member of [...(conf?.voters ?? []), ...(conf?.learners ?? [])]) {
      if (!this.#reachesNewer(id, member))
        report('level-known', `m${id} raises the feature level, but does not reach m${member} with the newer release`);
    }
  }
}

/** Prefers the newer release, because its features are used only while all members run it. */
function drawLevel(random: Random): number {
  return random.below(4) === 0 ? OLD_LEVEL : NEW_LEVEL;
}

function levelOf(command: Command): number {
  return command.kind === 'compact' ? NEW_LEVEL : FEATURES.levelOf(command);
}
