/** One member of a test cluster: its disk, which survives restarts, and the real services that run on it. */
import { FEATURE_LEVEL } from '../server/lib/feature-level.ts';
import { silentLogger as logger } from '../server/lib/logger.ts';
import type { Random } from '../server/lib/random.ts';
import { Tokens } from '../server/member/auth/tokens.ts';
import type { Diagnosis } from '../server/member/diagnosis/diagnosis.ts';
import { TransportTap } from '../server/member/diagnosis/transport-tap.ts';
import { KvMember } from '../server/member/kv-member.ts';
import { createMemberServices } from '../server/member/member-services.ts';
import { rebuildState } from '../server/node/apply/rebuild.ts';
import { replayCommitted } from '../server/node/apply/replay.ts';
import type { NodeObserver } from '../server/node/node-deps.ts';
import type { NodeOptions } from '../server/node/options.ts';
import { RaftNode } from '../server/node/raft-node.ts';
import type { NodeId } from '../server/raft/types.ts';
import { InProcessServer } from '../server/rpc/call/in-process.ts';
import { RequestLimiter } from '../server/rpc/call/request-limiter.ts';
import { type ClientServices, registerClientServices } from '../server/rpc/client-services.ts';
import { Stats } from '../server/stats/stats.ts';
import type { MemberStore } from '../server/storage/member-store.ts';
import { openMemberStore } from '../server/storage/open-member-store.ts';
import type { TestMember } from './api.ts';
import type { MemberProcess, PeerNetwork } from './peer-network.ts';
import type { Scheduler } from './scheduler.ts';
import type { Timeline } from './timeline.ts';
import { drawCrash, VirtualDisk } from './virtual/disk.ts';
import { between, streamOf } from './virtual/draws.ts';
import { SimIdentityFile } from './virtual/identity-file.ts';
import { plainDiagnosis } from './virtual/plain-diagnosis.ts';
import { plainSecrets as secrets } from './virtual/plain-secrets.ts';
import type { SimProcess } from './virtual/process.ts';

export interface MemberDeps {
  readonly seed: number;
  readonly ids: readonly NodeId[];
  readonly scheduler: Scheduler;
  readonly timeline: Timeline;
  readonly peers: PeerNetwork;
  readonly newProcess: () => SimProcess;
  /** Called when a member's process has ended, so that its clients' connections break. */
  readonly onEnded: (process: SimProcess) => void;
}

/** The services of a member that has started. */
export interface Serving {
  readonly process: SimProcess;
  readonly node: RaftNode;
  readonly store: MemberStore;
  readonly server: InProcessServer;
  readonly services: ClientServices;
  readonly diagnosis: Diagnosis;
  /** Resolves when the cluster has stored this member's client URL. */
  readonly published: Promise<void>;
}

const NODE_OPTIONS: NodeOptions = {
  // The election timeout is the server's default. Heartbeats are rarer, because they cause most of the CPU time.
  heartbeatMs: 250,
  electionMs: 1_000,
  // A short log saves memory. A member that was down for longer catches up from a snapshot.
  snapshotCount: 500,
  snapshotCatchUpEntries: 250,
  checkInvariants: false,
};
/** The server's defaults. */
const LIMITS = { maxRequestBytes: 1_572_864, maxTxnOps: 128, watchProgressIntervalMs: 600_000 } as const;
const TOKEN_TTL_MS = 300_000;
/** The virtual time that a start or a shutdown may take. */
const CHANGE_MS_MAX = 60_000;

export class MemberHost implements TestMember {
  readonly name: string;
  readonly address: string;
  /** Undefined while the member is down or still starting. */
  serving: Serving | undefined;
  readonly #deps: MemberDeps;
  readonly #random: Random;
  readonly #disk: VirtualDisk;
  readonly #identityFile = new SimIdentityFile();
  #current: MemberProcess | undefined;
  #started: Promise<void> = Promise.resolve();
  readonly id: NodeId;

