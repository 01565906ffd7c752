/**
 * Stops a member whose cluster turns out to be a second one. The guard applies from a restore, or from the bootstrap of
 * a single member, until enough members have joined. It probes the named members and the peers that dial this member.
 * Afterwards, neither cluster is known to be the wrong one, so the member only reports a second cluster that dials it,
 * or a member with the data from before this cluster's bootstrap.
 */
import { DATA_LEFT_BEHIND, formatFinding } from '../../common/member-findings.ts';
import type { ServerConfig } from '../config/config.ts';
import { FatalError } from '../host/exit-codes.ts';
import type { Advisory } from '../lib/advisory.ts';
import { systemClock, type Timer } from '../lib/clock.ts';
import { choosePeerUrls } from '../membership/peers.ts';
import type { MemberInfo } from '../state/model/result.ts';
import {
  type ClusterConflict,
  type ClusterGuard,
  hexId,
  type IdentityFile,
  type NamedPeer,
  type StoredIdentity,
  updateIdentity,
} from '../storage/data-dir/identity.ts';
import type { PeerDeps } from './cluster-info.ts';
import { PeerProbes } from './peer-probes.ts';
import { decide } from './rules/decide.ts';
import { findLeftBehind } from './rules/left-behind.ts';
import { type DescribedPeer, isSameMember } from './rules/other-clusters.ts';

/** The interval of the regular probes. A member of another cluster that dials this member is probed at once. */
const PROBE_INTERVAL_MS = 1_000;

export interface SplitGuardDeps extends Omit<PeerDeps, 'signal'> {
  readonly config: ServerConfig;
  readonly identityFile: IdentityFile;
  readonly identity: StoredIdentity;
}

export class SplitGuard {
  readonly #deps: SplitGuardDeps;
  readonly #own: NamedPeer;
  readonly #probes: PeerProbes;
  readonly #conflict = Promise.withResolvers<FatalError>();
  #guard: ClusterGuard | undefined;
  /** Returns the cluster's members. Set only while the guard runs. */
  #members: (() => readonly MemberInfo[]) | undefined;
  #rival: ClusterConflict | undefined;
  #leftBehind: DescribedPeer | undefined;
  #timer: Timer | undefined;
  #stored: Promise<void> = Promise.resolve();

