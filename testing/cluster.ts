/** The test cluster: creates its members and clients, and applies faults to them. api.ts documents each method. */
import { loadServices } from '../client/admin/services.ts';
import { checkInteger, invalid } from '../client/core/numbers.ts';
import { checkOptions, type NamesOf } from '../client/core/option-names.ts';
import { invalidArgument, messageOf } from '../client/core/quorate-error.ts';
import { checkInstalledNodeCron } from '../client/recipes/cron/installed-node-cron.ts';
import { loadParser } from '../client/recipes/cron/rule-parser.ts';
import type { Client } from '../client/index.ts';
import type { Random } from '../server/lib/random.ts';
import type {
  FaultTarget,
  InstanceMain,
  TestClientOptions,
  TestCluster,
  TestClusterOptions,
  TestMember,
  Trackable,
  TrackCallsOptions,
} from './api.ts';
import { CallbackLog } from './caught-errors.ts';
import { ClientProcess, trackIo } from './client-process.ts';
import { Deploys } from './deploys.ts';
import { TestClusterError } from './errors.ts';
import { currentInstance } from './globals/instance.ts';
import { InstanceScope } from './globals/instance-scope.ts';
import { InstanceWarnings } from './instance-warnings.ts';
import { DependencyProxies } from './io/dependency-proxy.ts';
import { RealCalls } from './io/real-calls.ts';
import { MemberHost } from './member-host.ts';
import { PeerNetwork } from './peer-network.ts';
import { Scheduler } from './scheduler.ts';
import type { ClientEvent } from './session-events.ts';
import type { Step } from './steps/process-steps.ts';
import { Timeline } from './timeline.ts';
import { pick, streamOf } from './virtual/draws.ts';
import { drive } from './virtual/event-loop.ts';
import { type ProcessEvents, SimProcess, WALL_START } from './virtual/process.ts';

const OPTIONS: NamesOf<TestClusterOptions> = {
  members: true,
  seed: true,
  startsAt: true,
  stallTimeout: true,
  virtualGlobals: true,
  gracePeriod: true,
};
const CLIENT_OPTIONS: NamesOf<TestClientOptions> = {
  namespace: true,
  auth: true,
  timeout: true,
  connectTimeout: true,
  waitForOwnLocks: true,
  logger: true,
};
const MEMBERS_MAX = 7;
const CLIENTS_MAX = 1_000;
/** The longest span of virtual time that an argument may name: a year. */
const SPAN_MS_MAX = 365 * 86_400_000;
const STALL_MS = 2_000;
/** The longest delay that setTimeout supports. */
const STALL_MS_MAX = 2 ** 31 - 1;
export const TIME_LIMIT_MS = 600_000;
const GRACE_PERIOD_MS = 10_000;
/** The time until an instance that has exited by itself starts again. */
const RESTART_MS = 1_000;
/** How often `recover` checks whether the cluster has recovered. */
const POLL_MS = 100;

export class VirtualCluster implements TestCluster {
  readonly seed: number;
  readonly members: readonly [MemberHost, ...MemberHost[]];
  readonly scheduler: Scheduler;
  readonly events: Timeline;
  /** The latest process of each client name. */
  readonly clients = new Map<string, ClientProcess>();
  /** For each name that was passed to `spawn`, a function that starts its next process. */
  readonly instances = new Map<string, () => void>();
  /** True while `explore` injects random faults. */
  isFaulty = false;
  /** Receives the events of the clients. Set by `explore`. */
  onEvent: ((event: ClientEvent) => void) | undefined;
  /** Receives the steps of the applications. Set by `explore`. */
  onStep: ((client: string, step: Step) => void) | undefined;
  readonly warnings = new InstanceWarnings();
  readonly callbacks: CallbackLog;
  readonly deploys: Deploys;
  readonly #realCalls: RealCalls;
  readonly #proxies: DependencyProxies;
  /** Without virtual globals, the first instance creates the scope, because its async hook slows all promises. */
  #scope: InstanceScope | undefined;
  readonly #peers: PeerNetwork;
  readonly #random: Random;
  readonly #wallAheadMs: number;
  readonly #processes = new WeakMap<object, ClientProcess>();
  /** The active partitions: the names on one side, and the function that ends the partition. */
  readonly #partitions = new Map<ReadonlySet<string>, () => void>();

