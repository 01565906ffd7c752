/**
 * An in-process cluster for tests: the real node, state machine and store on in-memory disks, a virtual clock and a
 * simulated network. Tests can drop, duplicate and delay messages, cut links, fail disks, and pause or crash members.
 */
import type { HeapAccount } from '../../../server/lib/heap-account.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { seededRandom } from '../../../server/lib/random.ts';
import { Stats } from '../../../server/stats/stats.ts';
import type { NodeDiagnosis } from '../../../server/member/diagnosis/node-diagnosis.ts';
import { TransportTap } from '../../../server/member/diagnosis/transport-tap.ts';
import { KvMember } from '../../../server/member/kv-member.ts';
import { Tokens } from '../../../server/member/auth/tokens.ts';
import { type Features, FEATURES, type NodeOptions } from '../../../server/node/options.ts';
import type { OutgoingSnapshot, PeerMessage, PeerReceiver, PeerTransport } from '../../../server/node/ports.ts';
import { diskFailure, type Fatal } from '../../../server/node/fatal.ts';
import { RaftNode } from '../../../server/node/raft-node.ts';
import { rebuildState } from '../../../server/node/apply/rebuild.ts';
import { replayCommitted } from '../../../server/node/apply/replay.ts';
import { createMemberServices, type MemberServices } from '../../../server/member/member-services.ts';
import { MemoryIdentityFile } from '../../../server/storage/data-dir/identity.ts';
import type { LoadedMember, MemberStore } from '../../../server/storage/member-store.ts';
import { openMemberStore } from '../../../server/storage/open-member-store.ts';
import type { StoreDisk } from '../../../server/storage/store-disk.ts';
import { type ClockProcess, VirtualClock } from './virtual-clock.ts';
import { plainDiagnosis } from '../../../testing/virtual/plain-diagnosis.ts';
import { CrashDisk, type DiskStep, engineFiles } from '../storage/crash-disk.ts';
import { plainSecrets } from '../../../testing/virtual/plain-secrets.ts';

export const TEST_OPTIONS: NodeOptions = {
  heartbeatMs: 100,
  electionMs: 1000,
  snapshotCount: 10_000,
  snapshotCatchUpEntries: 5_000,
  checkInvariants: true,
};

export interface RunningMember extends MemberServices {
  readonly node: RaftNode;
  readonly kv: KvMember;
  /** Its periodic checks run only after a test calls `start`. */
  readonly diagnosis: NodeDiagnosis;
  readonly stats: Stats;
  readonly store: MemberStore;
  /** The data that the member loaded from disk at startup. Its applied index includes the replayed log entries. */
  readonly loaded: LoadedMember;
  /** The number of committed entries that the stored state lacked at startup. */
  readonly replayed: number;
  /** The member's own view of the virtual clock, which can be paused. */
  readonly process: ClockProcess;
}

/** Hooks on one member's disk that tests can replace. They persist across restarts. */
export interface DiskProbe {
  /** Awaited before a write of the log, which is synced, and before a batch of the state, which is not. */
  beforeWrite: (sync: boolean) => Promise<void> | void;
  /** Awaited before a write of the log, and before a flush of the state. */
  beforeSync: () => Promise<void> | void;
}

export interface ClusterOptions extends Partial<NodeOptions> {
  /** Lets several clusters share one clock. */
  readonly clock?: VirtualClock;
  readonly clusterId?: bigint;
  /** Wraps or replaces the engine and the log's folder at each start of a member. */
  readonly wrapDisk?: (mounted: StoreDisk, id: bigint) => StoreDisk;
  readonly seed?: number;
}

export interface Envelope {
  readonly from: bigint;
  readonly to: bigint;
  readonly message: PeerMessage;
}

/** A snapshot transfer in progress. Rejecting `broken` fails it at both ends. */
interface Transfer {
  readonly from: bigint;
  readonly to: bigint;
  readonly broken: PromiseWithResolvers<never>;
}

interface Receiver {
  readonly receiver: PeerReceiver;
  readonly process: ClockProcess;
  /** The highest feature level that the member supports. */
  readonly level: number;
  readonly stats: Stats;
}

const CLUSTER_ID = 77n;
const LATENCY_MS = 1;
const noop = (): void => undefined;

async function runProbe(probe: DiskProbe, step: DiskStep): Promise<void> {
  if (step === 'append' || step === 'write') await probe.beforeWrite(step === 'append');
  if (step === 'append' || step === 'flush') await probe.beforeSync();
}

