/** The state of one run: its processes, the record of their callbacks, and the agenda of what happens next. */
import type { Client } from '../../../../client/index.ts';
import type { VirtualCluster } from '../../../../testing/cluster.ts';
import type { TestProcess } from '../../../../testing/index.ts';
import { type Finding, isSame } from '../world.ts';
import type { CheckedProduct } from './cluster.ts';
import type { Plan, Service } from './plan.ts';

/** One process of the application. */
export interface App {
  readonly name: string;
  readonly slot: number;
  readonly client: Client;
  readonly process: TestProcess;
  /** False after a deploy has stopped the process. */
  isOpen: boolean;
  /** When a callback last killed or blocked the process. */
  failedAt?: number;
}

/** One execution of a lasting callback. */
export interface Run {
  readonly app: App;
  readonly item: string;
  readonly token: number;
  readonly startedAt: number;
  /** When the callback threw or stalled, or its process was killed or blocked. */
  failedAt?: number;
  /** When the callback failed, or gave up or lost its work. */
  endedAt?: number;
  hasReturned?: boolean;
}

export interface ServiceRun extends Service {
  readonly runs: Run[];
  /** The time from which the failing work must have its finding. */
  reportedFrom?: number;
  repairedAt?: number;
}

export class World {
  readonly services: readonly ServiceRun[];
  /** The name of the newest process in each slot, unless a deploy is replacing it. */
  readonly slots: (string | undefined)[] = [];
  /** The processes that have connected. */
  readonly apps = new Map<string, App>();
  readonly violations: Finding[] = [];
  #agenda: readonly { readonly at: number; readonly action: () => void }[] = [];
  readonly product: CheckedProduct;
  readonly plan: Plan;
  readonly cluster: VirtualCluster;
  readonly operator: Client;

  constructor(product: CheckedProduct, plan: Plan, cluster: VirtualCluster, operator: Client) {
    this.product = product;
    this.plan = plan;
    this.cluster = cluster;
    this.operator = operator;
    this.services = plan.services.map((service) => ({ ...service, runs: [] }));
  }

  get now(): number {
    return this.cluster.now;
  }

  get hasAgenda(): boolean {
    return this.#agenda.length > 0;
  }

  /** Runs `action` at the start of the first second from the time `at`. */
  schedule(at: number, action: () => void): void {
    this.#agenda = [...this.#agenda, { at, action }];
  }

  runDueActions(): void {
    const due = this.#agenda.filter(({ at }) => at <= this.now);
    this.#agenda = this.#agenda.filter(({ at }) => at > this.now);
    for (const { action } of due.sort((a, b) => a.at - b.at)) action();
  }

  /** Records the first violation of a check by each service. */
  report(check: string, service: Service | undefined, detail: string): void {
    const violation = { check, service: service?.name, detail: `${detail}, at ${Math.round(this.now / 1_000)} s` };
    if (this.violations.some((other) => isSame(violation, other))) return;
    this.violations.push(violation);
    this.cluster.note(`VIOLATION ${check} ${service?.name ?? ''} ${detail}`);
  }
}
