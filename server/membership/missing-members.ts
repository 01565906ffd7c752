/**
 * Reports unreachable voters in the readiness probe. With `--leave-on-scale-down`, it also removes unreachable members
 * whose pods are outside the StatefulSet's replicas, as after a reinstallation with fewer pods. Such members could not
 * leave by themselves, and would count toward the quorum forever.
 */
import type { ServerConfig } from '../config/config.ts';
import { parsePodName } from '../config/peer-service.ts';
import { parseEndpointUrl } from '../lib/endpoint-url.ts';
import { memberName } from '../lib/member-name.ts';
import { messageOf } from '../lib/quorate-error.ts';
import type { Check } from '../member/health.ts';
import { AS_MEMBER } from '../member/member.ts';
import { PeriodicTask } from '../member/periodic-task.ts';
import { isConnected, type PeerTransport } from '../node/ports.ts';
import type { MemberInfo } from '../state/model/result.ts';
import { isSurplus } from './leave.ts';
import type { LeavingDeps } from './leave.ts';
import type { Scale } from './stateful-set.ts';

export interface MissingMembersDeps extends Omit<LeavingDeps, 'name' | 'node'> {
  readonly config: Pick<ServerConfig, 'name' | 'initialAdvertisePeerUrls' | 'leavesOnScaleDown'>;
  readonly node: {
    readonly id: bigint;
    readonly leader: bigint;
    readonly core: { readonly conf: { readonly voters: readonly bigint[] } };
    readonly machine: { members(): readonly MemberInfo[] };
  };
  readonly transport: Pick<PeerTransport, 'levelOf'>;
}

const POLL_MS = 500;
/** The leader removes a surplus member that has been unreachable for this long. */
const LEADER_WAIT_MS = 5_000;
/**
 * A follower whose readiness is blocked requests the removal itself after this time. A leader without
 * `--leave-on-scale-down` removes no members, and the rolling update that adds the flag would wait for the follower forever.
 */
const FOLLOWER_WAIT_MS = 15_000;
/** Minimum time between two requests to the Kubernetes API, unless a member was removed in between. */
const READ_INTERVAL_MS = 5_000;

export class MissingMembers extends PeriodicTask {
  readonly #deps: MissingMembersDeps;
  /** The time since which each pod of this StatefulSet has been unreachable, by member ID. */
  #missingSince: ReadonlyMap<bigint, number> = new Map();
  /** The result of the last request to the Kubernetes API. */
  #scale: Scale | 'unread' | 'unreadable' = 'unread';
  #nextReadAt = -Infinity;
  #hasBeenReady = false;
  #lastWarning = '';

  constructor(deps: MissingMembersDeps) {
    super(deps.clock, () => POLL_MS);
    this.#deps = deps;
  }

