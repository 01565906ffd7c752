/** Keeps the peer connections in step with the cluster membership, and detects this member's own removal. */
import { memberIdOf } from '../config/cluster-ids.ts';
import type { InitialMember, ServerConfig } from '../config/config.ts';
import type { Clock } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import type { PeerStatsTable } from '../stats/peer-stats.ts';
import { QuorateError } from '../lib/quorate-error.ts';
import { admit } from './join-request.ts';
import { type Admin, AS_MEMBER } from '../member/member.ts';
import type { RaftNode } from '../node/raft-node.ts';
import { randomId } from '../rpc/admin/random-id.ts';
import type { AddressHints } from '../rpc/peer/address-hints.ts';
import { GrpcPeerTransport, type PeerUrls } from '../rpc/peer/peer-transport.ts';
import type { MemberInfo } from '../state/model/result.ts';
import type { StateMachine } from '../state/state-machine.ts';
import { encodeDescription } from '../storage/codec/description.ts';
import type { BootstrapDisks } from '../storage/data-dir/bootstrap-disks.ts';
import type { MemberStore } from '../storage/member-store.ts';
import type { MemberIdentity, NamedPeer, StoredIdentity } from '../storage/data-dir/identity.ts';
import type { Certificates } from '../tls/certificates.ts';

export interface PeersDeps {
  readonly identity: MemberIdentity;
  readonly bootstrapDisks: BootstrapDisks;
  /** The guard against a second cluster. */
  readonly guard: {
    readonly identity: Pick<StoredIdentity, 'forcedFrom'>;
    readonly awaitedMembers: readonly NamedPeer[];
    onCaller(peerUrls: readonly string[]): void;
  };
  readonly machine: StateMachine;
  readonly store: Pick<MemberStore, 'openSnapshot'>;
  readonly config: ServerConfig;
  readonly certificates: Certificates | undefined;
  readonly hints?: AddressHints | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stats: PeerStatsTable;
}

export class Peers {
  readonly transport: GrpcPeerTransport;
  readonly #deps: PeersDeps;
  readonly #removed = Promise.withResolvers<void>();
  #machine: () => StateMachine;
  #admit: (applicant: NamedPeer) => Promise<void> = () => Promise.reject(new QuorateError('NO_LEADER'));
  #hasLeader: () => boolean = () => false;
  #leads: () => boolean = () => false;

  constructor(deps: PeersDeps) {
    const { identity, bootstrapDisks, guard, machine, config, certificates, clock, logger, stats } = deps;
    const { clusterId, memberId } = identity;
    // Only `--peer-service` implies that all members run in one namespace.
    const namespace = config.joinsByItself ? process.env['POD_NAMESPACE'] : undefined;
    this.#deps = deps;
    this.#machine = () => machine;
    this.transport = new GrpcPeerTransport({
      identity: {
        clusterId,
        memberId,
        forcedFrom: guard.identity.forcedFrom,
        namespace,
        peerUrls: config.initialAdvertisePeerUrls.map(({ url }) => url),
      },
      listen: config.listenPeerUrls,
      grpcServer: config.grpcServer,
      certificates,
      peers: this.#urls(machine.members()),
      hints: deps.hints,
      describe: () =>
        encodeDescription({
          clusterId,
          members: this.#machine().memberRecords(),
          bootstrapDisks,
          hasLeader: this.#hasLeader(),
          awaitedMembers: guard.awaitedMembers,
          tokenMember: this.#machine()
            .memberRecords()
            .find(({ id, peerUrls }) => id === memberIdOf(peerUrls, config.initialClusterToken))?.id,
        }),
      onOtherCluster: (peerUrls) => guard.onCaller(peerUrls),
      admit: (applicant) => this.#admit(applicant),
      openState: async () => {
        if (!this.#leads()) throw new QuorateError('NO_LEADER', 'this member does not lead');
        return deps.store.openSnapshot();
      },
      onRemoved: this.#removed.resolve,
      clock,
      logger,
      stats,
    });
  }

  /** Resolves when this member learns that it was removed from the cluster. */
  get removed(): Promise<void> {
    return this.#removed.promise;
  }

  /** Updates the peer connections on each change of leader or membership. Call it before the Raft node starts. */
  follow(node: RaftNode, member: Admin): void {
    this.#admit = (applicant) => admit(member, applicant, randomId());
    const { identity, config, clock } = this.#deps;
    this.#machine = () => node.machine;
    this.#hasLeader = () => node.leader !== 0n;
    this.#leads = () => node.core.role === 'leader' && node.isServing;
    node.onLeadershipChange(({ leader, members }) => {
      const { removedMembers } = node.machine;
      this.transport.update(this.#urls(members), removedMembers);
      const own = members.find(({ id }) => id === identity.memberId);
      this.#deps.certificates?.advertise('peer', own?.peerUrls ?? []);
      // Delay the shutdown: if this removed member is the leader, the others must first learn of the removal from it.
      if (removedMembers.has(identity.memberId)) clock.setTimer(this.#removed.resolve, config.electionTimeoutMs);
      if (leader !== 0n) this.#announceMove(member, members);
    });
  }

  /**
   * Updates this member's peer URLs in the replicated member list if they changed, as after renaming the Kubernetes
   * Service. Members that joined after the bootstrap are in no peer's flags, so peers find them only in that list.
   */
  #announceMove(member: Admin, members: readonly MemberInfo[]): void {
    const { identity, config, logger } = this.#deps;
    const id = identity.memberId;
    const known = members.find((one) => one.id === id)?.peerUrls;
    const peerUrls = config.initialAdvertisePeerUrls.map(({ url }) => url);
    if (!config.joinsByItself || known === undefined || known.join() === peerUrls.join()) return;
    // A failed update of the peer URLs is retried at the next change of leader or membership.
    member
      .changeMember({ change: 'update', id, peerUrls }, AS_MEMBER)
      .catch((error: unknown) => logger.warn('cannot update the peer URLs of this member', { peerUrls, error }));
  }

  #urls(members: readonly MemberInfo[]): PeerUrls {
    const { identity, config } = this.#deps;
    const others = members.filter(({ id }) => id !== identity.memberId);
    return new Map(others.map((member) => [member.id, choosePeerUrls(member, config.initialCluster)]));
  }
}

/**
 * Returns the URLs to dial for a member: those in `--initial-cluster`, then those in the replicated member list. When a
 * member's address changes, either may be the one that works.
 */
export function choosePeerUrls(
  { name, peerUrls }: Pick<MemberInfo, 'name' | 'peerUrls'>,
  listed: readonly InitialMember[],
): readonly string[] {
  return [...new Set([...(listed.find((member) => member.name === name)?.peerUrls ?? []), ...peerUrls])];
}
