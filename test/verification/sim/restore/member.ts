/** A member of a restore drill. It is no host of the `World`, whose checks assume that a disk never returns to a copy. */
import { restoreMember } from '../../../../server/backup/restore-member.ts';
import { FEATURE_LEVEL } from '../../../../server/lib/feature-level.ts';
import { silentLogger } from '../../../../server/lib/logger.ts';
import { NodeGrantMember } from '../../../../server/member/grant-member.ts';
import { KvMember } from '../../../../server/member/kv-member.ts';
import { rebuildState } from '../../../../server/node/apply/rebuild.ts';
import { replayCommitted } from '../../../../server/node/apply/replay.ts';
import { diskFailure, type Fatal } from '../../../../server/node/fatal.ts';
import { termFloorAt } from '../../../../server/node/options.ts';
import type { PeerMessage } from '../../../../server/node/ports.ts';
import { RaftNode } from '../../../../server/node/raft-node.ts';
import { LeasedKeys } from '../../../../server/state/lease/leased-keys.ts';
import { LAST_RESERVED } from '../../../../server/state/model/caller.ts';
import type { MemberRecord } from '../../../../server/state/model/result.ts';
import { MemoryIdentityFile } from '../../../../server/storage/data-dir/identity.ts';
import { BoltReader } from '../../../../server/storage/etcd-snapshot/bolt-reader.ts';
import { openMemberStore } from '../../../../server/storage/open-member-store.ts';
import type { MemberProcess, PeerNetwork } from '../../../../testing/peer-network.ts';
import { drawCrash, VirtualDisk } from '../../../../testing/virtual/disk.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { SimProcess } from '../../../../testing/virtual/process.ts';
import { drawSegmentSizes } from '../plan/draw-segment-sizes.ts';
import { CLUSTER_ID, type World } from '../world/world.ts';

const START_DATE = Date.UTC(2027, 0);

export interface MemberDeps {
  readonly world: World;
  readonly peers: PeerNetwork;
  readonly voters: readonly bigint[];
  readonly isLost: (message: PeerMessage) => boolean;
  readonly onFatal: (member: RestoredMember, fatal: Fatal) => void;
}

function newVolume({ time, conditions, plan: { seed } }: World, id: bigint): VirtualDisk {
  const behavior = conditions.behaviorOf(id, () => undefined);
  const random = streamOf(seed, `disk contents ${id} ${time.now}`);
  return new VirtualDisk({ time, behavior, random, segmentSizes: drawSegmentSizes(seed) });
}

export class RestoredMember {
  running:
    | { readonly node: RaftNode; readonly kv: KvMember; readonly grants: NodeGrantMember; readonly clock: SimProcess }
    | undefined;
  readonly #deps: MemberDeps;
  readonly #identityFile = new MemoryIdentityFile();
  #volume: VirtualDisk;
  #current: MemberProcess | undefined;
  readonly id: bigint;

  constructor(id: bigint, deps: MemberDeps) {
    this.id = id;
    this.#deps = deps;
    this.#volume = newVolume(deps.world, id);
  }

  /** Copies the disk, and returns a function that ends the member and restores the copy. */
  copy(): () => void {
    const copy = newVolume(this.#deps.world, this.id);
    copy.log.copyFrom(this.#volume.log);
    copy.state.copyFrom(this.#volume.state);
    return () => {
      this.kill();
      this.#volume = copy;
    };
  }

  async backUp(): Promise<Buffer> {
    if (this.running === undefined) throw new Error(`m${this.id} is not running`);
    const reader = await this.running.kv.admin.openBackup();
    const pieces: Buffer[] = [];
    for await (const piece of reader.pieces) pieces.push(piece);
    await reader.close();
    return Buffer.concat(pieces);
  }

  /** Fills the empty disk from a backup, as the only member of a new cluster. */
  async restore(file: Buffer): Promise<void> {
    const process = this.#newProcess();
    const leased = new LeasedKeys();
    await restoreMember({
      backup: new BoltReader((position, bytes) => file.subarray(position, position + bytes)),
      newDisk: () => this.#volume.mount(process),
      refuseLocked: () => Promise.resolve(),
      identityFile: this.#identityFile,
      identity: { clusterId: CLUSTER_ID, memberId: this.id },
      members: [recordOf(this.id)],
      pendingRestore: { name: '', peerUrls: [], restoreId: 'r', others: [], waitsFor: 'none', isImport: false },
      clear: () => Promise.resolve(),
      newKey: () => 'key',
      attachLease: (key, lease) => leased.attach(key, lease),
      lastReservedId: LAST_RESERVED,
      nowMs: START_DATE + Math.floor(this.#deps.world.time.nowMs),
    });
    process.end();
  }

  kill(): void {
    if (this.#current === undefined) return;
    this.#current.process.end();
    const { plan, time } = this.#deps.world;
    this.#volume.crash(drawCrash(streamOf(plan.seed, `crash ${this.id} ${time.now}`)));
    this.#deps.peers.processEnded(this.#current);
    this.#current = this.running = undefined;
  }

  async start(): Promise<void> {
    const { world, peers, voters, isLost, onFatal } = this.#deps;
    world.trace.line(`m${this.id} starts`);
    const clock = this.#newProcess();
    this.#current = peers.processStarted(this.id, clock);
    const transport = peers.transportOf(this.#current);
    const store = await openMemberStore({
      ...this.#volume.mount(clock),
      onFailure: (error) => onFatal(this, diskFailure(error)),
      identityFile: this.#identityFile,
      identity: { clusterId: CLUSTER_ID, memberId: this.id },
      bootstrap: {
        conf: { voters, learners: [] },
        members: voters.map(recordOf),
      },
    });
    const stored = await store.load();
    const machine = await rebuildState(store);
    const loaded = await replayCommitted(stored, { store, machine, knownLevel: FEATURE_LEVEL });
    const node = new RaftNode({
      store,
      loaded,
      clock,
      machine,
      rebuild: () => rebuildState(store),
      transport: { ...transport, send: (to, message) => (isLost(message) ? undefined : transport.send(to, message)) },
      random: streamOf(world.plan.seed, `member ${this.id} ${world.time.now}`),
      logger: silentLogger,
      options: {
        ...world.nodeOptions(),
        snapshotCatchUpEntries: world.plan.snapshotCount >> 1,
        termFloor: termFloorAt(START_DATE + world.time.nowMs),
      },
    });
    void node.fatal.then((fatal) => onFatal(this, fatal));
    await node.start();
    const grants = new NodeGrantMember({ node, clock, clusterId: CLUSTER_ID });
    this.running = { node, clock, grants, kv: new KvMember(node, store, clock, CLUSTER_ID) };
  }

  #newProcess(): SimProcess {
    return new SimProcess(this.#deps.world.time, { ran: () => undefined }, { rate: 1000, start: 0 });
  }
}

function recordOf(id: bigint): MemberRecord {
  return { id, name: `m${id}`, peerUrls: [`http://m${id}:2380`], clientUrls: [] };
}
