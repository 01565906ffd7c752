/** Follows what the keys of work sets show over time, and no client reports: invalid values and suspect workers. */
import { WORK_SET_LAYOUT } from '#common/recipes/layouts.js';
import type { Clock } from '../../lib/clock.js';
import type { RaftNode } from '../../node/raft-node.js';
import { PeriodicTask } from '../periodic-task.js';
import type { RecipeIndex } from '../recipe-index.js';
import type { FailingWork } from './failing-work.js';
import { recordInvalidItems } from './invalid-items.js';
import { type FailingItems, ItemEvents } from './item-events.js';
import type { PieceState } from './piece.js';
import { SuspectWorkers } from './suspect-workers.js';
import type { StuckWork } from './work-state.js';

const INTERVAL_MS = 3_000;

export interface WorkSetWatchDeps {
  readonly node: Pick<RaftNode, 'machine' | 'onEvents' | 'core'>;
  readonly recipes: Pick<RecipeIndex, 'list'>;
  readonly clock: Pick<Clock, 'now' | 'setTimer'>;
  readonly state: () => PieceState;
  readonly failing: Pick<FailingWork, 'add' | 'problems'>;
  readonly onFailing: (items: FailingItems) => void;
}

export class WorkSetWatch extends PeriodicTask {
  readonly #deps: WorkSetWatchDeps;
  readonly #suspects: SuspectWorkers;
  readonly #events: ItemEvents;
  /** The revision up to which the failures of each set have been read, by the set's prefix. */
  #readUpTo = new Map<string, number>();

  constructor(deps: WorkSetWatchDeps) {
    super(deps.clock, () => INTERVAL_MS);
    this.#deps = deps;
    this.#suspects = new SuspectWorkers(deps.node);
    this.#events = new ItemEvents(deps.onFailing);
  }

  problems(): readonly StuckWork[] {
    return this.#suspects.problems(this.#deps.state());
  }

  protected check(): void {
    const { node, recipes, clock, failing } = this.#deps;
    const state = this.#deps.state();
    const now = clock.now();
    const sets = recipes.list(WORK_SET_LAYOUT.directory).objects;
    for (const set of sets)
      recordInvalidItems(failing, state, set, { after: this.#readUpTo.get(set.prefix) ?? 0, now });
    this.#readUpTo = new Map(sets.map(({ prefix }) => [prefix, node.machine.revision]));
    this.#suspects.check(state);
    this.#events.update(failing.problems(now), node.core.role === 'leader', now);
  }
}
