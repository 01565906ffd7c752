/** Injects the faults of one run of `explore`, and records those that had an effect. */
import type { FaultTrigger } from '../api.ts';
import type { VirtualCluster } from '../cluster.ts';
import type { ClientEvent } from '../session-events.ts';
import { canFail, nameOf, type Step, type StepKind } from '../steps/process-steps.ts';
import { UNITS_PER_MS } from '../virtual/time.ts';
import { INSTANCE_KINDS, OUTAGE_KINDS, type PlannedFault, type Kind } from './faults.ts';
import { pointOf } from './coverage.ts';

/** Decides which faults a run has. It sets its own timed faults with `Injector.at`. */
export type FaultPlan = (injector: Injector) => {
  readonly atEvent: (trigger: FaultTrigger, event: ClientEvent) => readonly PlannedFault[];
  readonly atStep?: ((step: ClientStep) => void) | undefined;
};

export interface ClientStep extends Step {
  readonly client: string;
  readonly point: string;
  /** The number of the step among all steps of its client. */
  readonly count: number;
}

const STEP_TEXTS: Readonly<Record<StepKind, string>> = {
  timer: 'waits for the timer',
  call: 'is about to make the call',
  result: 'waits for the result of the call',
  check: 'has checked its lock',
  reply: 'waits for a reply',
};
/** A long fault outlasts the default TTL, and the TTL of the leases in use up to the maximum. */
const LEASE_TTL_MS = { min: 10_000, max: 120_000 } as const;
/** The handovers of further locks are not counted. */
const LOCKS_MAX = 100_000;

export class Injector {
  /** The faults that were started, in order. Replaying them repeats the run. */
  readonly started: PlannedFault[] = [];
  /** The started faults that had an effect. A `dropReply` has none until there is a reply. */
  readonly hits: PlannedFault[] = [];
  /** How often a lock was granted to another client than its previous holder. */
  lockHandovers = 0;
  /** True once a client has got a lock. */
  hasGrants = false;
  /** True if a client had an event or took a step at or after the first fault. */
  isTested = false;
  /** True if an outage has ended before the scenario ended or called `recover`. */
  hasOutlastedOutage = false;
  eventCount = 0;
  /** The longest TTL that a fault should outlast. */
  leaseTtlMs: number = LEASE_TTL_MS.min;
  /** The point of each started fault at a step. */
  readonly points = new Map<PlannedFault, string>();
  /** Records the duration of a pause that is still open, and returns it. */
  #endPause: (() => number) | undefined;
  readonly #plan: ReturnType<FaultPlan>;
  readonly #eventCounts = new Map<string, number>();
  readonly #lastHolders = new Map<string, string>();
  readonly cluster: VirtualCluster;

