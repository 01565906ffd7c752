/** Injects the faults of one run of `explore`, and records those that had an effect. */
import type { Fault, FaultKind, FaultTrigger } from '../api.js';
import type { VirtualCluster } from '../cluster.js';
import type { ClientEvent } from '../session-events.js';
import { UNITS_PER_MS } from '../virtual/time.js';

/** Decides which faults a run has. It sets its own timed faults with `Injector.at`. */
export type FaultPlan = (injector: Injector) => (trigger: FaultTrigger, event: ClientEvent) => readonly Fault[];

/** The handovers of further locks are not counted. */
const LOCKS_MAX = 100_000;

export class Injector {
  /** The faults that were started, in order. Replaying them repeats the run. */
  readonly started: Fault[] = [];
  /** The started faults that had an effect. A `dropReply` has none until there is a reply. */
  readonly hits: Fault[] = [];
  /** How often a lock was granted to another client than its previous holder. */
  lockHandovers = 0;
  /** True once a client has got a lock. */
  hasGrants = false;
  /** True if a client sent a request, received a reply or got a lock at or after the first fault. */
  isTested = false;
  eventCount = 0;
  readonly #faultsAt: ReturnType<FaultPlan>;
  readonly #eventCounts = new Map<string, number>();
  readonly #lastHolders = new Map<string, string>();

  constructor(
    readonly cluster: VirtualCluster,
    plan: FaultPlan,
  ) {
    cluster.isFaulty = true;
    cluster.onEvent = (event) => this.#onEvent(event);
    this.#faultsAt = plan(this);
  }

  /** Calls `action` at the virtual time `ms`, unless the scenario has called `recover` by then. */
  at(ms: number, action: () => void): void {
    const { scheduler } = this.cluster;
    scheduler.asTimer(() =>
      scheduler.time.at(Math.ceil(ms * UNITS_PER_MS), () => {
        if (this.cluster.isFaulty) action();
      }),
    );
  }

  /** Starts the fault, unless its target is missing or already in that state. `cause` goes to the timeline first. */
  inject(fault: Fault, cause?: string): void {
    const { cluster } = this;
    const { kind, targets, duration } = fault;
    if (!cluster.isFaulty || !targets.every((name) => isApplicable(cluster, kind, name))) return;
    if (cause !== undefined) cluster.events.add(cause);
    this.started.push(fault);
    const [name = ''] = targets;
    if (kind === 'dropReply') return cluster.loseNextReply(name, duration, () => this.hits.push(fault));
    this.hits.push(fault);
    this.at(cluster.now + duration, start(cluster, kind, name, targets));
  }

  #onEvent(details: ClientEvent): void {
    const { client, event, subject } = details;
    const { cluster } = this;
    this.eventCount += 1;
    if (event === 'grant') this.#countHandover(subject, client);
    if (!cluster.isFaulty) return;
    const key = `${event} ${client}`;
    const count = (this.#eventCounts.get(key) ?? 0) + 1;
    this.#eventCounts.set(key, count);
    // No time passes during tracked I/O, so a fault would never end.
    const faults = cluster.scheduler.isTracking ? [] : this.#faultsAt({ client, event, count }, details);
    this.isTested ||= faults.length > 0 || this.hits.length > 0;
    for (const fault of faults) {
      const inject = (): void => this.inject(fault, describeEvent(details));
      // A reply is reported from inside the member, which must finish its step before it can crash.
      if (event === 'reply' && fault.kind !== 'dropReply') cluster.scheduler.time.soon(inject);
      // The application first gets the chance to begin its work under the lock.
      else if (event === 'grant') cluster.scheduler.time.after(0, inject);
      else inject();
    }
  }

  #countHandover(lock: string, client: string): void {
    this.hasGrants = true;
    const last = this.#lastHolders.get(lock);
    if (last !== undefined && last !== client) this.lockHandovers += 1;
    if (last !== undefined || this.#lastHolders.size < LOCKS_MAX) this.#lastHolders.set(lock, client);
  }
}

function isApplicable(cluster: VirtualCluster, kind: FaultKind, name: string): boolean {
  const member = cluster.members.find((one) => one.name === name);
  const client = cluster.clients.get(name);
  if (kind === 'partition') return member !== undefined || client !== undefined;
  if (kind === 'killClient' && !cluster.instances.has(name)) return false;
  const process = kind === 'crashMember' || kind === 'pauseMember' ? member?.process : client?.process;
  if (process === undefined || process.isEnded) return false;
  return !process.isPaused || (kind !== 'pauseClient' && kind !== 'pauseMember');
}

/** Starts a fault, and returns the function that ends it. */
function start(
  cluster: VirtualCluster,
  kind: Exclude<FaultKind, 'dropReply'>,
  name: string,
  targets: readonly string[],
): () => void {
  switch (kind) {
    case 'pauseClient':
    case 'pauseMember':
      cluster.pause(name);
      return () => cluster.resume(name);
    case 'killClient':
    case 'crashMember':
      cluster.kill(name);
      return () => cluster.restart(name);
    case 'isolateClient':
    case 'partition':
      return cluster.partition(targets);
  }
}

function describeEvent({ client, event, subject }: ClientEvent): string {
  if (event === 'request') return `${client} is about to send a ${subject}`;
  return event === 'reply'
    ? `the cluster has executed a ${subject} of ${client}`
    : `${client} starts to use ${subject}`;
}
