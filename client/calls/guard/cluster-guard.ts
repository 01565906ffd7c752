/**
 * Keeps a client with its cluster. A response of another cluster is refused and starts a survey of all addresses, from
 * which `nextCluster` decides. The client's own traffic triggers the probes, so no timer keeps an idle process alive.
 */
import { successionOf } from '../../../common/cluster-lineage.ts';
import { formatId } from '../../../common/format.ts';
import { nextCluster, servingClusters, type Sighting } from '../../core/cluster-rule.ts';
import type { MemberRotation } from '../../core/member-rotation.ts';
import { QuorateError } from '../../core/quorate-error.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Logger } from '../../lib/logger.ts';
import type { Connection } from '../../transport/transport.ts';
import type { ConnectionManager } from '../failover/connection-manager.ts';
import type { ManagedConnection } from '../failover/managed-connection.ts';
import { pause, waitAtMost } from '../waiting.ts';
import { PROBE_MS, type ProbeResult } from './probe.ts';

/** Once an endpoint has responded, `connect` waits for silent endpoints twice as long as that took, within these limits. */
const PROBE_WAIT_MIN_MS = 200;
const PROBE_WAIT_MAX_MS = 1_000;
/** The interval between the probes of an endpoint that is down or belongs to another cluster. */
const REPROBE_MS = 5_000;
/** How long a response verifies its connection. An idle connection can reconnect to another cluster without notice. */
const VERIFIED_MS = 5_000;
/** The client follows a cluster after this many rounds of probes, because a load balancer may lead to both clusters. */
const SURVEY_ROUNDS = 8;
const ROUND_PAUSE_MS = 25;
const SURVEY_INTERVAL_MS = 1_000;
const ADVICE = {
  error: 'Stop the wrong cluster, or remove its endpoints and restart the application',
  warn:
    'After a restore, the client follows the new cluster by itself once that has a leader and no old member responds. ' +
    'Otherwise, check the endpoints',
} as const;

export interface ClusterGuardDeps {
  readonly endpoints: readonly string[];
  readonly rotation: MemberRotation;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'warn' | 'error'>;
  readonly connections: Pick<ConnectionManager, 'to' | 'isServed'>;
  readonly probe: (connection: Connection) => Promise<ProbeResult>;
  /** True in the renewer thread, whose guard runs no surveys: the main thread chooses the cluster. */
  readonly isPassive?: boolean;
}

export interface Verification {
  readonly isOwn: boolean;
  readonly leftMs: number;
}

export class ClusterGuard {
  /** Called when the client has chosen a cluster, before any of its responses is delivered. */
  readonly listeners = new Set<(clusterId: bigint, isReplacement: boolean) => void>();
  /** The open session streams whose handshake has named the client's cluster. */
  readonly sessions = new Set<object>();
  readonly #deps: ClusterGuardDeps;
  #clusterId: bigint | undefined;
  /** Set during a first connection, which accepts every cluster. */
  #opening: { readonly startedAt: number; lastSeen?: bigint } | undefined;
  /** The cluster ID that each address has last sent. */
  readonly #seen = new Map<string, bigint>();
  /** The latest probe of each address that responds. */
  readonly #sightings = new Map<string, Sighting & ProbeResult>();
  /** Whether a member of the client's cluster has advertised the address, for each address at which one was reached. */
  readonly #members = new Map<string, boolean>();
  #advertised: readonly string[] = [];
  /** The level and the other cluster of the last log message about each address. */
  readonly #reported = new Map<string, string>();
  #verifiedAt = new WeakMap<Connection, number>();
  #respondedAt = -Infinity;
  readonly #probes = new Map<Connection, Promise<void>>();
  #pollAt = Infinity;
  #surveyAt = -Infinity;

  constructor(deps: ClusterGuardDeps) {
    this.#deps = deps;
  }

  /** Begins a first connection. */
  beginOpening(): void {
    this.#opening = { startedAt: this.#deps.clock.now() };
    this.#sightings.clear();
  }