  constructor(cluster: VirtualCluster, plan: FaultPlan) {
    this.cluster = cluster;
    cluster.isFaulty = true;
    cluster.onEvent = (event) => this.#onEvent(event);
    this.#plan = plan(this);
    if (this.#plan.atStep !== undefined) cluster.onStep = (client, step) => this.#onStep(client, step);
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
  inject(fault: PlannedFault, cause?: string): void {
    const { cluster } = this;
    const { kind, targets, duration } = fault;
    if (!cluster.isFaulty || !targets.every((name) => this.isApplicable(kind, name))) return;
    if (cause !== undefined) cluster.events.add(cause);
    this.started.push(fault);
    const [name = ''] = targets;
    if (kind === 'dropReply') return cluster.loseNextReply(name, duration, () => this.hits.push(fault));
    this.hits.push(fault);
    const end = start(cluster, { ...fault, kind });
    if (end !== undefined && duration < Infinity) this.at(cluster.now + duration, end);
    if (OUTAGE_KINDS.includes(kind)) this.at(cluster.now + duration, () => (this.hasOutlastedOutage = true));
  }

  isApplicable(kind: Kind, name: string): boolean {
    const { cluster } = this;
    const member = cluster.members.find((one) => one.name === name);
    const client = cluster.clients.get(name);
    if (OUTAGE_KINDS.includes(kind)) return member !== undefined;
    if (kind === 'partition') return member !== undefined || client !== undefined;
    if (INSTANCE_KINDS.includes(kind) && !cluster.instances.has(name)) return false;
    if (kind === 'stopClient' || kind === 'replaceClient')
      return client !== undefined && cluster.deploys.canStop(client);
    const process = kind === 'crashMember' || kind === 'pauseMember' ? member?.process : client?.process;
    if (process === undefined || process.isEnded) return false;
    return !process.isPaused || (kind !== 'pauseClient' && kind !== 'pauseMember');
  }

  injectAtStep(kind: Kind, step: ClientStep, duration: number): PlannedFault {
    const fault = { kind, targets: [step.client], duration, at: 0, step: step.count, stepName: nameOf(step) };
    if (kind === 'failCall' && !canFail(step)) return fault;
    this.points.set(fault, step.point);
    this.inject(fault, `${step.client} ${describeStep(step)}`);
    const when = step.kind === 'call' ? 'before it takes' : 'after it has taken';
    if (kind === 'failCall' && this.started.at(-1) === fault)
      this.cluster.events.add(`the call fails with ECONNRESET ${when} effect`);
    this.isTested = true;
    return fault;
  }

  /** Takes a pause that starts now. Returns a function that ends it within a millisecond, and returns its duration. */
  leaveOpen(fault: PlannedFault): () => number {
    const { cluster } = this;
    const startedAt = cluster.now;
    this.#endPause = () => {
      const duration = Math.floor(cluster.now - startedAt) + 1;
      this.#endPause = undefined;
      Object.assign(fault, { duration });
      this.at(startedAt + duration, () => cluster.resume(fault.targets[0] ?? ''));
      return duration;
    };
    return this.#endPause;
  }

  /** Call it when the run has ended. */
  finish(): void {
    this.#endPause?.();
  }

  #onStep(client: string, step: Step): void {
    const { isFaulty, scheduler } = this.cluster;
    const count = this.#count(`step ${client}`);
    if (!isFaulty || scheduler.isEnded || scheduler.isTracking) return;
    this.isTested ||= this.hits.length > 0;
    this.#plan.atStep?.({ ...step, client, count, point: pointOf(step) });
  }

  #count(key: string): number {
    const count = (this.#eventCounts.get(key) ?? 0) + 1;
    this.#eventCounts.set(key, count);
    return count;
  }

  #onEvent(details: ClientEvent): void {
    const { client, event, subject, leaseTtlMs = 0 } = details;
    const { cluster } = this;
    this.eventCount += 1;
    if (event === 'grant') this.#countHandover(subject, client);
    if (!cluster.isFaulty) return;
    if (leaseTtlMs <= LEASE_TTL_MS.max) this.leaseTtlMs = Math.max(this.leaseTtlMs, leaseTtlMs);
    const count = this.#count(`${event} ${client}`);
    if (details.savesRequest === true)
      for (const unused of event === 'grant' ? ['request', 'reply'] : [event]) this.#count(`${unused} ${client}`);
    // No time passes during tracked I/O, so a fault would never end.
    const faults = cluster.scheduler.isTracking ? [] : this.#plan.atEvent({ client, event, count }, details);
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

/** Starts a fault, and returns the function that ends it, unless the fault ends by itself. */
function start(
  cluster: VirtualCluster,
  { kind, targets, duration }: PlannedFault & { readonly kind: Exclude<Kind, 'dropReply'> },
): (() => void) | undefined {
  const [name = ''] = targets;
  const client = cluster.clients.get(name);
  switch (kind) {
    case 'stopClient':
    case 'replaceClient':
      if (client !== undefined) cluster.deploys[kind === 'stopClient' ? 'stop' : 'replace'](client, duration);
      return undefined;
    case 'failCall':
      client?.steps?.failCall();
      return undefined;
    case 'pauseClient':
    case 'pauseMember':
      cluster.pause(name);
      return () => cluster.resume(name);
    case 'killClient':
    case 'crashMember':
    case 'crashCluster':
      for (const target of targets) cluster.kill(target);
      return () => targets.forEach((target) => cluster.restart(target));
    case 'isolateCluster':
    case 'isolateClient':
    case 'partition':
      return cluster.partition(targets);
  }
}

export function describeStep({ kind, place }: Step): string {
  return `${STEP_TEXTS[kind]} at ${place.text}`;
}

function describeEvent({ client, event, subject }: ClientEvent): string {
  if (event === 'request') return `${client} is about to send a ${subject}`;
  return event === 'reply'
    ? `the cluster has executed a ${subject} of ${client}`
    : `${client} starts to use ${subject}`;
}