  constructor(deps: SplitGuardDeps) {
    const { config, identity, certificates } = deps;
    const { members = [], conflict } = identity.guard ?? {};
    this.#deps = deps;
    this.#guard = identity.guard;
    this.#own = { name: config.name, peerUrls: config.initialAdvertisePeerUrls.map(({ url }) => url) };
    const named = members
      .filter((member) => !isSameMember(member, this.#own))
      .map((member) => ({ ...member, peerUrls: choosePeerUrls(member, config.initialCluster) }));
    if (conflict !== undefined) named.push({ name: '', peerUrls: conflict.peerUrls });
    this.#probes = new PeerProbes(named, certificates, () => this.#check());
  }

  /** Resolves when the running member must stop. */
  get conflict(): Promise<FatalError> {
    return this.#conflict.promise;
  }

  /** The identity from the start of this member, with the guard's latest decision. */
  get identity(): StoredIdentity {
    return { ...this.#deps.identity, guard: this.#guard };
  }

  /** The members of which a majority has yet to join. Empty unless the cluster is provisional. */
  get awaitedMembers(): readonly NamedPeer[] {
    return this.#guard?.members ?? [];
  }

  /** Whether a second cluster can serve beside this member's confirmed cluster, or a peer has the earlier data. */
  get hasConflict(): boolean {
    return this.#rival !== undefined || this.#leftBehind !== undefined;
  }

  /** Returns the report of a peer that has the data from before this cluster's bootstrap. */
  advisories(): readonly Advisory[] {
    if (this.#leftBehind === undefined) return [];
    const { peerUrls, description } = this.#leftBehind;
    const address = peerUrls.join();
    return [
      {
        code: DATA_LEFT_BEHIND,
        problem: 'a peer has the data of another cluster',
        effect: `${address} has the data of the cluster ${hexId(description.clusterId)}, which lists members of this cluster. This cluster was bootstrapped on empty disks, so it lacks those keys and locks, and may repeat their fencing tokens`,
        advice: `to return to that data, stop all members, move the data directories of this cluster away, start the member at ${address} once with --force-new-cluster, and add the others to it. To keep this cluster, stop the member at ${address}, and move its data directory away`,
      },
    ];
  }

  /** Returns the warning about a provisional or a second cluster, for the log and for `quoratectl doctor`. */
  warnings(): readonly string[] {
    if (this.#rival !== undefined) {
      const { clusterId, peerUrls } = this.#rival;
      return [formatFinding('second-cluster', { address: peerUrls.join(), clusterId })];
    }
    if (this.awaitedMembers.length === 0) return [];
    const names = JSON.stringify(this.awaitedMembers.map(({ name }) => name).sort());
    const failures = this.#probes.failures().toSorted();
    const errors = failures.length === 0 ? '' : ` (failed probes: ${failures.join('; ')})`;
    return [
      `the restored cluster is provisional until a majority of ${names} has joined, and stops if they run another cluster. Add them or, if they are permanently lost, restart with ${this.#flag}${errors}`,
    ];
  }

  /** Probes the named members once before this member serves. Rejects with FatalError if it must not. */
  async beforeServing(members: readonly MemberInfo[]): Promise<void> {
    const { config, identity, logger } = this.#deps;
    if (config.confirmCluster !== undefined && config.confirmCluster !== identity.clusterId) {
      const ids = `it names ${hexId(config.confirmCluster)}, but this member belongs to ${hexId(identity.clusterId)}`;
      logger.warn(`confirm-cluster is ignored: ${ids}`);
    }
    await this.#probes.probeAll();
    const error = this.#decide(members);
    await this.#stored;
    if (error !== undefined) throw error;
    for (const warning of this.warnings()) logger.warn(warning);
  }

  start(members: () => readonly MemberInfo[]): void {
    if (this.#deps.config.dataDir === ':memory:') return;
    this.#members = members;
    const tick = (): void => {
      this.#timer = systemClock.setTimer(tick, PROBE_INTERVAL_MS);
      this.#check();
      if (this.#members !== undefined) void this.#probes.probeAll();
    };
    tick();
  }

  stop(): void {
    this.#members = undefined;
    this.#timer?.cancel();
  }

  /** Resolves when the identity file has the guard's last decision. */
  ended(): Promise<void> {
    return this.#stored;
  }

  /** Reports that a member of another cluster, which advertises `peerUrls`, has dialed this member. */
  onCaller(peerUrls: readonly string[]): void {
    if (this.#members !== undefined) this.#probes.onCaller(peerUrls);
  }

  get #flag(): string {
    return `--confirm-cluster=${hexId(this.#deps.identity.clusterId)}`;
  }

  #check(): void {
    const error = this.#members && this.#decide(this.#members());
    if (error !== undefined) this.#conflict.resolve(error);
  }

  /** Applies the guard's rules to the latest responses, and returns an error if the member must stop. */
  #decide(members: readonly MemberInfo[]): FatalError | undefined {
    const guard = this.#guard;
    const { config, identity, logger } = this.#deps;
    const { clusterId } = identity;
    const own = {
      clusterId,
      initialId: config.memberId,
      peerUrls: this.#own.peerUrls,
      isConfirmed: config.confirmCluster === clusterId,
    };
    const decision = decide({ kind: 'guarded', guard, members, ...own, ...this.#probes.responses() });
    const hadRival = this.#rival !== undefined;
    this.#rival = decision.kind === 'report' ? decision.conflict : undefined;
    if (this.#rival !== undefined && !hadRival) logger.error(this.warnings().join());
    if (guard === undefined) this.#checkLeftBehind(own.isConfirmed);
    if (guard === undefined || decision.kind === 'serve') return undefined;
    if (decision.kind === 'stop') this.stop();
    this.#probes.forgetNamed();
    this.#guard = decision.kind === 'stop' ? { ...guard, conflict: decision.conflict } : undefined;
    // If the write fails, the stored guard remains, and the next start decides again.
    this.#stored = updateIdentity(this.#deps.identityFile, { guard: this.#guard }).catch((error: unknown) =>
      logger.error('cannot update identity.json', { error }),
    );
    if (decision.kind === 'stop') return this.#errorOf(guard, decision.conflict);
    if (guard.members.length > 0) logger.info('the restored cluster is no longer provisional');
    return undefined;
  }

  #checkLeftBehind(isConfirmed: boolean): void {
    const { config, identity, logger } = this.#deps;
    const { callers } = this.#probes.responses();
    const member = { ...this.#own, identity, token: config.initialClusterToken, isConfirmed, callers };
    const wasReported = this.#leftBehind !== undefined;
    // A cluster that can serve has a report of its own.
    this.#leftBehind = this.#rival === undefined ? findLeftBehind(member) : undefined;
    if (wasReported) return;
    for (const { problem, effect, advice } of this.advisories()) logger.error(problem, { effect, advice });
  }

  #errorOf({ origin }: ClusterGuard, { clusterId, peerUrls }: ClusterConflict): FatalError {
    const { config, identity } = this.#deps;
    const own = hexId(identity.clusterId);
    const other = hexId(clusterId);
    const cause = origin === 'restore' ? 'was restored from a backup' : 'was bootstrapped on an empty disk';
    const rejoin = config.joinsByItself
      ? ''
      : ', replace this member there with `etcdctl member remove` and `member add`';
    const sentences = [
      ...(config.confirmCluster === identity.clusterId
        ? [`--confirm-cluster has no effect while ${other} can serve:`]
        : []),
      `this member has stopped to prevent two clusters: its cluster ${own} ${cause}, but ${peerUrls.join()} was found running the cluster ${other}.`,
      'The data of both clusters is kept. Choose one of them; writes that only the other has are lost.',
      `To keep ${other}: move ${config.dataDir} away${rejoin}, and start this member again.`,
      `To keep ${own}: stop all members of ${other}, move their data directories away, start this member with ${this.#flag}, and add them again.`,
      'The discarded cluster may have issued higher fencing tokens. To continue above them, back up the kept cluster and restore it.',
    ];
    return new FatalError('clusterConflict', sentences.join(' '));
  }
}
