/** An SDK process with default options that writes, watches, leads and observes an election, and holds a bound lease. */
import { type Client, connect, isQuorateError } from '../../../../client/index.ts';
import { between, withSeededIds } from '../../../../testing/virtual/draws.ts';
import { sleep } from '../recipes/deployment.ts';
import type { SdkProcess, WorkloadDeps } from '../world/workload-deps.ts';
import { Backlog } from './backlog.ts';
import { Balancer, type Route } from './balancer.ts';

const KEY = 'failover';
const THINK_MS = { from: 100, to: 600 } as const;
/** Shorter than an election, so that only the spare stream saves the lease when the leader crashes. */
const GRACE_MS = 300;

export interface ApplicationEvents {
  written(revision: number): void;
  failed(check: 'lease' | 'bound-lease' | 'call', message: string): void;
}

export class Application {
  readonly route: Route;
  readonly process: SdkProcess;
  readonly balancer: Balancer;
  readonly backlogs = { write: new Backlog(), watch: new Backlog(), observe: new Backlog() };
  readonly #deps: WorkloadDeps;
  readonly #events: ApplicationEvents;
  #client: Client | undefined;
  #writes = 0;

  constructor(route: Route, deps: WorkloadDeps, events: ApplicationEvents) {
    this.route = route;
    this.#deps = deps;
    this.#events = events;
    this.process = deps.sdk.begin({ isDriftBounded: true });
    this.balancer = new Balancer(route, this.process, deps.random);
  }

  get name(): string {
    return `${this.process.name} (${this.route})`;
  }

  get isConnected(): boolean {
    return this.#client?.state === 'connected';
  }

  /** Connects, and works until the process ends. */
  async start(): Promise<void> {
    const { name, clock, random } = this.process;
    const log = (message: string): void => this.#deps.trace(`${name} logs: ${message}`);
    const logger = { debug: log, info: log, warn: log, error: log };
    const client = await connect(this.balancer.endpoints, {
      name,
      clock,
      random: withSeededIds(random),
      logger,
      transport: this.balancer,
    });
    this.#client = client;
    void this.#watch(client);
    void this.#observe(client);
    void this.#repeat(() => this.#lead(client));
    // A spare stream changes the failover of all leases, so only half of the processes have one.
    if (this.#deps.random.below(2) === 0) void this.#repeat(() => this.#holdBoundLease(client));
  }

  async #watch(client: Client): Promise<void> {
    for await (const { revision } of client.watch(KEY)) this.backlogs.watch.reach(revision);
  }

  async #observe(client: Client): Promise<void> {
    for await (const seen of client.election(this.process.name).observe())
      if (seen !== null) this.backlogs.observe.reach(Number(seen.leader.value));
  }

  async #lead(client: Client): Promise<void> {
    await client.election(this.process.name).lead(async (term) => {
      term.signal.addEventListener('abort', () => {
        if (isQuorateError(term.signal.reason, 'GRANT_LOST'))
          this.#events.failed('lease', `${this.name} lost its lease`);
      });
      while (!term.signal.aborted) {
        await this.#write(async () => this.#events.written((await client.kv.put(KEY, '')).revision));
        await this.#write(async (number) => {
          await term.proclaim(String(number));
          this.backlogs.observe.expect(number, this.#deps.clock.now());
        });
      }
    });
  }

  async #write(send: (number: number) => Promise<void>): Promise<void> {
    const number = (this.#writes += 1);
    this.backlogs.write.expect(number, this.#deps.clock.now());
    await this.#attempt(() => send(number));
    this.backlogs.write.reach(number);
    await this.#think();
  }

  async #holdBoundLease(client: Client): Promise<void> {
    const { signal } = await client.lease.grant({ ttl: 10_000, releaseOnDisconnect: { grace: GRACE_MS } });
    if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve));
    this.#events.failed('bound-lease', `${this.name} lost its lease with releaseOnDisconnect`);
  }

  async #repeat(work: () => Promise<void>): Promise<void> {
    for (; ; await this.#think()) await this.#attempt(work);
  }

  #attempt(work: () => Promise<void>): Promise<void> {
    return work().catch((error: unknown) => {
      if (!isQuorateError(error)) throw error;
      this.#events.failed('call', `a call of ${this.name} failed: ${error.message}`);
    });
  }

  #think(): Promise<void> {
    return sleep(this.process.clock, between(this.#deps.random, THINK_MS.from, THINK_MS.to));
  }
}
