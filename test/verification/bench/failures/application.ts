/** The SDK clients of one route, with default options. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Client } from 'quorate';
import { settleTimeoutMs, until } from '../../../harness/cluster.ts';
import { KEEPALIVE_MS } from '../../../harness/held-locks.ts';
import { importSdk } from '../clients.ts';
import { GROUP_SIZE, Observation, PROBE_KEY, type Progress } from './observation.ts';
import type { Route, RouteName } from './selection.ts';
import type { Testbed } from './testbed.ts';

/** The pause between two writes, and the time for which a contender holds the lock. */
export const PAUSE_MS = 100;
export const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

/** A lock that passes between two clients, of which one is pinned. */
interface ContendedLock {
  readonly name: string;
  readonly progress: Progress;
  holder?: Client;
}

export class Application {
  readonly observation = new Observation();
  readonly #contended: readonly ContendedLock[];
  #isPinning = false;
  readonly name: RouteName;
  readonly route: Route;
  readonly testbed: Testbed;

  constructor(name: RouteName, route: Route, testbed: Testbed) {
    this.name = name;
    this.route = route;
    this.testbed = testbed;
    testbed.defer(() => (this.observation.isOver = true));
    this.#contended = Array.from({ length: GROUP_SIZE }, (_, index) => ({
      name: `${name}/contended/${index}`,
      progress: this.observation.track('handovers', true),
    }));
  }

  /** Starts clients wherever the route puts them. Behind an HTTP/2 proxy, each one's streams reach different members. */
  startUnpinned(): Promise<void> {
    return this.#startGroup(false);
  }

  /** Starts clients on the member at `address`. Afterward, the route uses all members again. */
  async startPinned(address: string): Promise<void> {
    await this.route.pin(address);
    this.#isPinning = true;
    await this.#startGroup(true);
    // A holder may open its keepalive stream only for its first renewal.
    await delay(KEEPALIVE_MS);
    this.#isPinning = false;
    await this.route.pin(undefined);
  }

  async #startGroup(isPinned: boolean): Promise<void> {
    const { observation } = this;
    const starts = this.#contended.flatMap((shared, index) => {
      const key = `${this.name}/${isPinned ? 'pinned' : 'unpinned'}/${index}`;
      // A pinned client has only one task, so that no other traffic helps it to detect the fault.
      const sole = isPinned ? undefined : this.#connect();
      const connect = (): Promise<Client> => sole ?? this.#connect();
      return [
        // The fault hits the pinned holders at different points of their keepalive interval.
        this.#hold(connect(), key, isPinned ? (KEEPALIVE_MS * index) / GROUP_SIZE : 0),
        connect().then((client) => this.#write(client, key, observation.track('writes', isPinned))),
        connect().then((client) => this.#contend(client, shared)),
        connect().then((client) => this.#watch(client, observation.track('watches', isPinned))),
      ];
    });
    await Promise.all(starts);
  }

  async #hold(connecting: Promise<Client>, name: string, afterMs: number): Promise<void> {
    const [client] = await Promise.all([connecting, delay(afterMs)]);
    const lock = await client.mutex(name).acquire();
    this.observation.locks.push(() => lock.state === 'lost');
  }

  async #connect(): Promise<Client> {
    const { subject, security } = this.testbed;
    const endpoints = this.route.endpoints();
    // The SDK starts at a random endpoint of a list. This source makes it start at the first.
    const random = {
      below: (n: number) => (this.#isPinning && n === endpoints.length ? 0 : Math.floor(Math.random() * n)),
    };
    const { connect } = await importSdk(subject);
    const client = await connect(endpoints, { ...security, random, logger: SILENT, connectTimeout: 30_000 });
    this.testbed.defer(() => client.close({ timeout: 0 }));
    return client;
  }

  #write(client: Client, key: string, progress: Progress): void {
    void this.observation.repeat(PAUSE_MS, () => client.kv.put(key, 'value').then(() => progress.record()));
  }

  #contend(client: Client, shared: ContendedLock): void {
    void this.observation.repeat(1, async () => {
      const lock = await client.mutex(shared.name).acquire();
      // A client that takes the lock again while its partner is stalled makes no handover.
      if (shared.holder !== client) shared.progress.record();
      shared.holder = client;
      await delay(PAUSE_MS);
      await lock.release();
    });
  }

  /** Resolves at the first event. A missed or repeated event counts as a failed call. */
  async #watch(client: Client, progress: Progress): Promise<void> {
    let last: number | undefined;
    void this.observation.repeat(PAUSE_MS, async () => {
      last = undefined;
      for await (const batch of client.watch(PROBE_KEY)) {
        for (const { kv } of batch.kind === 'events' ? batch.events.filter((event) => 'kv' in event) : []) {
          if (last !== undefined && kv.version !== last + 1) throw new Error(`version ${kv.version} follows ${last}`);
          last = kv.version;
          progress.record();
        }
      }
    });
    await until('the first event of a watch', settleTimeoutMs, async () => last);
  }
}