export class NodeCluster {
  readonly clock: VirtualClock;
  readonly ids: readonly bigint[];
  readonly fatals: ({ readonly id: bigint } & Fatal)[] = [];
  /**
   * Returns the delivery delay of each copy of a message, in ms. An empty list drops it, and two delays duplicate it.
   */
  network: (envelope: Envelope) => readonly number[] = () => [LATENCY_MS];
  /** Called before each snapshot chunk reaches the receiver. */
  onChunk: (from: bigint, to: bigint, sequence: number) => Promise<void> | void = noop;
  /** Called before a member rebuilds its state from an installed snapshot. */
  onRebuild: (id: bigint) => Promise<void> | void = noop;
  /**
   * Inputs for the diagnosis: why `from` cannot reach `to`, and how long a member's disk operation has been pending.
   */
  problemOf: (from: bigint, to: bigint) => string | undefined = () => undefined;
  diskCallMsOf: (id: bigint) => number = () => 0;
  /** Returns the features of the release that a member runs after its next start. */
  releaseOf: (id: bigint) => Features = () => FEATURES;
  /** Returns the heap of a member after its next start. By default, no heap is limited. */
  heapOf: (id: bigint) => HeapAccount | undefined = () => undefined;
  /** The members whose data directory counts as damaged. */
  readonly damaged = new Set<bigint>();
  readonly #nodeOptions: NodeOptions;
  readonly #wrapDisk: (mounted: StoreDisk, id: bigint) => StoreDisk;
  readonly #seed: number;
  readonly #clusterId: bigint;
  readonly #disks = new Map<bigint, CrashDisk>();
  readonly #probes = new Map<bigint, DiskProbe>();
  readonly #identities = new Map<bigint, MemoryIdentityFile>();
  readonly #running = new Map<bigint, RunningMember>();
  /** The message receiver of each running member. */
  readonly #receivers = new Map<bigint, Receiver>();
  /** Directed links that drop all messages, as "from>to". */
  readonly #cut = new Set<string>();
  readonly #transfers = new Set<Transfer>();

  constructor(size: number, { wrapDisk, seed = 1, clock, clusterId, ...options }: ClusterOptions = {}) {
    this.clock = clock ?? new VirtualClock();
    this.#clusterId = clusterId ?? CLUSTER_ID;
    this.ids = Array.from({ length: size }, (_, place) => BigInt(place + 1));
    this.#nodeOptions = { ...TEST_OPTIONS, ...options };
    this.#wrapDisk = wrapDisk ?? ((mounted) => mounted);
    this.#seed = seed;
  }

