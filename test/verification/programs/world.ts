/** The state of one run: its processes, and the record of what their callbacks did. */
import { AsyncResource } from 'node:async_hooks';
import { inspect } from 'node:util';
import type { Client, Grant, Op } from '../../../client/index.ts';
import type { TestCluster, TestProcess } from '../../../testing/index.ts';
import type { Plan, Service } from './plan.ts';
import type { Product } from './product.ts';

export interface Finding {
  readonly check: string;
  /** The name of the service, unless the finding concerns a whole process or cluster. */
  readonly service: string | undefined;
  readonly detail: string;
  /** How often the service has violated the check. Default: 1. */
  count?: number;
}

/** One process of the application. */
export interface App {
  readonly name: string;
  readonly slot: number;
  readonly client: Client;
  readonly process: TestProcess;
  /** Aborts the `signal` option of all recipes. */
  readonly stop: AbortController;
  /** The services whose call has not settled. */
  readonly pending: Set<ServiceRun>;
  /** Closes the client, and starts a successor. */
  readonly close: (timeout: number | undefined, isAwaitedByCallback?: boolean) => Promise<void>;
  readonly connectedAt: number;
  stoppedAt?: number;
  state: 'open' | 'closing' | 'closed' | 'killed';
  /** True after a handler has awaited `close` and shut the application down. Callbacks then return unfinished. */
  isTornDown?: boolean;
  wasPaused?: boolean;
}

type Owner = Pick<Grant, 'token' | 'assertHeld'>;

/** The argument of a callback, in one shape for all recipes. */
export interface Work {
  /** The job, `once` key, scheduled time, partition, item or permit. Otherwise 0. */
  readonly item: number;
  /** The argument as the recipe has passed it. */
  readonly handle: object;
  readonly owner: Owner;
  readonly signals: {
    readonly signal: AbortSignal;
    readonly stopSignal?: AbortSignal | undefined;
    readonly lostSignal?: AbortSignal | undefined;
  };
  /** The keys of a feed's batch. */
  readonly keys?: readonly string[];
  /** The value of a work set's item. */
  readonly value?: unknown;
  /** Writes and ends the ownership in one transaction. */
  readonly commit?: (write: Op<unknown>) => Promise<unknown>;
}

/** One execution of a callback. */
export interface Call extends Work {
  readonly app: App;
  readonly service: ServiceRun;
  readonly lost: AbortSignal;
  readonly startedAt: number;
  /** The time of the last `reportProgress`, or of the start. */
  progressAt: number;
  /** The last time at which the running callback was the owner. */
  heldAt?: number;
  lostAt?: number;
  endedAt?: number;
  error?: unknown;
  /** All steps have had their effects, although a nested recipe may still reject. */
  hasWorked?: boolean;
  /** The work is complete, although its commit may fail. */
  isFinished?: boolean;
  /** The callback has finished and returned before its signal aborted, and was not interrupted. */
  isSuccess?: boolean;
  /** The callback has ended with the timeout of a call, while its client was connected. */
  hasTimedOutConnected?: boolean;
  /** The write that the callback sent before a `block` has timed out. */
  hasTimedOutInBlock?: boolean;
  /** A callback with a higher token has started during this one. */
  wasOvertaken?: boolean;
  /** The signal has aborted because of `progressTimeout`. */
  isStalled?: boolean;
  /** The callback has reached a `hang`. */
  hangs?: boolean;
  /** The callback has failed because it has lost the lock that it took with `steal`. */
  isSuperseded?: boolean;
  /** The callback has read `stopSignal.aborted` as true, or that signal has ended one of its calls. */
  hasSeenStop?: boolean;
  /** The callback has read `stopSignal.aborted`, or has passed that signal to a call. */
  hasUsedStop?: boolean;
  /** The callback, or a handler that it has registered, has closed the client. */
  hasBegunStop?: boolean;
  /** The callback has returned after a stop that may have ended it, and its work must not count as done. */
  isInterrupted?: boolean;
}

