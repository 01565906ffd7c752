/** Follows what the keys of work sets show over time: failing items and suspect workers. */
import { WORK_SET_LAYOUT } from '../../../common/recipes/layouts.ts';
import { FAILURES } from '../../../common/recipes/sets.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { Clock } from '../../lib/clock.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { PeriodicTask } from '../periodic-task.ts';
import { type RecipeIndex, recipeObject } from '../recipe-index.ts';
import { failingItemsOf, type SetFailures } from './failing-items.ts';
import type { FailingWork } from './failing-work.ts';
import { type FailingItems, ItemEvents } from './item-events.ts';
import { LostFailures } from './lost-failures.ts';
import type { PieceState } from './piece.ts';
import { SuspectWorkers } from './suspect-workers.ts';
import { countUnder, type StuckWork } from './work-state.ts';

const INTERVAL_MS = 3_000;
/** Each check reads all stored failures, so it runs less often in the outage of a large set. */
const INTERVAL_MS_PER_FAILURE = 0.2;
/** A request can name any prefix. */
const WORK_SET_PREFIX = new RegExp(`${WORK_SET_LAYOUT.directory}[^/]+/$`);

export interface WorkSetWatchDeps {
  readonly node: Pick<RaftNode, 'machine' | 'onEvents' | 'core'>;
  readonly recipes: Pick<RecipeIndex, 'list'>;
  readonly clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly state: () => PieceState;
  readonly failing: Pick<FailingWork, 'killersOf' | 'workSets'>;
  readonly onFailing: (items: FailingItems) => void;
}

export class WorkSetWatch extends PeriodicTask {
  readonly #deps: WorkSetWatchDeps;
  readonly #suspects: SuspectWorkers;
  readonly #events: ItemEvents;
  readonly #lost: LostFailures;
  #failureCount = 0;

  constructor(deps: WorkSetWatchDeps) {
    super(deps.clock, () => INTERVAL_MS + this.#failureCount * INTERVAL_MS_PER_FAILURE);
    this.#deps = deps;
    this.#suspects = new SuspectWorkers(deps.node);
    this.#events = new ItemEvents(deps.onFailing);
    this.#lost = new LostFailures(deps.node, deps.state);
  }

  problems(): readonly StuckWork[] {
    return [...this.#findings(), ...this.#suspects.problems(this.#deps.state())];
  }

  /**
   * Counts the failing items of the set with this prefix, or of every set, even if they are no finding yet. It names only
   * the items without a stored failure.
   */
  failures(prefix?: ByteString): readonly StuckWork[] {
    return this.#read(prefix).flatMap(({ problem, unstored }) =>
      problem.count === 0 ? [] : { ...problem, items: unstored },
    );
  }

  protected check(): void {
    const { node, clock, state } = this.#deps;
    this.#suspects.check(state());
    const findings = this.#findings();
    this.#failureCount = findings.reduce((sum, { count }) => sum + count, 0);
    this.#events.update(findings, node.core.role === 'leader', clock.now());
    this.#lost.check((prefix) => this.#hasStoredFailures(prefix));
  }

  #findings(): readonly StuckWork[] {
    return this.#read().flatMap(({ problem, lasting }) => {
      const items = lasting();
      const [first] = items;
      return first === undefined ? [] : { ...problem, client: first.client, error: first.error, items };
    });
  }

  #read(only?: ByteString): readonly SetFailures[] {
    const { recipes, clock, state, failing } = this.#deps;
    const { directory } = WORK_SET_LAYOUT;
    const indexed = only === undefined ? recipes.list(directory).objects.map(({ prefix }) => prefix) : [only];
    const remembered = [...this.#lost.prefixes(), ...failing.workSets()];
    const prefixes = new Set([
      ...indexed.filter((prefix) => WORK_SET_PREFIX.test(prefix) && this.#hasStoredFailures(prefix)),
      ...remembered.filter((prefix) => only === undefined || prefix === only),
    ]);
    const sources = { lost: this.#lost, failing };
    return [...prefixes].map((prefix) =>
      failingItemsOf(state(), sources, recipeObject(directory, prefix), clock.now()),
    );
  }

  #hasStoredFailures(prefix: ByteString): boolean {
    return countUnder(this.#deps.state(), prefix + FAILURES) > 0;
  }
}
