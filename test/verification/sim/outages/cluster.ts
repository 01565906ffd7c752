/** The members of an outage drill. As in a restore drill, their disks can return to a copy. They also serve SDK clients. */
import { silentLogger } from '../../../../server/lib/logger.ts';
import { Tokens } from '../../../../server/member/auth/tokens.ts';
import { createMemberServices } from '../../../../server/member/member-services.ts';
import type { RaftNode } from '../../../../server/node/raft-node.ts';
import { PeerNetwork } from '../../../../testing/peer-network.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import { plainSecrets as secrets } from '../../../../testing/virtual/plain-secrets.ts';
import { type MemberDeps, RestoredMember } from '../restore/member.ts';
import { addressOfMember, ClientNetwork } from '../world/client-network.ts';
import { SessionEndpoint } from '../world/session-endpoint.ts';
import { CLUSTER_ID, describeError, type World } from '../world/world.ts';

const VOTERS = [1n, 2n, 3n];
const TOKEN_TTL_MS = 300_000;
const nothing = (): void => undefined;

export class OutageCluster {
  readonly clients: ClientNetwork;
  readonly #world: World;
  readonly #peers: PeerNetwork;
  readonly #members: readonly RestoredMember[];
  readonly #endpoints = new Map<bigint, SessionEndpoint>();

  constructor(world: World) {
    const { plan, time, trace } = world;
    this.#world = world;
    this.#peers = new PeerNetwork(time, plan.seed, { add: (line) => trace.line(line) });
    const deps: MemberDeps = {
      world,
      voters: VOTERS,
      peers: this.#peers,
      isLost: () => false,
      onFatal: ({ id }, { error }) => world.report('unexplained-fatal', `m${id} stopped: ${describeError(error)}`),
    };
    this.#members = VOTERS.map((id) => new RestoredMember(id, deps));
    this.clients = new ClientNetwork(plan, {
      time,
      trace,
      memberOf: (id) => this.#endpoints.get(id),
      ids: () => VOTERS,
      fastestRate: () => 1_000,
    });
  }

  get leader(): RaftNode | undefined {
    return this.#members.find(({ running }) => running?.node.core.role === 'leader')?.running?.node;
  }

  async start(): Promise<void> {
    await Promise.all(this.#members.map((member) => this.#serve(member)));
  }

  /** Kills all members, and starts them again after `ms`. */
  async stopFor(ms: number, whileDown = nothing): Promise<void> {
    for (const member of this.#members) member.kill();
    for (const { process } of this.#endpoints.values()) this.clients.processEnded(process);
    this.#endpoints.clear();
    whileDown();
    await this.#world.sleep(ms);
    await this.start();
  }

  /** Cuts all links between the members for `ms`. */
  async splitFor(ms: number): Promise<void> {
    for (const from of VOTERS) for (const to of VOTERS) this.#peers.cut(from, to);
    await this.#world.sleep(ms);
    for (const from of VOTERS) for (const to of VOTERS) this.#peers.reconnect(from, to);
  }

  /** Copies all disks at one moment, and returns a function that restores the copies. */
  copy(): () => void {
    const restores = this.#members.map((member) => member.copy());
    return () => restores.forEach((restore) => restore());
  }

  async #serve(member: RestoredMember): Promise<void> {
    await member.start();
    const { id, running } = member;
    if (running === undefined) return;
    const { node, kv, clock } = running;
    const { seed, electionMs } = this.#world.plan;
    const random = streamOf(seed, `services ${id} ${this.#world.time.now}`);
    const tokens = new Tokens({ secrets, ttlMs: TOKEN_TTL_MS });
    const deps = { node, kv, secrets, tokens, clock, random, electionMs, logger: silentLogger, clusterId: CLUSTER_ID };
    const endpoint = new SessionEndpoint({
      ...createMemberServices(deps),
      kv,
      clients: node.clients,
      process: clock,
      beforeResponse: nothing,
      streams: { renewing: () => nothing, electionMs, random },
      hasHeartbeats: true,
      onFrame: (_, handle) => handle(),
    });
    this.#endpoints.set(id, endpoint);
    void kv.admin.publish(`m${id}`, [`http://${addressOfMember(id)}`]);
  }
}