  /** Creates a cluster, and resolves when it has a leader. */
  static async start(options: TestClusterOptions): Promise<VirtualCluster> {
    const cluster = new VirtualCluster(options);
    // An import is real I/O, which must not happen during a run. If node-cron is missing, `clusterCron` reports that.
    await Promise.all([loadParser(), checkInstalledNodeCron().catch(() => undefined), loadServices()]);
    await Promise.all(cluster.members.map((member) => member.restart()));
    pick(cluster.#random, cluster.members).serving?.node.campaign();
    await cluster.advanceUntil(Promise.all(cluster.members.map(async ({ serving }) => serving?.published)));
    await cluster.advance(0);
    if (options.virtualGlobals === true) cluster.#openScope(true);
    return cluster;
  }

  private constructor(options: TestClusterOptions) {
    if (typeof options !== 'object' || options === null) throw invalid('the options must be an object', options);
    checkOptions('testCluster', options, OPTIONS);
    const { members = 3, seed = 1, startsAt = new Date(WALL_START), stallTimeout = STALL_MS } = options;
    checkInteger('members', members, 1, MEMBERS_MAX);
    checkInteger('seed', seed, 0);
    if (stallTimeout !== Infinity) checkInteger('stallTimeout', stallTimeout, 1, STALL_MS_MAX);
    if (!(startsAt?.getTime?.() >= 0)) throw invalid('startsAt must be a Date from 1970 on', startsAt);
    this.seed = seed;
    this.#random = streamOf(seed, 'cluster');
    this.#wallAheadMs = startsAt.getTime() - WALL_START;
    this.scheduler = new Scheduler(stallTimeout, (...failure) => this.#all.forEach((one) => one.abandon(...failure)));
    this.events = new Timeline(this.scheduler.time);
    const { scheduler, events: timeline, warnings } = this;
    this.callbacks = new CallbackLog({ seed, timeline, warnings, now: () => this.now });
    this.deploys = new Deploys({
      scheduler,
      timeline,
      gracePeriodMs: checkedSpan('gracePeriod', options.gracePeriod ?? GRACE_PERIOD_MS),
      kill: (process) => this.#kill(process),
      succeed: (process) => this.#succeed(process),
    });
    const isAnyPaused = (): boolean => [...this.clients.values()].some(({ process }) => process.isPaused);
    this.#realCalls = new RealCalls(this.scheduler, this.warnings, isAnyPaused);
    this.#proxies = new DependencyProxies(this.scheduler, this.#realCalls, this.warnings);
    this.#peers = new PeerNetwork(this.scheduler.time, seed, this.events);
    const ids = Array.from({ length: members }, (_, place) => BigInt(place + 1));
    const deps = {
      seed,
      ids,
      scheduler: this.scheduler,
      timeline: this.events,
      peers: this.#peers,
      newProcess: () => this.#newProcess(),
      onEnded: (process: SimProcess) => this.#all.forEach(({ transport }) => transport.memberEnded(process)),
    };
    this.members = [new MemberHost(1n, deps), ...ids.slice(1).map((id) => new MemberHost(id, deps))];
  }

  get leader(): MemberHost {
    const leader = this.findLeader();
    if (leader !== undefined) return leader;
    throw new TestClusterError('NO_LEADER', 'the cluster has no leader: an election needs a quorum and about 2,000 ms');
  }
  get now(): number {
    return this.scheduler.time.nowMs;
  }
  get timeline(): readonly string[] {
    return this.events.lines;
  }

  /** The latest processes, and those that a deploy has not ended yet. */
  get #all(): ReadonlySet<ClientProcess> {
    return new Set([...this.clients.values(), ...this.deploys.stopping]);
  }

  findLeader(): MemberHost | undefined {
    const termOf = ({ serving }: MemberHost): number => serving?.node.core.term ?? 0;
    const leaders = this.members.filter(({ serving }) => serving?.node.core.role === 'leader');
    return leaders.toSorted((a, b) => termOf(b) - termOf(a))[0];
  }

  async connect(name: string, options: TestClientOptions = {}): Promise<Client> {
    this.#checkNewClient('connect', name, options);
    const process = this.#startClient(name);
    try {
      // A random fault must not fail the setup of a scenario.
      return await this.advanceUntil(this.#connect(process, options, this.isFaulty));
    } catch (error) {
      process.process.end();
      throw error;
    }
  }

  spawn(name: string, main: InstanceMain, options: TestClientOptions = {}): void {
    this.#checkNewClient('spawn', name, options);
    if (typeof main !== 'function') throw invalid('main must be a function', main);
    const start = (): void => {
      const process = this.#startClient(name);
      process.process.run(() => {
        this.#connect(process, options, true)
          .then((client) => main(client, process))
          .catch(process.crash);
      });
    };
    this.instances.set(name, start);
    start();
  }

  processOf(client: Client): ClientProcess {
    const process = this.#processes.get(client);
    if (process === undefined) throw invalidArgument('the object is not a client or member of this test cluster');
    return process;
  }

  async advance(ms: number): Promise<void> {
    await this.scheduler.advance(checkedSpan('the time to advance', ms));
  }

  async advanceUntil<Result>(
    work: PromiseLike<Result>,
    options: { readonly timeLimit?: number } = {},
  ): Promise<Result> {
    checkOptions('cluster.advanceUntil', options, { timeLimit: true });
    return this.scheduler.advanceUntil(
      checkedPromise(work),
      checkedSpan('timeLimit', options.timeLimit ?? TIME_LIMIT_MS),
    );
  }

  async track<Result>(work: Trackable<Result>): Promise<Result> {
    const checked = typeof work === 'function' ? () => checkedPromise(work()) : checkedPromise(work);
    return trackIo(this.scheduler, currentInstance.getStore(), checked, (callback) => callback());
  }

  /** See the function `trackCalls`. */
  trackCalls<Dependency extends object>(dependency: Dependency, options: TrackCallsOptions<Dependency>): Dependency {
    this.scheduler.assertOpen();
    checkOptions('trackCalls', options, { close: true });
    if (Object(dependency) !== dependency) throw invalid('trackCalls needs an object or a function', dependency);
    if (dependency instanceof Promise) throw invalidArgument('trackCalls got a promise: await it, or pass it to track');
    if (Object.isFrozen(dependency)) throw invalidArgument('trackCalls cannot wrap a frozen object: pass a copy');
    if (this.#processes.has(dependency)) throw invalidArgument('a client of the test cluster needs no trackCalls');
    const { close } = options;
    if (close !== undefined) {
      if (typeof close !== 'function') throw invalid('close must be a function', close);
      const owner = currentInstance.getStore()?.process;
      this.#realCalls.connections.set(dependency, { owner, close: () => close(dependency), isOwn: true });
    }
    return this.#proxies.track(dependency);
  }

  pause(target: FaultTarget): void {
    const { name, process } = this.#find(target);
    if (process === undefined || process.isEnded || process.isPaused) return;
    this.events.add(`${name} is paused`);
    process.pause();
  }

  resume(target: FaultTarget): void {
    const { name, process } = this.#find(target);
    if (process?.isPaused !== true) return;
    this.events.add(`${name} resumes`);
    process.resume();
  }

  isolate(target: FaultTarget): () => void {
    return this.partition([target]);
  }

  partition(targets: readonly FaultTarget[]): () => void {
    if (!Array.isArray(targets) || targets.length === 0) throw invalid('a partition needs a list of targets', targets);
    const side = new Set(targets.map((target: FaultTarget) => this.#find(target).name));
    const links = this.members.flatMap((from) =>
      this.members.filter((to) => side.has(from.name) !== side.has(to.name)).map((to) => [from.id, to.id] as const),
    );
    const subject = `${[...side].join(', ')} ${side.size === 1 ? 'is' : 'are'}`;
    const heal = (): void => {
      if (!this.#partitions.delete(side)) return;
      this.events.add(`${subject} no longer cut off`);
      for (const [from, to] of links) this.#peers.reconnect(from, to);
    };
    this.events.add(`${subject} cut off`);
    this.#partitions.set(side, heal);
    for (const [from, to] of links) this.#peers.cut(from, to);
    for (const { transport } of this.#all) transport.breakCutStreams();
    return heal;
  }

  heal(): void {
    this.scheduler.assertOpen();
    for (const heal of [...this.#partitions.values()]) heal();
  }

  dropNextReply(client: Client | string, options: { readonly isolateFor?: number } = {}): void {
    checkOptions('cluster.dropNextReply', options, { isolateFor: true });
    this.loseNextReply(client, checkedSpan('isolateFor', options.isolateFor ?? 0));
  }

  loseNextReply(client: Client | string, isolateMs: number, onLost?: () => void): void {
    const found = this.#find(client);
    if (found instanceof MemberHost) throw invalid('dropNextReply needs a client', found.name);
    found.transport.onReplyLost = () => {
      this.events.add(`a reply to ${found.name} is lost`);
      onLost?.();
      if (isolateMs > 0) this.scheduler.time.after(isolateMs, this.isolate(found.name));
    };
  }

  kill(target: FaultTarget): void {
    const found = this.#find(target);
    if (found instanceof ClientProcess && !found.process.isEnded) this.events.add(`${found.name} is killed`);
    this.#kill(found);
  }

  /** See the function `deploy`. */
  deploy(name: string, options: { readonly overlap?: number }): void {
    checkOptions('deploy', options, { overlap: true });
    const found = this.#find(name);
    if (found instanceof MemberHost || !this.instances.has(found.name))
      throw invalid('only instances from spawn can be deployed', found.name);
    if (this.deploys.stopping.has(found)) throw invalid('the instance is already being deployed', found.name);
    if (options.overlap === undefined) this.deploys.stop(found, 0);
    else this.deploys.replace(found, checkedSpan('overlap', options.overlap));
  }

  restart(target: TestMember | string): void {
    const found = this.#find(target);
    if (found instanceof MemberHost) return found.start();
    if (!this.instances.has(found.name)) throw invalid('only members and instances from spawn can restart', found.name);
    if (found.process.isEnded) this.#succeed(found);
  }

  async recover(): Promise<void> {
    this.isFaulty = false;
    this.heal();
    for (const { transport } of this.#all) transport.endFaults();
    for (const name of [...this.members.map((member) => member.name), ...this.clients.keys()]) this.resume(name);
    for (const target of [...this.members, ...this.instances.keys()]) this.restart(target);
    const isConnected = ({ process, client }: ClientProcess): boolean =>
      process.isEnded || client?.state === 'connected' || client?.state === 'closed';
    const isRecovered = (): boolean => {
      // A deploy may have ended an instance since.
      for (const name of this.instances.keys()) this.restart(name);
      const leader = this.findLeader()?.id;
      return (
        this.members.every(({ serving }) => leader !== undefined && serving?.node.leader === leader) &&
        [...this.clients.values()].every(isConnected) &&
        [...this.deploys.stopping].every(({ process, isReplaced }) => process.isEnded && isReplaced)
      );
    };
    const recovered = new Promise<void>((resolve) => {
      const poll = (): void => void this.scheduler.time.after(POLL_MS, () => (isRecovered() ? resolve() : poll()));
      poll();
    });
    await this.advanceUntil(recovered);
  }

  note(text: string): void {
    this.events.add(String(text));
  }

  fail(error: unknown): void {
    this.events.add(`the test fails: ${messageOf(error)}`);
    this.scheduler.fail(error);
  }

  async close(): Promise<void> {
    try {
      this.scheduler.close();
    } finally {
      // Promise callbacks that are already queued must not see their calls rejected, so let them run first.
      await drive(() => false);
      for (const { process, client } of this.#all) {
        process.end();
        client?.abandon();
      }
      // Instances that react to the end of their clients must not get real timers.
      if (this.#scope !== undefined) await drive(() => false);
      await this.#realCalls.close();
      this.#scope?.close();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #kill(target: MemberHost | ClientProcess): void {
    target.kill();
    this.#realCalls.closeOrphans();
  }

  #succeed(old: ClientProcess): void {
    if (old.isReplaced) return;
    old.isReplaced = true;
    this.events.add(old.process.isEnded ? `${old.name} restarts` : `a new process of ${old.name} starts`);
    this.instances.get(old.name)?.();
  }

  #openScope(isVirtual: boolean): InstanceScope {
    this.#scope ??= new InstanceScope(isVirtual, ({ name }, wait, stack) => {
      // Virtual time waits for tracked work.
      if (!this.scheduler.isTracking) this.warnings.realWait(name, wait, stack);
    });
    return this.#scope;
  }

  #newProcess(enter?: ProcessEvents['enter']): SimProcess {
    const clock = { rate: 1000, start: 0, wallAheadMs: this.#wallAheadMs };
    return new SimProcess(this.scheduler.time, { ran: () => undefined, enter }, clock);
  }

  #checkNewClient(method: string, name: string, options: TestClientOptions): void {
    this.scheduler.assertOpen();
    checkOptions(`cluster.${method}`, options, CLIENT_OPTIONS);
    if (typeof name !== 'string' || name === '') throw invalid('a client needs a name', name);
    const old = this.clients.get(name);
    const isLive = old !== undefined && !old.process.isEnded && old.client?.state !== 'closed';
    if (isLive || this.instances.has(name) || this.members.some((member) => member.name === name))
      throw invalidArgument(`the name ${JSON.stringify(name)} is in use`);
    if (old === undefined && this.clients.size >= CLIENTS_MAX)
      throw invalidArgument(`a test cluster has at most ${CLIENTS_MAX} client names`);
  }

  #startClient(name: string): ClientProcess {
    const memberAt = (address: string): MemberHost | undefined => this.members.find((one) => one.address === address);
    const isSpawned = this.instances.has(name);
    const scope = isSpawned ? this.#openScope(false) : undefined;
    const { onEvent, onStep } = this;
    // A fault at an event of a process that still runs beside its successor would hit the successor.
    const isShadowed = (): boolean => process.isReplaced && this.deploys.stopping.has(process);
    const process: ClientProcess = new ClientProcess(name, {
      scheduler: this.scheduler,
      timeline: this.events,
      callbacks: this.callbacks,
      exit: (old) => this.deploys.exit(old, RESTART_MS),
      seed: this.#random.below(2 ** 32),
      isSpawned,
      deploys: this.deploys.counts.get(name) ?? 0,
      hasVirtualGlobals: scope?.isVirtual ?? false,
      fail: (error) => this.fail(error),
      onStep:
        onStep &&
        ((step) => {
          if (!process.isReplaced) onStep(name, step);
        }),
      process: this.#newProcess(scope && ((callback) => scope.enter(process, callback))),
      isExplored: onEvent !== undefined,
      listenerFor: (address) =>
        onEvent &&
        ((event) => {
          if (!isShadowed()) onEvent({ ...event, client: name, member: memberAt(address)?.name ?? '' });
        }),
      memberAt: (address) => memberAt(address)?.serving,
      isCutOff: (address) =>
        [...this.#partitions.keys()].some((side) => side.has(name) !== side.has(memberAt(address)?.name ?? '')),
    });
    this.clients.set(name, process);
    return process;
  }

  async #connect(process: ClientProcess, options: TestClientOptions, isPatient: boolean): Promise<Client> {
    const addresses = this.members.map(({ address }) => address);
    const client = await process.connect(addresses, isPatient ? { connectTimeout: SPAN_MS_MAX, ...options } : options);
    this.#processes.set(client, process);
    return client;
  }

  #find(target: FaultTarget): MemberHost | ClientProcess {
    this.scheduler.assertOpen();
    const member = this.members.find((one) => one === target || one.name === target);
    if (member !== undefined) return member;
    if (typeof target !== 'string') return this.processOf(target as Client);
    const client = this.clients.get(target);
    if (client === undefined) throw invalidArgument(`no client or member is named ${JSON.stringify(target)}`);
    return client;
  }
}

export function checkedSpan(name: string, ms: number): number {
  if (typeof ms === 'number' && ms >= 0 && ms <= SPAN_MS_MAX) return ms;
  throw invalid(`${name} must be from 0 to ${SPAN_MS_MAX} ms`, ms);
}

function checkedPromise<Result>(work: PromiseLike<Result>): PromiseLike<Result> {
  if (typeof work?.then === 'function') return work;
  throw invalid('expected a promise', typeof work);
}
