/**
 * Serves the gRPC API on a `NodeCluster`, for tests that need more control than `quorate/testing` offers:
 * a heap limit, a slow disk, faults of single messages, or direct calls of a member's
 * services. All other SDK tests on virtual time use fixture.ts.
 */
import { type Client, type ConnectOptions, connect, type WithPasswordFile } from '../../client/index.ts';
import type { CallStatus, Connection, Stream, StreamHandler, Transport } from '../../client/transport/transport.ts';
import { seededRandom } from '../../server/lib/random.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import { RequestLimiter } from '../../server/rpc/call/request-limiter.ts';
import { registerClientServices } from '../../server/rpc/client-services.ts';
import { InProcessServer } from '../../server/rpc/call/in-process.ts';
import { withSeededIds } from '../../testing/virtual/draws.ts';
import { type ClusterOptions, NodeCluster, TEST_OPTIONS } from '../server/node/node-cluster.ts';
import type { VirtualClock } from '../server/node/virtual-clock.ts';

const LOST: CallStatus = { name: 'UNAVAILABLE', text: 'connection lost', wasSent: true };
const REFUSED: CallStatus = { name: 'UNAVAILABLE', text: 'nobody listens', wasSent: false };
const LATENCY_MS = 1;

/** Raft timing for tests that wait for minutes of virtual time, where idle ticks cost most of the CPU time. */
export const SLOW_TICKS = { heartbeatMs: 1_000, electionMs: 5_000 } as const;

export class SdkCluster {
  readonly nodes: NodeCluster;
  readonly network: FaultyNetwork;
  /** A second network without injected faults, for clients that only observe. */
  readonly quiet: FaultyNetwork;
  readonly #seed: number;

  constructor(size: number, options: ClusterOptions = {}) {
    this.nodes = new NodeCluster(size, options);
    this.#seed = options.seed ?? 1;
    this.network = new FaultyNetwork(this.nodes.clock);
    this.quiet = new FaultyNetwork(this.nodes.clock);
  }

  get clock(): VirtualClock {
    return this.nodes.clock;
  }

  get addresses(): readonly string[] {
    return this.nodes.ids.map((id) => `m${id}:1`);
  }

  async startAll(): Promise<void> {
    for (const id of this.nodes.ids) await this.start(id);
    await this.nodes.untilLeader();
  }

  async start(id: bigint): Promise<void> {
    const { kv, leases, sessions, grants, auth, diagnosis, stats, process } = await this.nodes.start(id);
    const server = new InProcessServer(process);
    registerClientServices(server.methods, new RequestLimiter(), {
      member: kv,
      watches: kv,
      keyspace: kv.keyspace,
      leases,
      sessions,
      grants,
      auth,
      diagnosis,
      stats: stats.calls,
      clock: process,
      random: seededRandom(this.#seed * 1_000 + Number(id)),
      logger: silentLogger,
      maxRequestBytes: 1_572_864,
      maxTxnOps: 128,
      electionMs: TEST_OPTIONS.electionMs,
      watchProgressIntervalMs: 600_000,
    });
    this.network.listen(`m${id}:1`, server);
    this.quiet.listen(`m${id}:1`, server);
    void kv.admin.publish(`m${id}`, [`http://m${id}:1`]);
  }

  crash(id: bigint): void {
    this.network.refuse(`m${id}:1`);
    this.quiet.refuse(`m${id}:1`);
    this.nodes.crash(id);
  }

  connect(options: WithPasswordFile<ConnectOptions> = {}, addresses = this.addresses): Promise<Client> {
    const random = withSeededIds(options.random ?? seededRandom(this.#seed * 77 + 5));
    return this.run(
      connect(addresses, { clock: this.clock, transport: this.network, logger: silentLogger, ...options, random }),
    );
  }

  run<T>(work: Promise<T>, maxMs?: number): Promise<T> {
    return this.nodes.run(work, maxMs);
  }
}

/** The fault to inject for a message: none, or breaking the connection before or after its delivery. */
export type MessageFault = 'none' | 'cutBefore' | 'cutAfter';

export class FaultyNetwork implements Transport {
  /** Chooses the fault for each stream message, in both directions. */
  fault: (address: string, direction: 'request' | 'reply') => MessageFault = () => 'none';
  readonly #clock: VirtualClock;
  readonly #servers = new Map<string, InProcessServer>();
  readonly #streams = new Set<FaultyStream>();

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  listen(address: string, server: InProcessServer): void {
    this.#servers.set(address, server);
  }

  /** Breaks the streams to `address` and refuses new ones, as after a crash. */
  refuse(address: string): void {
    this.#servers.delete(address);
    this.cut(address);
  }

  cut(address: string): void {
    for (const stream of this.#streams) if (stream.address === address) stream.break();
  }

  connect(address: string): Connection {
    const own = new WeakSet<FaultyStream>();
    return {
      unary: (method, request, options, done) => {
        const server = this.#servers.get(address);
        if (server !== undefined) return server.unary(method, request, options, done);
        this.#clock.defer(() => done(REFUSED, undefined));
        return () => undefined;
      },
      stream: (method, metadata, handler) => {
        const server = this.#servers.get(address);
        const stream = new FaultyStream(address, this.#clock, handler, {
          fault: (direction) => this.fault(address, direction),
          onOver: (over) => this.#streams.delete(over),
        });
        if (server === undefined) stream.end(REFUSED);
        else stream.join((toClient) => server.stream(method, metadata, { ...toClient, isDisconnected: () => false }));
        this.#streams.add(stream);
        own.add(stream);
        return stream;
      },
      close: () => this.#streams.forEach((stream) => own.has(stream) && stream.break()),
    };
  }
}

interface StreamHooks {
  readonly fault: (direction: 'request' | 'reply') => MessageFault;
  readonly onOver: (stream: FaultyStream) => void;
}

class FaultyStream implements Stream {
  readonly address: string;
  readonly #clock: VirtualClock;
  readonly #handler: StreamHandler;
  readonly #hooks: StreamHooks;
  #inner: Stream | undefined;
  #isOver = false;

  constructor(address: string, clock: VirtualClock, handler: StreamHandler, hooks: StreamHooks) {
    this.address = address;
    this.#clock = clock;
    this.#handler = handler;
    this.#hooks = hooks;
  }

  join(open: (toClient: StreamHandler) => Stream): void {
    this.#inner = open({
      onMessage: (bytes) => this.#pass('reply', () => this.#handler.onMessage(bytes)),
      onEnd: (status) => this.#later(() => this.end(status)),
    });
  }

  send(bytes: Uint8Array, done?: () => void): void {
    this.#pass('request', () => {
      this.#inner?.send(bytes);
      done?.();
    });
  }
  pause(): void {
    this.#inner?.pause();
  }
  resume(): void {
    this.#inner?.resume();
  }
  cancel(): void {
    this.end({ name: 'CANCELLED', text: 'from here', wasSent: true });
  }

  /** Drops the messages in transit and ends the stream on both sides. */
  break(): void {
    this.end(LOST);
  }

  end(status: CallStatus): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#hooks.onOver(this);
    this.#inner?.cancel();
    this.#clock.defer(() => this.#handler.onEnd(status));
  }

  #pass(direction: 'request' | 'reply', deliver: () => void): void {
    const fault = this.#hooks.fault(direction);
    this.#later(() => {
      if (fault !== 'cutBefore') deliver();
      if (fault !== 'none') this.break();
    });
  }

  #later(callback: () => void): void {
    this.#clock.setTimer(() => {
      if (!this.#isOver) callback();
    }, LATENCY_MS);
  }
}
