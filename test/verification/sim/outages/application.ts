/** One SDK process of an outage drill, and the faults that it can have. */
import { type Client, connect, isQuorateError, put } from '../../../../client/index.ts';
import { withSeededIds } from '../../../../testing/virtual/draws.ts';
import type { OutageScenario } from '../plan/draw-outages.ts';
import { sleep } from '../recipes/deployment.ts';
import type { ClientNetwork } from '../world/client-network.ts';
import type { SdkProcess } from '../world/workload-deps.ts';
import type { World } from '../world/world.ts';
import { describeHold, type Hold, type Holder, type Holds, passes } from './holds.ts';

/** The name of the election. All other names are locks. */
export const ELECTION = 'election';
const CHECK_EVERY_MS = 100;
const LONG_GRACE_MS = 3_600_000;

export interface ApplicationDeps {
  readonly world: World;
  readonly clients: ClientNetwork;
  readonly holds: Holds;
  readonly scenario: OutageScenario;
}

type Link = ClientNetwork['all'][number];

export class Application implements Holder {
  faultAtMs: number | undefined;
  readonly #deps: ApplicationDeps;
  readonly #process: SdkProcess;
  readonly #link: Link;
  readonly #client: Client;

  static async start(deps: ApplicationDeps): Promise<Application> {
    const process = deps.clients.begin({ isDriftBounded: true });
    const link = deps.clients.all.at(-1) as Link;
    const { name, addresses, clock, transport, random } = process;
    const log = (message: string): void => deps.world.trace.note(() => `${name} logs: ${message}`);
    const logger = { debug: log, info: log, warn: log, error: log };
    const client = await connect(addresses, { name, clock, transport, random: withSeededIds(random), logger });
    return new Application(deps, process, link, client);
  }

  private constructor(deps: ApplicationDeps, process: SdkProcess, link: Link, client: Client) {
    this.#deps = deps;
    this.#process = process;
    this.#link = link;
    this.#client = client;
  }

  get name(): string {
    return this.#process.name;
  }

  get isRunning(): boolean {
    return this.#link.process.isRunning;
  }

  get isConnected(): boolean {
    return this.#client.state === 'connected';
  }

  /** Acquires `name` again and again. */
  async contend(name: string, hasGrace: boolean, holdMs = Infinity): Promise<never> {
    for (;;) {
      await this.#hold(name, hasGrace, holdMs);
      await sleep(this.#process.clock, CHECK_EVERY_MS);
    }
  }

  /** Resolves when the thief's callback has started. */
  steal(name: string, hasGrace: boolean): Promise<void> {
    return new Promise((resolve) => void this.#hold(name, hasGrace, Infinity, resolve));
  }

  /** Acquires `name`, and returns a function that writes under the lock and resolves with the key's version. */
  async prepareCommit(name: string): Promise<() => Promise<number | undefined>> {
    const lock = await this.#client.mutex(name).acquire({ ttl: this.#deps.scenario.ttl, outageGrace: LONG_GRACE_MS });
    return async () => {
      await this.#client.txn().require(lock).then(put(name, '')).commit();
      return (await this.#client.kv.get(name, { timeout: LONG_GRACE_MS }))?.version;
    };
  }

  inject(fault: OutageScenario['fault']): void {
    this.faultAtMs = this.#deps.world.time.nowMs;
    const { releaseOnDisconnect, hasUnseenClose } = this.#deps.scenario;
    const isClosed = fault === 'killed' ? releaseOnDisconnect : hasUnseenClose;
    if (isClosed) for (const stream of [...this.#link.streams]) stream.disconnect();
    if (fault === 'isolated') this.cutOff();
    if (fault === 'paused') this.#link.process.pause();
    if (fault === 'suspended') this.#link.process.sleep();
    if (fault === 'killed') this.#process.end();
  }

  /** Like `cutOff`, but both ends see the connections close. */
  disconnect(): void {
    this.#link.cutOff = new Set(this.#process.addresses);
    for (const stream of [...this.#link.streams]) {
      stream.disconnect();
      stream.notifyIfBroken();
    }
  }

  cutOff(): void {
    this.#link.cutOff = new Set(this.#process.addresses);
    for (const stream of [...this.#link.streams]) stream.break();
  }

  heal(): void {
    this.#link.cutOff = new Set();
    this.#link.process.resume();
  }

  async #hold(name: string, hasGrace: boolean, holdMs: number, onStolen?: () => void): Promise<void> {
    const { scenario, holds, world } = this.#deps;
    const { ttl, releaseOnDisconnect } = scenario;
    const options = { ttl, releaseOnDisconnect, outageGrace: hasGrace ? scenario.outageGrace : 0 };
    const steal = onStolen !== undefined;
    const body = (lock: Hold['lock']): Promise<void> => {
      if (steal) holds.recordSteal(name, lock.token);
      onStolen?.();
      return this.#work({ holder: this, name, hasGrace, lock, untilMs: world.time.nowMs + holdMs });
    };
    try {
      if (name === ELECTION) await this.#client.election(name).lead(body, options);
      else await this.#client.locks.request(name, { ...options, steal }, body);
    } catch (error) {
      world.trace.note(() => `the call of ${this.name} for ${name} fails: ${String(error)}`);
      const isRemoved = error instanceof Error && error.name === 'AbortError';
      if (!isRemoved && !isQuorateError(error, 'GRANT_LOST')) throw error;
    }
  }

  async #work(hold: Hold): Promise<void> {
    const { holds, world } = this.#deps;
    holds.all.add(hold);
    world.trace.line(`${describeHold(hold)} starts`);
    try {
      while (world.time.nowMs < hold.untilMs) {
        // The check then runs at the first moment at which a lock at risk passes again.
        if (!passes(hold)) await hold.lock.whenHeld();
        holds.check(hold.name);
        await sleep(this.#process.clock, CHECK_EVERY_MS);
      }
    } finally {
      holds.all.delete(hold);
      world.trace.line(`${describeHold(hold)} ends`);
    }
  }
}