  constructor(id: NodeId, deps: MemberDeps) {
    this.id = id;
    this.name = `m${id}`;
    this.address = `${this.name}:2379`;
    this.#deps = deps;
    this.#random = streamOf(deps.seed, this.name);
    const none = (): undefined => undefined;
    const behavior = {
      writeMs: () => between(this.#random, 0.05, 0.2),
      syncMs: () => between(this.#random, 0.5, 2),
      readMs: () => 0.2,
      writeError: none,
      syncError: none,
      reached: none,
      readOvertaken: none,
    };
    const random = streamOf(deps.seed, `disk of ${this.name}`);
    this.#disk = new VirtualDisk({ time: deps.scheduler.time, behavior, random });
  }

  get process(): SimProcess | undefined {
    return this.#current?.process;
  }
  get isRunning(): boolean {
    return this.#current !== undefined;
  }

  async crash(): Promise<void> {
    this.kill();
    await this.#deps.scheduler.advance(0);
  }

  async stop(): Promise<void> {
    const { scheduler } = this.#deps;
    const current = this.#current;
    if (current === undefined) return;
    const stop = async (): Promise<void> => {
      await this.#started;
      await new Promise<void>((resolve) => current.process.run(resolve));
      const { serving } = this;
      serving?.server.drain();
      await Promise.all([serving?.node.handOver(), serving?.services.stop()]);
      await serving?.node.stop();
      // Like a real member, let the final statuses of the streams leave before the connections close.
      await new Promise<void>((resolve) => current.process.setTimer(resolve, 1));
    };
    await scheduler.advanceUntil(stop(), CHANGE_MS_MAX);
    if (this.#current === current) this.#end(current, 'stops');
    await scheduler.advance(0);
  }

  async restart(): Promise<void> {
    this.start();
    await this.#deps.scheduler.advanceUntil(this.#started, CHANGE_MS_MAX);
    await this.#deps.scheduler.advance(0);
  }

  kill(): void {
    if (this.#current === undefined) return;
    this.#end(this.#current, 'crashes');
    this.#disk.crash(drawCrash(this.#random));
  }

  start(): void {
    if (this.#current !== undefined) return;
    const { scheduler, timeline, peers, newProcess } = this.#deps;
    if (scheduler.time.now > 0) timeline.add(`${this.name} restarts`);
    this.#current = peers.processStarted(this.id, newProcess());
    this.#started = this.#boot(this.#current).catch((error: unknown) => scheduler.fail(error));
  }

  #end(current: MemberProcess, how: string): void {
    const { timeline, peers, onEnded } = this.#deps;
    timeline.add(`${this.name} ${how}`);
    current.process.end();
    this.#current = undefined;
    this.serving = undefined;
    peers.processEnded(current);
    onEnded(current.process);
  }

  async #boot(current: MemberProcess): Promise<void> {
    const { ids, peers, scheduler, timeline } = this.#deps;
    const { process } = current;
    const clock = process;
    const random = this.#random;
    const clusterId = 1n;
    const fail = (cause: unknown): void => scheduler.fail(new Error(`${this.name} failed`, { cause }));
    const store = await openMemberStore({
      ...this.#disk.mount(process),
      onFailure: fail,
      identityFile: this.#identityFile.as(process, this.#disk),
      identity: { clusterId, memberId: this.id },
      bootstrap: {
        conf: { voters: ids, learners: [] },
        members: ids.map((id) => ({ id, name: `m${id}`, peerUrls: [`http://m${id}:2380`], clientUrls: [] })),
      },
    });
    const stored = await store.load();
    const machine = await rebuildState(store);
    // The member may have crashed after it stored a commit index, and before any member applied those entries.
    const replayObserver: Pick<NodeObserver, 'applying' | 'applied'> = {
      applying: () => undefined,
      applied: ({ kind }, { grantNames, events }) => {
        if (grantNames !== undefined) timeline.locksChanged(machine, grantNames, kind);
        timeline.keysChanged(events);
      },
    };
    const replay = { store, machine, knownLevel: FEATURE_LEVEL, observer: replayObserver };
    const loaded = await replayCommitted(stored, replay);
    const transport = new TransportTap(peers.transportOf(current));
    const observer: NodeObserver = {
      applying: () => undefined,
      renewed: () => undefined,
      applied: ({ kind }, { grantNames }) => {
        if (grantNames !== undefined) timeline.locksChanged(node.machine, grantNames, kind);
      },
    };
    const node: RaftNode = new RaftNode({
      store,
      transport,
      observer,
      logger,
      clock,
      random,
      options: NODE_OPTIONS,
      loaded,
      machine,
      rebuild: () => rebuildState(store),
    });
    node.onEvents((events) => timeline.keysChanged(events));
    node.onLeadershipChange(({ leader, term }) => {
      if (leader === this.id) timeline.leaderElected(this.name, term);
    });
    void node.fatal.then(({ error }) => fail(error));
    const { electionMs } = NODE_OPTIONS;
    const kv = new KvMember(node, store, clock, clusterId);
    const { leases, sessions, grants, auth } = createMemberServices({
      node,
      kv,
      clusterId,
      electionMs,
      secrets,
      tokens: new Tokens({ secrets, ttlMs: TOKEN_TTL_MS }),
      clock,
      random,
      logger,
    });
    const stats = new Stats(clock);
    const diagnosis = plainDiagnosis({ node, store, kv, transport, stats, clock, clusterId, electionMs });
    const server = new InProcessServer(clock);
    const services = registerClientServices(server.methods, new RequestLimiter(), {
      member: kv,
      watches: kv,
      keyspace: kv.keyspace,
      leases,
      sessions,
      grants,
      auth,
      diagnosis,
      electionMs,
      clock,
      random,
      logger,
      ...LIMITS,
    });
    await node.start();
    if (process.isEnded) return;
    const published = kv.admin.publish(this.name, [`http://${this.address}`]);
    this.serving = { process, node, store, server, services, diagnosis, published };
  }
}
