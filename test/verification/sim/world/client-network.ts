/**
 * The SDK client processes and the network between them and the members. It injects its own faults, at the strengths in
 * the plan: broken streams, unreachable members, slow frames and paused processes. Every fault is temporary.
 */
import type { Connection, Metadata, Stream, StreamHandler, Transport } from '../../../../client/transport/transport.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import { ClientStream, type ClientStreamDeps, type StreamMember } from '../../../../testing/virtual/client-stream.ts';
import { between, chance, longTail, pick, streamOf } from '../../../../testing/virtual/draws.ts';
import { clockOf, SimProcess } from '../../../../testing/virtual/process.ts';
import { type FaultKind, leaseHolders, type Plan } from '../plan/plan-types.ts';
import type { Trace } from './trace.ts';
import type { VirtualTime } from '../../../../testing/virtual/time.ts';
import type { SdkDeps, SdkProcess, SdkProcessOptions } from './workload-deps.ts';

/** Mean interval between two faults of a kind, over all clients, at full strength, in true ms. */
const EVERY_MS = { cut: 2500, pause: 4000, jump: 6000, away: 20_000 } as const;
const JUMP_MS_MAX = [1500, 20_000, 86_400_000] as const;
const LOST_FRAMES_SHARE = 0.1;
const SLOW_FRAMES_SHARE = 0.05;
const SLOW_MS = 2000;
const CUT_MS_MAX = [500, 4000, 15_000] as const;
/** Longest outage of all members: long enough for a cron schedule to miss slots and for its leases to expire. */
const AWAY_MS_MAX = 40_000;
const PAUSE_MS_MAX = [200, 3000] as const;
/** Duration of a long client pause: long enough for a session with a short TTL to expire. */
const SILENCE_MS = { from: 12_000, to: 30_000 } as const;
const SLOWDOWN = { ms: { from: 50, to: 600 }, lastsMs: { from: 1000, to: 5000 } } as const;
const WINDOWS = [1, 4, 64] as const;
/**
 * The clock drift that the SDK tolerates: a member's clock may run this many thousandths faster than a lease holder's.
 */
const DECLARED_DRIFT = 10;
/** Duration of a machine suspend. The SDK documents that it does not detect shorter suspends. */
const SLEEP_MS = { from: 50, to: 15_000 } as const;

export interface ClientNetworkDeps {
  readonly time: VirtualTime;
  readonly trace: Trace;
  /** Returns the member with this ID, or undefined if it is not accepting streams. */
  readonly memberOf: (id: NodeId) => StreamMember | undefined;
  /** Returns the IDs of all members created so far. */
  readonly ids: () => Iterable<NodeId>;
  /** Returns the rate of the fastest member clock, in thousandths of true time. */
  readonly fastestRate: () => number;
}

export function addressOfMember(id: NodeId): string {
  return `m${id}:1`;
}

export class ClientNetwork implements SdkDeps {
  readonly counts = {
    'client streams': 0,
    'client streams broken': 0,
    'client cuts': 0,
    'client cuts of all': 0,
    'client pauses': 0,
    'client wall clock jumps': 0,
    'client machines asleep': 0,
    'client slowdowns': 0,
  };
  readonly #plan: Plan;
  readonly #deps: ClientNetworkDeps;
  readonly #clients = new Set<Client>();
  readonly #random: Random;
  /**
   * Whether client machines are suspended in this run. If so, wall clocks never jump backward, which could hide a
   * suspend.
   */
  readonly #sleeps: boolean;
  #isFaulty = true;
  #begun = 0;

