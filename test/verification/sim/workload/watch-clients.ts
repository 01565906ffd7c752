/** Runs the watch clients of a simulation and checks what they received. */
import { seededRandom } from '../../../../server/lib/random.ts';
import type { Event } from '../../../../server/state/model/result.ts';
import { checkWatches } from '../../checkers/watch-checker.ts';
import { streamOf } from '../../../../testing/virtual/draws.ts';
import type { Plan } from '../plan/plan-types.ts';
import type { Target, WorkloadDeps } from '../world/workload-deps.ts';
import type { Findings } from './findings.ts';
import { placeName, withPlaces } from './long-watch.ts';
import type { Board } from './action-context.ts';
import { WatchClient } from './watch-client.ts';
import { drawWatchMix } from './watch-mix.ts';

/** After the faults, some watcher must make progress within this time, until all have caught up. */
const PROGRESS_MS_MAX = 15_000;
/** A member must drop the watchers of a closed stream within this time, including the time to detect a dead client. */
const CLOSE_MS_MAX = 21_000;
const POLL_MS = 20;

export interface WatchClientsArgs {
  readonly plan: Plan;
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly board: Board;
}

export class WatchClients {
  readonly #deps: WorkloadDeps;
  readonly #findings: Findings;
  readonly #clients: readonly WatchClient[];
  #targets: readonly Target[] = [];

  constructor({ plan, deps, findings, board }: WatchClientsArgs) {
    this.#deps = deps;
    this.#findings = findings;
    // A separate random stream, so that this workload does not change the draws of the other clients.
    const random = streamOf(plan.seed, 'watch workload');
    const mix = drawWatchMix(random);
    const { clients, watchClients } = plan;
    const { keys, sightings, tally } = board;
    const { historyDepth } = board.mix;
    this.#clients = Array.from({ length: watchClients }, (_, place) => {
      const own = seededRandom(random.below(0x1_0000_0000));
      const shared = { deps, mix, clients, historyDepth, keys, sightings, tally, findings };
      return new WatchClient({ ...shared, name: `w${place}`, random: own });
    });
  }

  /** The revision that each started watcher would resume from. */
  get positions(): readonly number[] {
    return this.#clients.flatMap((client) => client.positions);
  }

  start(): void {
    for (const client of this.#clients) {
      client.run().catch((error: unknown) => this.#findings.add('workload', String(error)));
    }
  }

  quiet(): void {
    for (const client of this.#clients) client.quiet();
  }

  settle(targets: readonly Target[]): void {
    this.#targets = targets;
    for (const client of this.#clients) client.settle(targets);
  }

  /** Waits until all watchers have caught up, and then runs the watch checker. All writes must have stopped. */
  async judge(): Promise<void> {
    await this.#catchUp();
    const lacks = this.#lacks;
    const history = this.#deps.history();
    const { events } = history;
    const places = new Map(events.map((event: Event) => [placeName(event), event]));
    const watches = this.#clients.flatMap((client) => client.watches);
    const records = watches.flatMap((watch) => watch.records(lacks === undefined ? this.#revision : 0));
    for (const { property, watcher, detail } of checkWatches(
      history,
      records.map((each) => withPlaces(each, places)),
    )) {
      this.#findings.add(`watch ${property}`, `${watcher}: ${detail}`);
    }
    if (lacks !== undefined) this.#findings.add('watch-liveness', lacks);
    await this.#close();
  }

  /** Waits for as long as the watchers make progress, because small flow-control limits make catching up slow. */
  async #catchUp(): Promise<void> {
    const told = (): number => this.positions.reduce((sum, next) => sum + next, 0);
    for (let before = -1; this.#lacks !== undefined && told() > before;) {
      before = told();
      await this.#until(() => this.#lacks === undefined, PROGRESS_MS_MAX);
    }
  }

  async #close(): Promise<void> {
    for (const client of this.#clients) client.close();
    const left = (): Target | undefined => this.#targets.find(({ watches }) => watches.watchers > 0);
    await this.#until(() => left() === undefined, CLOSE_MS_MAX);
    const target = left();
    if (target === undefined) return;
    this.#findings.add(
      'watch-left',
      `m${target.id} still has ${target.watches.watchers} watchers after all clients closed`,
    );
  }

  get #lacks(): string | undefined {
    for (const client of this.#clients) {
      const lacks = client.lacks(this.#revision);
      if (lacks !== undefined) return lacks;
    }
    return undefined;
  }

  get #revision(): number {
    return this.#deps.history().events.at(-1)?.revision.main ?? 1;
  }

  async #until(holds: () => boolean, maxMs: number): Promise<void> {
    const { clock } = this.#deps;
    const endMs = clock.now() + maxMs;
    while (!holds() && clock.now() < endMs) {
      await new Promise<void>((resolve) => clock.setTimer(resolve, POLL_MS));
    }
  }
}
