/**
 * Keeps a client on one cluster. When a probe or a response shows another cluster ID, a survey probes all endpoints at
 * once, and `chooseCluster` decides. The client's own traffic triggers the probes, so no timer keeps a process alive.
 */
import { chooseCluster } from '../../core/cluster-choice.js';
import { QuorateError } from '../../core/quorate-error.js';
import type { Clock } from '../../lib/clock.js';
import { pause, waitAtMost } from '../waiting.js';
import type { ProbeResult } from './probe.js';

/**
 * Once an endpoint has responded, `connect` waits for silent endpoints as long again as that took, within these limits.
 * Later responses still count.
 */
const CONNECT_GRACE_MIN_MS = 200;
const CONNECT_GRACE_MAX_MS = 1_000;
/** The minimum interval between the probes of an endpoint that is down. */
const REPROBE_MS = 5_000;
/** The minimum interval between surveys during a conflict. */
const RESURVEY_MS = 1_000;
/** How long a survey waits for a member to get a leader, so that an election does not make its cluster look replaced. */
const ELECTION_MS = 2_000;
const ELECTION_POLL_MS = 250;

export interface ClusterGuardDeps {
  readonly addresses: readonly string[];
  readonly clock: Clock;
  readonly probe: (address: string) => Promise<ProbeResult>;
  /** Returns whether the endpoint has sent any bytes, which shows that its probe is only slow. */
  readonly hasResponded: (address: string) => boolean;
  /** Called with the description of a conflict when it begins, and with undefined when it ends. */
  readonly onConflict: (detail: string | undefined) => void;
}

/** A cluster ID that the member at `address` has sent. */
interface Sighting {
  readonly address: string;
  readonly clusterId: bigint;
}

export class ClusterGuard {
  /** Called after each survey, so that open streams can end if their cluster is no longer allowed. */
  readonly listeners = new Set<() => void>();
  /** The open session streams whose handshake has named the client's cluster. */
  readonly sessions = new Set<object>();
  readonly #deps: ClusterGuardDeps;
  readonly #createdAt: number;
  #clusterId: bigint | undefined;
  #conflict: string | undefined;
  /** The addresses that need no further probe until a connection fails. */
  readonly #verified = new Set<string>();
  readonly #probes = new Map<string, Promise<void>>();
  #survey: Promise<void> | undefined;
  /** When `poll` next sends probes. Infinity while every endpoint is verified. */
  #dueAt = -Infinity;

  constructor(deps: ClusterGuardDeps) {
    this.#deps = deps;
    this.#createdAt = deps.clock.now();
  }

  /** The cluster that the client uses. Undefined before the first response. */
  get clusterId(): bigint | undefined {
    return this.#clusterId;
  }

  /** Names the clusters and their endpoints while more than one has a quorum. */
  get conflict(): string | undefined {
    return this.#conflict;
  }

  /** The survey in progress, if any. */
  get survey(): Promise<void> | undefined {
    return this.#survey;
  }

  isVerified(address: string): boolean {
    return this.#verified.has(address);
  }

  /** Returns whether a response is from the client's cluster. If not, it starts a survey. */
  accepts(address: string, clusterId: bigint): boolean {
    this.#clusterId ??= clusterId;
    if (clusterId === this.#clusterId) return true;
    this.#startSurvey({ address, clusterId });
    return false;
  }

  /** Records a lost connection. After an outage, any endpoint may belong to another cluster. */
  failed(address: string): void {
    if (this.#conflict !== undefined || !this.#verified.has(address)) return;
    this.#verified.clear();
    this.#dueAt = -Infinity;
  }

  /** Sends the probes that are due. */
  poll(): void {
    if (this.#dueAt === Infinity || this.#deps.clock.now() < this.#dueAt) return;
    if (this.#conflict !== undefined) return this.#startSurvey();
    const unverified = this.#deps.addresses.filter((address) => !this.#verified.has(address));
    this.#dueAt = unverified.length === 0 ? Infinity : this.#deps.clock.now() + REPROBE_MS;
    for (const address of unverified) void this.verify(address);
  }

  /** Probes an address unless it is verified. Concurrent calls share one probe. */
  async verify(address: string): Promise<void> {
    if (this.#verified.has(address)) return;
    const pending =
      this.#probes.get(address) ??
      this.#deps.probe(address).then((result) => {
        this.#probes.delete(address);
        if (result === 'unsupported' || (typeof result === 'bigint' && this.accepts(address, result)))
          this.#verified.add(address);
      });
    this.#probes.set(address, pending);
    await pending;
  }

  /** Waits briefly for the probes of all endpoints, and rejects with MULTIPLE_CLUSTERS if they show a conflict. */
  async assertOneCluster(signal: AbortSignal | undefined): Promise<void> {
    const { addresses, clock, hasResponded } = this.#deps;
    const graceMs = Math.min(Math.max(clock.now() - this.#createdAt, CONNECT_GRACE_MIN_MS), CONNECT_GRACE_MAX_MS);
    await waitAtMost(clock, graceMs, Promise.all(addresses.map((address) => this.verify(address))), signal);
    await Promise.all(addresses.filter(hasResponded).map(async (address) => this.#probes.get(address)));
    await this.#survey;
    if (this.#conflict !== undefined)
      throw new QuorateError('MULTIPLE_CLUSTERS', { outcome: 'notApplied', detail: this.#conflict });
  }

  #startSurvey(sighting?: Sighting): void {
    this.#survey ??= this.#findLive(sighting).then((live) => {
      this.#survey = undefined;
      this.#apply(live);
    });
  }

  /** Uses only new probes, because an earlier response may be from a cluster that has been replaced since. */
  async #findLive(sighting: Sighting | undefined): Promise<ReadonlyMap<string, bigint>> {
    const addresses = new Set(this.#deps.addresses);
    if (sighting !== undefined) addresses.add(sighting.address);
    this.#verified.clear();
    const live = new Map<string, bigint>();
    const probes = [...addresses].map(async (address) => {
      const result = await this.#probeThroughElection(address);
      if (typeof result === 'bigint') live.set(address, result);
      // A proxy that blocks the probe must not keep the client from following a replaced cluster.
      else if (result === 'unsupported' && address === sighting?.address) live.set(address, sighting.clusterId);
    });
    await Promise.all(probes);
    return live;
  }

  async #probeThroughElection(address: string): Promise<ProbeResult> {
    const { clock, probe } = this.#deps;
    const giveUpAt = clock.now() + ELECTION_MS;
    for (;;) {
      const result = await probe(address);
      if (result !== 'leaderless' || clock.now() >= giveUpAt) return result;
      await pause(clock, ELECTION_POLL_MS, undefined);
    }
  }

  #apply(live: ReadonlyMap<string, bigint>): void {
    const choice = chooseCluster(live);
    const hadConflict = this.#conflict !== undefined;
    const hasConflict = choice.kind === 'several';
    this.#conflict = choice.kind === 'several' ? choice.detail : undefined;
    this.#dueAt = this.#deps.clock.now() + (hasConflict ? RESURVEY_MS : 0);
    this.#verified.clear();
    if (choice.kind === 'one') {
      this.#clusterId = choice.clusterId;
      for (const address of live.keys()) this.#verified.add(address);
    }
    if (hadConflict !== hasConflict) this.#deps.onConflict(this.#conflict);
    for (const listener of [...this.listeners]) listener();
  }
}