  /** Waits briefly for the probes of all endpoints, and rejects with MULTIPLE_CLUSTERS if several clusters serve. */
  async assertOneCluster(signal: AbortSignal | undefined): Promise<void> {
    const { endpoints, clock, connections } = this.#deps;
    if (endpoints.length === 1) return;
    const elapsedMs = clock.now() - (this.#opening?.startedAt ?? 0);
    const probeWaitMs = Math.min(Math.max(2 * elapsedMs, PROBE_WAIT_MIN_MS), PROBE_WAIT_MAX_MS);
    const unknown = endpoints.filter((address) => this.#sightings.get(address)?.hasLeader !== true);
    await waitAtMost(clock, probeWaitMs, Promise.all(unknown.map((address) => this.#probe(address))), signal);
    // An endpoint that has sent any bytes is only slow.
    const slow = unknown.map((address) => connections.to(address)).filter(({ bytesReceived }) => bytesReceived > 0);
    await Promise.all(slow.map(async (connection) => this.#probes.get(connection)));
    const sightings = endpoints.toSorted().flatMap((address) => this.#sightings.get(address) ?? []);
    const clusters = servingClusters(sightings).map((id) => {
      const addresses = sightings.filter(({ clusterId }) => clusterId === id).map(({ address }) => address);
      return `${nameOf(id)} at ${addresses.join(', ')}`;
    });
    if (clusters.length <= 1) return;
    const detail = `the endpoints belong to different clusters: ${clusters.join('; ')}. Stop the wrong cluster, or remove its endpoints`;
    throw new QuorateError('MULTIPLE_CLUSTERS', { outcome: 'notApplied', detail });
  }

  /** Ends a first connection after `assertOneCluster`, and chooses the cluster that serves. */
  endOpening(): void {
    const [clusterId = this.#opening?.lastSeen] = servingClusters([...this.#sightings.values()]);
    this.#opening = undefined;
    this.#pollAt = this.#deps.clock.now() + REPROBE_MS;
    if (clusterId !== undefined) this.use(clusterId);
  }

  /** Makes `clusterId` the client's cluster. */
  use(clusterId: bigint): void {
    const isReplacement = this.#clusterId !== undefined;
    this.#clusterId = clusterId;
    if (isReplacement || [...this.#seen.values()].some((seen) => seen !== clusterId)) this.#verifiedAt = new WeakMap();
    this.#members.clear();
    for (const [address, seen] of this.#seen) if (seen === clusterId) this.#members.set(address, false);
    for (const listener of [...this.listeners]) listener(clusterId, isReplacement);
  }

  /** Returns whether a response is from the client's cluster. */
  accepts(connection: ManagedConnection, clusterId: bigint): boolean {
    const { address } = connection;
    this.#seen.set(address, clusterId);
    if (this.#opening !== undefined) this.#opening.lastSeen = clusterId;
    else if (this.#clusterId === undefined) this.use(clusterId);
    if (this.#isOther(clusterId)) {
      this.#verifiedAt.delete(connection);
      void this.#survey(address, clusterId);
      return false;
    }
    this.#respondedAt = this.#deps.clock.now();
    this.#verifiedAt.set(connection, this.#respondedAt);
    if (!this.#members.has(address)) this.#members.set(address, this.#advertised.includes(address));
    this.#updateMembers();
    if (this.#respondedAt >= this.#pollAt && this.#deps.connections.isServed) {
      this.#pollAt = this.#respondedAt + REPROBE_MS;
      for (const unknown of this.#unknownEndpoints) void this.#probe(unknown);
    }
    return true;
  }

  /** Returns whether `connection` needs no probe, because it has just led to the client's cluster or none is chosen. */
  isVerified(connection: Connection): boolean {
    if (this.#clusterId === undefined) return true;
    return this.#deps.clock.now() - (this.#verifiedAt.get(connection) ?? -Infinity) < VERIFIED_MS;
  }

  /** Probes `connection` for at most `timeoutMs`. `isOwn` is false if its address has last led to another cluster. */
  async verify(connection: ManagedConnection, timeoutMs: number): Promise<Verification> {
    const { address } = connection;
    const { clock } = this.#deps;
    const startedAt = clock.now();
    await waitAtMost(clock, timeoutMs, this.#probe(address, connection));
    // etcd may reveal its ID only after a login. At a member's address, a rejected login is an error of the own cluster.
    const hasOtherUsers = this.#sightings.get(address)?.rejectsLogin === true && !this.#members.has(address);
    const isOwn = this.isVerified(connection) || !(hasOtherUsers || this.#isOther(this.#seen.get(address)));
    const elapsedMs = clock.now() - startedAt;
    // A stalled server at an unknown address could belong to any cluster, so the call times out without being sent.
    const isStalled = elapsedMs > PROBE_MS / 2 && !this.#sightings.has(address) && !this.#members.has(address);
    return { isOwn, leftMs: isStalled ? 0 : Math.floor(timeoutMs - elapsedMs) };
  }

  /** Records a failed call or stream. After an outage, any connection may lead to another cluster. */
  failed(connection: Connection): void {
    if (this.#verifiedAt.has(connection)) this.#verifiedAt = new WeakMap();
  }

  #isOther(clusterId: bigint | undefined): boolean {
    return clusterId !== undefined && this.#clusterId !== undefined && clusterId !== this.#clusterId;
  }

  get #unknownEndpoints(): readonly string[] {
    const { endpoints } = this.#deps;
    const isUnknown = (address: string): boolean =>
      !this.#sightings.has(address) || this.#isOther(this.#sightings.get(address)?.clusterId);
    return endpoints.length === 1 ? [] : endpoints.filter(isUnknown);
  }

  /** Forgets the addresses of removed members. An advertised address such as localhost counts only if it is in use. */
  #updateMembers(): void {
    const { rotation, endpoints } = this.#deps;
    if (this.#advertised === rotation.discovered || this.#opening !== undefined) return;
    this.#advertised = rotation.discovered;
    for (const address of [...endpoints, ...this.#members.keys()]) {
      if (this.#advertised.includes(address)) this.#members.set(address, true);
      else if (this.#members.get(address) === true) this.#members.delete(address);
    }
  }

  /** Concurrent calls share one probe. */
  #probe(address: string, connection = this.#deps.connections.to(address)): Promise<void> {
    const shared = this.#probes.get(connection);
    if (shared !== undefined) return shared;
    const pending = this.#deps.probe(connection).then((result) => {
      if (result === undefined) this.#sightings.delete(address);
      else this.#sightings.set(address, { address, ...result });
      // A stale member without a leader must not decide the cluster of a first connection.
      if (result?.clusterId !== undefined && (result.hasLeader || this.#clusterId !== undefined))
        this.accepts(connection, result.clusterId);
      this.#probes.delete(connection);
    });
    this.#probes.set(connection, pending);
    void pending.finally(connection.hold());
    return pending;
  }

  /** Follows the cluster that has replaced the client's, or else reports that `address` has sent the ID `seen`. */
  async #survey(address: string, seen: bigint): Promise<void> {
    const { clock, logger, isPassive } = this.#deps;
    const own = this.#clusterId;
    if (own === undefined || isPassive === true || clock.now() < this.#surveyAt) return;
    const startedAt = clock.now();
    if (this.sessions.size === 0) {
      this.#surveyAt = Infinity;
      const next = await this.#findSuccessor(own, address);
      this.#surveyAt = clock.now() + SURVEY_INTERVAL_MS;
      if (next !== own) return this.use(next);
    }
    const isOwnServing =
      this.sessions.size > 0 ||
      this.#respondedAt > startedAt ||
      [...this.#sightings.values()].some(({ clusterId, hasLeader }) => clusterId === own && hasLeader);
    // The client may yet follow a successor, or any cluster that takes the addresses of its own.
    const level = isOwnServing && successionOf(seen, own) === undefined ? 'error' : 'warn';
    if (this.#reported.get(address) === `${level} ${seen}`) return;
    this.#reported.set(address, `${level} ${seen}`);
    const skipping = `skipping ${address}: it belongs to ${nameOf(seen)}, but this client uses ${nameOf(own)}`;
    logger[level](`${skipping}. ${ADVICE[level]}`);
  }

  async #findSuccessor(own: bigint, trigger: string): Promise<bigint> {
    const { endpoints, rotation, clock, connections } = this.#deps;
    const startedAt = clock.now();
    this.#updateMembers();
    let addresses = [...new Set([trigger, ...endpoints, ...rotation.discovered])];
    let probed = addresses;
    const possibleBalancers = new Set([trigger, ...endpoints, ...rotation.balancers]);
    for (let round = 1; ; round += 1) {
      await pause(clock, ROUND_PAUSE_MS, undefined);
      await Promise.all(probed.map((address) => this.#probe(address)));
      if (this.#respondedAt > startedAt) return own;
      const sightings = addresses
        .flatMap((address) => this.#sightings.get(address) ?? [])
        // Where a proxy or a login blocks the probe, the latest response is the only evidence.
        .map((one) => (one.hasLeader ? { ...one, clusterId: one.clusterId ?? this.#seen.get(one.address) } : one));
      const next = nextCluster({ clusterId: own, endpoints, memberAddresses: [...this.#members.keys()] }, sightings);
      if (next === own || round === SURVEY_ROUNDS) return next;
      addresses = sightings.map(({ address }) => address);
      // Any other address leads to one member, which is slow to accept connections while it starts.
      probed = addresses.filter((address) => possibleBalancers.has(address));
      for (const address of probed) connections.to(address).retire();
    }
  }
}

function nameOf(clusterId: bigint): string {
  return `cluster ${formatId(clusterId)}`;
}