export interface ServiceRun extends Service {
  readonly calls: Call[];
  /** The error codes with which the recipe has rejected in running processes. */
  readonly rejections: Set<string>;
  /** For each `once` key, the index of the call whose result was returned. */
  readonly results: Map<number, number>;
  readonly deadLetters: Set<number>;
  /** The stored schedules of a queue, with the time from which each has had its period. */
  readonly schedules: Map<string, { readonly periodMs: number; readonly since: number }>;
  /** The IDs of the schedules' jobs, in the order of their items. */
  readonly scheduledJobs: string[];
  /** The state of each job of a schedule, as the queue's keys show it. */
  readonly jobStates: Map<string, 'unfinished' | 'completed' | 'dead'>;
}

/** The error of a callback that fails by itself. */
export class OwnError extends Error {
  override readonly name = 'OwnError';
}

export class World {
  readonly services: readonly ServiceRun[];
  readonly apps: App[] = [];
  readonly findings: Finding[] = [];
  /** The highest token that has written to each fenced resource. */
  readonly fences = new Map<string, number>();
  /** An async context outside all callbacks. */
  readonly outside = new AsyncResource('Program');
  /** The number of jobs in each queue, and of keys in each feed. */
  inputs = 0;
  /** The stored value of each item of the work sets. */
  readonly itemValues = new Map<number, string>();
  /** Resolves when all edits of items and schedules so far are stored. */
  edits: Promise<void> = Promise.resolve();
  /** From this time on, no fault is active, and all callbacks are short and correct. */
  calmAt = Infinity;
  firstFaultAt = Infinity;
  /** The `block` fault that waits for a callback of its service. */
  dueBlock: { readonly service: ServiceRun; readonly ms: number; readonly startsBy: number } | undefined;
  /** True after the checks of the recovery. */
  isEnding = false;
  readonly product: Product;
  readonly plan: Plan;
  readonly cluster: TestCluster;
  readonly operator: Client;

  constructor(product: Product, plan: Plan, cluster: TestCluster, operator: Client) {
    this.product = product;
    this.plan = plan;
    this.cluster = cluster;
    this.operator = operator;
    this.services = plan.services.map((service) => ({
      ...service,
      calls: [],
      rejections: new Set(),
      results: new Map(),
      deadLetters: new Set(),
      schedules: new Map(),
      scheduledJobs: [],
      jobStates: new Map(),
    }));
  }

  get now(): number {
    return this.cluster.now;
  }

  get isCalm(): boolean {
    return this.now >= this.calmAt;
  }

  /** Records the first violation of a check by each service, and counts the others. */
  report(check: string, service?: Service, detail = ''): void {
    const finding = { check, service: service?.name, detail };
    const first = this.findings.find((other) => isSame(finding, other));
    if (first !== undefined) {
      first.count = (first.count ?? 1) + 1;
      return;
    }
    this.findings.push(finding);
    this.cluster.note(`VIOLATION ${check} ${service?.name ?? ''} ${detail}`);
  }
}

export function isSame(a: Finding, b: Finding): boolean {
  return a.check === b.check && a.service === b.service;
}

export function isDone({ isFinished, isInterrupted }: Call): boolean {
  return isFinished === true && isInterrupted !== true;
}

export function isHeld({ owner }: Pick<Work, 'owner'>): boolean {
  try {
    owner.assertHeld();
    return true;
  } catch {
    return false;
  }
}

/** Reads `aborted` so that the client cannot mistake a check for the callback. */
export function isAborted(signal: AbortSignal | undefined): boolean {
  return signal !== undefined && inspect(signal).includes('aborted: true');
}

export function callsFor(service: ServiceRun, item: number): readonly Call[] {
  return service.calls.filter((call) => call.item === item);
}

/** Names what a call owns. All runs of a schedule share one lock. */
export function resourceOf({ service, item }: Call): string {
  return `${service.name}/${service.recipe === 'cron' ? 0 : item}`;
}

/** Whether a callback with a higher token has started for the same resource. */
export function hasSuccessor(call: Call): boolean {
  const resource = resourceOf(call);
  return call.service.calls.some((one) => one.owner.token > call.owner.token && resourceOf(one) === resource);
}