  override start(): void {
    if (this.#deps.config.leavesOnScaleDown) super.start();
  }

  /** Returns the readiness check `members`. It fails for surplus voters, but only until the member is first ready. */
  readiness(isOtherwiseReady: boolean): Check {
    const voters = this.#unreachable().filter(({ id }) => this.#deps.node.core.conf.voters.includes(id));
    const problem = this.#hasBeenReady ? undefined : this.#surplusProblem(voters);
    if (isOtherwiseReady && problem === undefined) this.#hasBeenReady = true;
    return {
      name: 'members',
      problem,
      ...(voters.length > 0 && { note: `unreachable voters: ${formatMemberNames(voters)}` }),
    };
  }

  #surplusProblem(voters: readonly MemberInfo[]): string | undefined {
    const pods = voters.filter((voter) => this.#podOf(voter) !== undefined);
    if (!this.#deps.config.leavesOnScaleDown || pods.length === 0) return undefined;
    if (this.#scale === 'unread')
      return `reading the StatefulSet, because voters are unreachable: ${formatMemberNames(pods)}`;
    const surplus = pods.filter((pod) => this.#isSurplus(pod));
    return surplus.length === 0
      ? undefined
      : `waiting for the removal of voters that have no pod: ${formatMemberNames(surplus)}`;
  }

  protected async check(): Promise<void> {
    const { node, clock } = this.#deps;
    const now = clock.now();
    const pods = this.#unreachable().filter((member) => this.#podOf(member) !== undefined);
    this.#missingSince = new Map(pods.map(({ id }) => [id, this.#missingSince.get(id) ?? now]));
    const isWanted = this.#hasBeenReady ? node.leader === node.id && this.#overdue().length > 0 : pods.length > 0;
    if (isWanted && now >= this.#nextReadAt) {
      this.#nextReadAt = now + READ_INTERVAL_MS;
      await this.#readScale();
      // Each removal directly follows its own read, so that a scale-up stops further removals. If a scale-up still
      // comes too late, the new pod learns that its member was removed, and joins as a new member.
      const surplus = this.#overdue().find((member) => this.#isSurplus(member));
      if (surplus !== undefined && this.isRunning) await this.#remove(surplus);
    }
  }

  async #readScale(): Promise<void> {
    try {
      this.#scale = await this.#deps.readScale();
    } catch (error) {
      this.#scale = 'unreadable';
      this.#warn('cannot read the replica count of the StatefulSet: unreachable members are not removed', error);
    }
  }

  async #remove(surplus: MemberInfo): Promise<void> {
    const { member, logger } = this.#deps;
    const { id } = surplus;
    try {
      await member.changeMember({ change: 'remove', id, peerUrls: [] }, AS_MEMBER);
      logger.warn('removed an unreachable member that has no pod in the StatefulSet', {
        id,
        pod: this.#podOf(surplus),
      });
      this.#nextReadAt = -Infinity;
    } catch (error) {
      this.#warn(`cannot remove ${formatMemberNames([surplus])}, which has no pod in the StatefulSet`, error);
    }
  }

  /** Logs a warning unless it repeats the previous one. */
  #warn(message: string, error: unknown): void {
    const warning = `${message}: ${messageOf(error)}`;
    if (warning !== this.#lastWarning) this.#deps.logger.warn(message, { reason: messageOf(error) });
    this.#lastWarning = warning;
  }

  #unreachable(): readonly MemberInfo[] {
    const { node, transport } = this.#deps;
    return node.machine.members().filter(({ id }) => id !== node.id && !isConnected(transport, id));
  }

  /** Returns the members that have been unreachable for so long that this member may remove them. */
  #overdue(): readonly MemberInfo[] {
    const { node, clock } = this.#deps;
    const isLeader = node.leader === node.id;
    if (node.leader === 0n || (!isLeader && this.#hasBeenReady)) return [];
    const latest = clock.now() - (isLeader ? LEADER_WAIT_MS : FOLLOWER_WAIT_MS);
    return this.#unreachable().filter(({ id }) => (this.#missingSince.get(id) ?? Infinity) <= latest);
  }

  #isSurplus(member: MemberInfo): boolean {
    const pod = this.#podOf(member);
    return pod !== undefined && typeof this.#scale === 'object' && isSurplus(pod, this.#scale);
  }

  /**
   * Returns the member's pod name if it belongs to this StatefulSet. The host name must match as well, because a
   * StatefulSet in another namespace or Kubernetes cluster can have the same name.
   */
  #podOf({ name, peerUrls }: MemberInfo): string | undefined {
    const { name: ownName, initialAdvertisePeerUrls } = this.#deps.config;
    const hosts = peerUrls.map((url) => parseEndpointUrl(url).host);
    // A member that has never started has no name yet.
    const pod = name === '' ? (hosts[0]?.split('.')[0] ?? '') : name;
    const isOwn =
      parsePodName(pod)?.base === parsePodName(ownName)?.base &&
      initialAdvertisePeerUrls.some(({ host }) => hosts.includes(host.replace(ownName, pod)));
    return isOwn ? pod : undefined;
  }
}

function formatMemberNames(members: readonly MemberInfo[]): string {
  const names = members.map(({ id, name }) => (name === '' ? memberName(id) : name));
  return names.sort().join(', ');
}