  constructor(plan: Plan, deps: ClientNetworkDeps) {
    this.#plan = plan;
    this.#deps = deps;
    this.#random = streamOf(plan.seed, 'client weather');
    this.#sleeps = leaseHolders(plan) > 0 && streamOf(plan.seed, 'sleep').below(2) === 0;
    if (plan.sessionClients + leaseHolders(plan) === 0) return;
    this.#repeat('partitionSymmetric', EVERY_MS.cut, () => {
      // The hardest case for a lease is slow responses followed by none at all.
      if (leaseHolders(plan) > 0 && this.#random.below(2) === 0) this.#slowDown();
      else this.#cut(pick(this.#random, [...this.#clients]));
    });
    this.#repeat('pause', EVERY_MS.pause, () => (this.#sleeps ? this.#pauseOrSleep() : this.#pause()));
    // The client's wall clock matters only to clients that hold leases.
    if (leaseHolders(plan) > 0) this.#repeat('wallClockJump', EVERY_MS.jump, () => this.#jump());
    if (plan.cronClients > 0) this.#repeat('partitionSymmetric', EVERY_MS.away, () => this.#cutAll());
  }

  /** The running clients, for a drill that injects its own faults. */
  get all(): readonly Pick<Client, 'process' | 'slowMs' | 'streams' | 'cutOff'>[] {
    return [...this.#clients];
  }

  addressOf(id: NodeId): string {
    return addressOfMember(id);
  }

  begin({ isDriftBounded, wallAheadMs }: SdkProcessOptions): SdkProcess {
    const { time } = this.#deps;
    this.#begun += 1;
    const name = `sdk ${this.#begun}`;
    const random = streamOf(this.#plan.seed, name);
    const rate = isDriftBounded ? this.#boundedRate(random) : this.#anyRate(random);
    const clock = { rate, start: random.below(1_000_000), wallAheadMs };
    const process = new SimProcess(time, { ran: () => undefined }, clock);
    const client = new Client(name, process, random, (stream) => this.#streamParts(client, stream));
    this.#clients.add(client);
    return {
      name,
      clock: clockOf(process),
      random: streamOf(this.#plan.seed, `${name} itself`),
      addresses: this.#addresses,
      transport: client,
      isPaused: () => process.isPaused,
      isAsleep: () => process.isAsleep,
      onResumed: (listener) => client.resumed.push(listener),
      end: () => {
        this.#clients.delete(client);
        process.end();
        client.end();
      },
    };
  }

  /** Breaks all streams to a member whose process has ended. */
  processEnded(process: SimProcess): void {
    for (const client of this.#clients) {
      for (const stream of client.streams) if (stream.member?.process === process) stream.processEnded();
    }
  }

  /** Ends all client faults. A client that was not notified of a broken stream must still detect it by itself. */
  heal(): void {
    this.#isFaulty = false;
    for (const client of this.#clients) {
      client.cutOff = new Set();
      client.slowMs = 0;
      client.resume();
    }
  }

  #anyRate(random: Random): number {
    const drift = this.#plan.faults.clockRate ?? 0;
    return Math.round(between(random, 1000 - 100 * drift, 1000 + 100 * drift));
  }

  /**
   * Draws a client clock rate: the slowest that the SDK tolerates, or faster. A fast clock only gives up leases early.
   */
  #boundedRate(random: Random): number {
    const fastest = this.#deps.fastestRate();
    const slowest = Math.ceil((fastest * (1000 - DECLARED_DRIFT)) / 1000);
    return random.below(2) === 0 ? slowest : Math.ceil(between(random, slowest, fastest + DECLARED_DRIFT));
  }

  #streamParts(client: Client, address: string): ClientStreamDeps {
    const { time, memberOf, ids } = this.#deps;
    const memberAt = (): NodeId | undefined => [...ids()].find((id) => addressOfMember(id) === address);
    this.counts['client streams'] += 1;
    const stream = this.counts['client streams'];
    return {
      client: client.process,
      time,
      random: client.random,
      window: pick(client.random, WINDOWS),
      member: () => memberOf(memberAt() ?? 0n),
      isCutOff: () => client.cutOff.has(address),
      // Other runs leave this to the SDK's own timeouts, which is the harder test.
      hasPings: this.#plan.recipeClients !== undefined,
      isLost: () => this.#isLost(client),
      delayMs: () => this.#delayMs(client),
      over: (stream) => client.streams.delete(stream),
      note: (what) => this.#deps.trace.note(() => `stream ${stream} of ${client.name} to ${address} ${what}`),
    };
  }

  #isLost({ name, random }: Client): boolean {
    const strength = this.#plan.faults.messageLoss;
    if (!this.#isFaulty || strength === undefined || !chance(random, LOST_FRAMES_SHARE * strength)) return false;
    this.counts['client streams broken'] += 1;
    this.#deps.trace.event(() => `a stream of ${name} breaks`, name.length);
    return true;
  }

  #delayMs({ random, slowMs }: Client): number {
    if (slowMs > 0) return between(random, slowMs / 2, slowMs);
    const strength = this.#plan.faults.messageDelay;
    if (!this.#isFaulty || strength === undefined || !chance(random, SLOW_FRAMES_SHARE * strength)) return 0;
    return longTail(random, 0, SLOW_MS);
  }

  #repeat(kind: FaultKind, everyMs: number, action: () => void): void {
    const strength = this.#plan.faults[kind];
    if (strength === undefined) return;
    const next = (): void => {
      this.#deps.time.after(between(this.#random, 0, (2 * everyMs) / strength), () => {
        if (!this.#isFaulty) return;
        if (this.#clients.size > 0) action();
        next();
      });
    };
    next();
  }

  get #addresses(): readonly string[] {
    return [...this.#deps.ids()].map(addressOfMember);
  }

  /** Temporarily disconnects the client from one, some or all members. */
  #cut(client: Client): void {
    const addresses = this.#addresses;
    const share = pick(this.#random, [1 / addresses.length, 0.5, 1]);
    const cut = new Set(addresses.filter(() => chance(this.#random, share)));
    this.#cutFrom(client, cut, longTail(this.#random, 50, pick(this.#random, CUT_MS_MAX)));
  }

  /** Temporarily disconnects every client from every member, as if the whole cluster were down. */
  #cutAll(): void {
    const ms = longTail(this.#random, 1000, AWAY_MS_MAX);
    this.counts['client cuts of all'] += 1;
    for (const client of this.#clients) this.#cutFrom(client, new Set(this.#addresses), ms);
  }

  #cutFrom(client: Client, cut: ReadonlySet<string>, ms: number): void {
    this.counts['client cuts'] += 1;
    this.#deps.trace.event(() => `${client.name} is cut off from ${[...cut].join(' ')}`, cut.size, ms);
    client.cutOff = cut;
    for (const stream of client.streams) if (cut.has(client.addressOf(stream))) stream.break();
    this.#deps.time.after(ms, () => {
      if (client.cutOff === cut) client.cutOff = new Set();
    });
  }

  #pause(): void {
    const client = pick(this.#random, [...this.#clients]);
    if (client.process.isPaused) return;
    const ms =
      this.#random.below(3) === 0
        ? between(this.#random, SILENCE_MS.from, SILENCE_MS.to)
        : longTail(this.#random, 10, pick(this.#random, PAUSE_MS_MAX));
    this.counts['client pauses'] += 1;
    this.#deps.trace.event(() => `${client.name} is paused for ${Math.round(ms)} ms`, ms);
    client.process.pause();
    this.#deps.time.after(ms, () => client.resume());
  }

  /** Delays the frames of a random client for a while, then disconnects it. */
  #slowDown(): void {
    const client = pick(this.#random, [...this.#clients]);
    if (client.slowMs > 0) return;
    client.slowMs = between(this.#random, SLOWDOWN.ms.from, SLOWDOWN.ms.to);
    this.counts['client slowdowns'] += 1;
    this.#deps.trace.event(() => `frames of ${client.name} take ${Math.round(client.slowMs)} ms`, client.slowMs);
    this.#deps.time.after(between(this.#random, SLOWDOWN.lastsMs.from, SLOWDOWN.lastsMs.to), () => {
      client.slowMs = 0;
      if (this.#isFaulty && this.#clients.has(client)) this.#cut(client);
    });
  }

  #pauseOrSleep(): void {
    if (this.#random.below(2) === 0) return this.#pause();
    const client = pick(this.#random, [...this.#clients]);
    if (client.process.isPaused) return;
    const ms = longTail(this.#random, SLEEP_MS.from, SLEEP_MS.to);
    this.counts['client machines asleep'] += 1;
    this.#deps.trace.event(() => `the machine of ${client.name} sleeps for ${Math.round(ms)} ms`, ms);
    client.process.sleep();
    this.#deps.time.after(ms, () => client.resume());
  }

  /** Makes the wall clock of a random client jump. To the SDK, a forward jump looks like a machine suspend. */
  #jump(): void {
    const client = pick(this.#random, [...this.#clients]);
    const size = longTail(this.#random, 10, pick(this.#random, JUMP_MS_MAX));
    const ms = this.#random.below(3) === 0 && !this.#sleeps ? -size : size;
    this.counts['client wall clock jumps'] += 1;
    this.#deps.trace.event(() => `the wall clock of ${client.name} jumps by ${Math.round(ms)} ms`, ms);
    client.process.jumpWallClock(ms);
  }
}

type StreamPartsOf = (address: string) => ClientStreamDeps;

/** The transport of one client process. */
class Client implements Transport {
  readonly isSingleCluster = true;
  readonly name: string;
  readonly process: SimProcess;
  readonly random: Random;
  readonly streams = new Set<ClientStream>();
  /** Addresses that this client currently cannot reach. */
  cutOff: ReadonlySet<string> = new Set();
  /** Current maximum extra latency of each frame. */
  slowMs = 0;
  /** Listeners that run first when the process resumes after a pause. */
  readonly resumed: (() => void)[] = [];
  readonly #addresses = new WeakMap<ClientStream, string>();
  readonly #partsOf: StreamPartsOf;

  constructor(name: string, process: SimProcess, random: Random, partsOf: StreamPartsOf) {
    this.name = name;
    this.process = process;
    this.random = random;
    this.#partsOf = partsOf;
  }

  resume(): void {
    if (!this.process.isPaused || this.process.isEnded) return;
    this.process.resume();
    for (const listener of this.resumed) listener();
  }

  addressOf(stream: ClientStream): string {
    return this.#addresses.get(stream) ?? '';
  }

  connect(address: string): Connection {
    const own = new WeakSet<Stream>();
    return {
      unary: (method, _request, _options, done) => {
        // After UNIMPLEMENTED, `cancel` and `release` find their job through the session.
        const wasSent = method.endsWith('/FindJob');
        const name = wasSent ? 'UNIMPLEMENTED' : 'UNAVAILABLE';
        queueMicrotask(() => done({ name, text: 'unary calls are not simulated', wasSent }, undefined));
        return () => undefined;
      },
      stream: (method, metadata, handler) => {
        const stream = this.#stream(address, method, metadata, handler);
        own.add(stream);
        return stream;
      },
      close: () => {
        for (const stream of [...this.streams]) if (own.has(stream)) stream.cancel();
      },
    };
  }

  end(): void {
    for (const stream of [...this.streams]) stream.clientEnded();
  }

  #stream(address: string, method: string, metadata: Metadata, handler: StreamHandler): Stream {
    const stream = new ClientStream(method, metadata, handler, this.#partsOf(address));
    this.#addresses.set(stream, address);
    this.streams.add(stream);
    return stream;
  }
}
