/** A member of a restore drill. It is no host of the `World`, whose checks assume that a disk never returns to a copy. */
import { silentLogger } from '../../../../server/lib/logger.js';
import { KvMember } from '../../../../server/member/kv-member.js';
import { rebuildState } from '../../../../server/node/apply/rebuild.js';
import type { Fatal } from '../../../../server/node/fatal.js';
import { termFloorAt } from '../../../../server/node/options.js';
import type { PeerMessage } from '../../../../server/node/ports.js';
import { RaftNode } from '../../../../server/node/raft-node.js';
import { MemoryIdentityFile } from '../../../../server/storage/data-dir/identity.js';
import { openMemberStore } from '../../../../server/storage/open-member-store.js';
import type { MemberProcess, PeerNetwork } from '../../../../testing/peer-network.js';
import { VirtualDisk } from '../../../../testing/virtual/disk.js';
import { streamOf } from '../../../../testing/virtual/draws.js';
import { simEngine } from '../../../../testing/virtual/engine.js';
import { SimProcess } from '../../../../testing/virtual/process.js';
import { CLUSTER_ID, type World } from '../world/world.js';

const START_DATE = Date.UTC(2027, 0);

export interface MemberDeps {
  readonly world: World;
  readonly peers: PeerNetwork;
  readonly voters: readonly bigint[];
  readonly isLost: (message: PeerMessage) => boolean;
  readonly onFatal: (member: RestoredMember, fatal: Fatal) => void;
}

class Volume extends VirtualDisk {
  constructor(world: World, id: bigint, source?: Volume) {
    super(
      world.time,
      world.conditions.behaviorOf(id, () => undefined),
    );
    for (const [key, value] of source?.entries('') ?? []) this.set(key, value);
  }
}

export class RestoredMember {
  running: { readonly node: RaftNode; readonly kv: KvMember; readonly clock: SimProcess } | undefined;
  readonly #deps: MemberDeps;
  readonly #identityFile = new MemoryIdentityFile();
  #volume: Volume;
  #current: MemberProcess | undefined;

  constructor(
    readonly id: bigint,
    deps: MemberDeps,
  ) {
    this.#deps = deps;
    this.#volume = new Volume(deps.world, id);
  }

  /** Copies the disk, and returns a function that ends the member and restores the copy. */
  copy(): () => void {
    const copy = new Volume(this.#deps.world, this.id, this.#volume);
    return () => {
      this.kill();
      this.#volume = copy;
    };
  }

  kill(): void {
    if (this.#current === undefined) return;
    this.#current.process.end();
    this.#deps.peers.processEnded(this.#current);
    this.#current = this.running = undefined;
  }

  async start(): Promise<void> {
    const { world, peers, voters, isLost, onFatal } = this.#deps;
    world.trace.line(`m${this.id} starts`);
    const clock = new SimProcess(world.time, { ran: () => undefined }, { rate: 1000, start: 0 });
    this.#current = peers.processStarted(this.id, clock);
    const transport = peers.transportOf(this.#current);
    const store = await openMemberStore({
      engine: simEngine(this.#volume, clock),
      identityFile: this.#identityFile,
      identity: { clusterId: CLUSTER_ID, memberId: this.id },
      bootstrap: {
        conf: { voters, learners: [] },
        members: voters.map((id) => ({ id, name: `m${id}`, peerUrls: [`http://m${id}:2380`], clientUrls: [] })),
      },
    });
    const loaded = await store.load();
    const node = new RaftNode({
      store,
      loaded,
      clock,
      machine: await rebuildState(store),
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
    this.running = { node, clock, kv: new KvMember(node, store, clock, CLUSTER_ID) };
  }
}