  /** Starts or restarts a member. One that is not an initial member waits until the cluster adds it. */
  async start(id: bigint): Promise<RunningMember> {
    const clusterId = this.#clusterId;
    const process = this.clock.process();
    const features = this.releaseOf(id);
    const identityFile = this.identityFile(id);
    const store = await openMemberStore({
      ...this.#wrapDisk(this.disk(id).mount(engineFiles(() => this.damaged.has(id))), id),
      identityFile,
      identity: { clusterId, memberId: id },
      bootstrap: {
        conf: { voters: this.ids.includes(id) ? this.ids : [], learners: [] },
        members: this.ids.map((member) => ({ id: member, name: `m${member}`, peerUrls: [], clientUrls: [] })),
      },
      knownLevel: features.known,
      onFailure: (error) => void this.fatals.push({ id, ...diskFailure(error) }),
    });
    const stored = await store.load();
    const machine = await rebuildState(store);
    const loaded = await replayCommitted(stored, { store, machine, knownLevel: features.known });
    const replayed = loaded.applied.index - stored.applied.index;
    const stats = new Stats(process);
    const transport = new TransportTap(this.#transport(id, process, features.known, stats));
    const heap = this.heapOf(id);
    const node = new RaftNode({
      heap,
      store,
      loaded,
      machine,
      rebuild: async () => {
        await this.onRebuild(id);
        return rebuildState(store);
      },
      transport,
      clock: process,
      random: seededRandom(this.#seed * 1_000_000 + Number(id) * 1000 + loaded.boot),
      logger: silentLogger,
      options: { ...this.#nodeOptions, features },
    });
    heap?.track(() => node.machine);
    const random = seededRandom(this.#seed * 1_000_000 + Number(id) * 1000 + loaded.boot + 500);
    const { electionMs } = this.#nodeOptions;
    const kv = new KvMember(node, store, process, clusterId);
    const { leases, sessions, grants, auth } = createMemberServices({
      node,
      kv,
      random,
      electionMs,
      clock: process,
      clusterId,
      secrets: plainSecrets,
      tokens: new Tokens({ secrets: plainSecrets, ttlMs: 300_000 }),
      logger: silentLogger,
    });
    const diagnosis = plainDiagnosis({
      node,
      store,
      kv,
      transport,
      stats,
      electionMs,
      clock: process,
      clusterId,
      problemOf: (peer) => this.problemOf(id, peer),
      diskCallMs: () => this.diskCallMsOf(id),
    });
    const member = { node, kv, leases, sessions, grants, auth, diagnosis, stats, store, loaded, replayed, process };
    this.#running.set(id, member);
    void node.fatal.then((fatal) => this.fatals.push({ id, ...fatal }));
    await node.start();
    return member;
  }

  async startAll(): Promise<void> {
    for (const id of this.ids) if (!this.#running.has(id)) await this.start(id);
  }

  /** Simulates a crash of one member. The state's unflushed batches are lost, except the first `keepUnflushed`. */
  crash(id: bigint, keepUnflushed = 0): void {
    this.#running.get(id)?.process.end();
    this.#running.delete(id);
    this.#receivers.delete(id);
    this.#breakTransfers(({ from, to }) => from === id || to === id);
    this.#disks.set(id, this.disk(id).crash({ keepUnflushed }));
  }

  /** Stops a member gracefully and waits until it has stopped. */
  async stop(id: bigint): Promise<void> {
    await this.run(this.member(id).node.stop());
    this.remove(id);
  }

  /** Removes a stopped member from `running`. */
  remove(id: bigint): void {
    this.#running.get(id)?.process.end();
    this.#running.delete(id);
  }

  async stopAll(): Promise<void> {
    for (const id of [...this.#running.keys()]) await this.stop(id);
  }

  pause(id: bigint): void {
    this.#running.get(id)?.process.pause();
  }
  resume(id: bigint): void {
    this.#running.get(id)?.process.resume();
  }

  disk(id: bigint): CrashDisk {
    const known = this.#disks.get(id);
    if (known !== undefined) return known;
    const probe = this.probe(id);
    const disk = new CrashDisk((step) => runProbe(probe, step));
    this.#disks.set(id, disk);
    return disk;
  }

  identityFile(id: bigint): MemoryIdentityFile {
    const file = this.#identities.get(id) ?? new MemoryIdentityFile();
    this.#identities.set(id, file);
    return file;
  }

  /** Copies a member's disk, and returns a function that restores the copy while the member is down. */
  copyDisk(id: bigint): () => void {
    const content = this.disk(id).copy();
    return () => void this.#disks.set(id, content.copy());
  }

  probe(id: bigint): DiskProbe {
    const probe = this.#probes.get(id) ?? { beforeWrite: noop, beforeSync: noop };
    this.#probes.set(id, probe);
    return probe;
  }

  member(id: bigint): RunningMember {
    const member = this.#running.get(id);
    if (member === undefined) throw new Error(`member ${id} does not run`);
    return member;
  }

  get running(): readonly RunningMember[] {
    return [...this.#running.values()];
  }

  /** Reports the exit of a crashed member to the other members, as their transports would. */
  reportExit(id: bigint): void {
    for (const to of this.#receivers.keys()) this.#deliver(id, to, (receiver) => receiver.exited(id));
  }

  cutOneWay(from: bigint, to: bigint): void {
    this.#cut.add(`${from}>${to}`);
    this.#breakTransfers((transfer) => transfer.from === from && transfer.to === to);
  }
  cut(a: bigint, b: bigint): void {
    this.#cut.add(`${a}>${b}`).add(`${b}>${a}`);
    this.#breakTransfers(({ from, to }) => (from === a && to === b) || (from === b && to === a));
  }
  heal(): void {
    this.#cut.clear();
  }
  isolate(id: bigint): void {
    for (const other of this.ids) if (other !== id) this.cut(id, other);
  }

  /** Returns the leader with the highest term, if there is one. */
  leader(): RunningMember | undefined {
    return this.running
      .filter(({ node }) => node.status().role === 'leader')
      .sort((a, b) => b.node.core.term - a.node.core.term)[0];
  }

  async untilLeader(): Promise<RunningMember> {
    await this.until(() => (this.leader()?.node.status().commitIndex ?? 0) > 0);
    const leader = this.leader();
    if (leader === undefined) throw new Error('no leader');
    return leader;
  }

  followers(): readonly RunningMember[] {
    const leader = this.leader();
    return this.running.filter((member) => member !== leader);
  }

  async until(holds: () => boolean, maxMs = 20_000): Promise<void> {
    for (let waited = 0; waited < maxMs; waited += 5) {
      if (holds()) return;
      await this.clock.advance(5);
    }
    throw new Error(`does not hold after ${maxMs} virtual ms: ${holds.toString()}`);
  }

  /** Advances virtual time until `work` settles. */
  async run<T>(work: Promise<T>, maxMs = 30_000): Promise<T> {
    let isDone = false;
    const done = work.finally(() => {
      isDone = true;
    });
    done.catch(noop);
    await this.clock.settle();
    for (let waited = 0; !isDone && waited < maxMs; waited += 1) await this.clock.advance(1);
    if (!isDone) throw new Error(`not settled in ${maxMs} virtual ms`);
    return done;
  }

  /** Advances time until all running members know a leader and have applied the same complete log. */
  async quiet(maxMs = 20_000): Promise<void> {
    await this.until(() => {
      const points = this.running.map(({ node }) => node.status());
      const last = points[0]?.lastIndex;
      return (
        points.every(({ appliedIndex, lastIndex }) => appliedIndex === lastIndex && lastIndex === last) &&
        this.running.every(({ node }) => node.leader !== 0n && node.isServing)
      );
    }, maxMs);
  }

  #transport(from: bigint, process: ClockProcess, level: number, stats: Stats): PeerTransport {
    return {
      start: async (receiver) => {
        this.#receivers.set(from, { receiver, process, level, stats });
      },
      send: (to, message) => {
        if (process.isEnded || this.#cut.has(`${from}>${to}`)) return;
        for (const delay of this.network({ from, to, message })) {
          this.clock.setTimer(() => this.#deliver(from, to, (receiver) => receiver.receive(from, message)), delay);
        }
      },
      levelOf: (to) => (this.#cut.has(`${from}>${to}`) ? undefined : this.#receivers.get(to)?.level),
      sendSnapshot: (to, snapshot) => this.#sendSnapshot(from, to, snapshot),
      stop: async () => {
        if (this.#receivers.get(from)?.process !== process) return;
        this.#receivers.delete(from);
        this.#breakTransfers((transfer) => transfer.from === from || transfer.to === from);
      },
    };
  }

  #deliver(from: bigint, to: bigint, take: (receiver: PeerReceiver) => void): void {
    const target = this.#receivers.get(to);
    if (target === undefined || this.#cut.has(`${from}>${to}`)) return;
    target.process.run(() => {
      target.stats.peers.of(from).lastContactAt = target.process.now();
      take(target.receiver);
    });
  }

  /** Transfers a snapshot. A broken link fails it at both ends, even if only the response is lost. */
  async #sendSnapshot(from: bigint, to: bigint, snapshot: OutgoingSnapshot): Promise<number> {
    const target = this.#receivers.get(to);
    if (target === undefined || this.#cut.has(`${from}>${to}`)) throw new Error('unreachable');
    const transfer = { from, to, broken: Promise.withResolvers<never>() };
    const { promise: broken } = transfer.broken;
    broken.catch(noop);
    this.#transfers.add(transfer);
    const onChunk = (sequence: number): Promise<void> | void => this.onChunk(from, to, sequence);
    async function* chunks(): AsyncGenerator<Buffer> {
      for (let sequence = 0; ; sequence += 1) {
        const chunk = await Promise.race([snapshot.nextChunk(), broken]);
        if (chunk === undefined) return;
        await Promise.race([onChunk(sequence), broken]);
        yield chunk;
      }
    }
    try {
      const received = target.receiver.receiveSnapshot({ from, term: snapshot.term, chunks: chunks() });
      return await Promise.race([received, broken]);
    } finally {
      this.#transfers.delete(transfer);
    }
  }

  #breakTransfers(isBroken: (transfer: Transfer) => boolean): void {
    for (const transfer of this.#transfers) if (isBroken(transfer)) transfer.broken.reject(new Error('broken'));
  }
}
