/**
 * Tracks the Raft configuration. A configuration takes effect when its entry is appended, and is rolled back if that
 * entry is truncated (Thesis §4.1). So every configuration in the log is kept, after a committed base configuration.
 */
import { assert } from '../../common/assert.ts';
import { compareBigints } from '../lib/bytes.ts';
import type { ConfState, Entry, LogIndex, NodeId } from './types.ts';

interface ConfPoint {
  readonly index: LogIndex;
  readonly conf: ConfState;
}

export class Membership {
  /** The configurations in the log, sorted by index. Never empty: the first is the committed base configuration. */
  #points: ConfPoint[];

  constructor(base: ConfPoint) {
    this.#points = [base];
  }

  get current(): ConfState {
    return this.#last.conf;
  }

  /** Index of the log entry that set the current configuration, or the log's start if no entry changed it. */
  get currentIndex(): LogIndex {
    return this.#last.index;
  }

  /** Returns the configuration in effect at `index`, which must not precede the start of the log. */
  at(index: LogIndex): ConfState {
    const point = this.#points.findLast((candidate) => candidate.index <= index);
    assert(point !== undefined, 'configuration before the base is unknown', { index });
    return point.conf;
  }

  append(entry: Entry): void {
    if (entry.kind !== 'conf') return;
    assert(entry.index > this.currentIndex, 'configuration entries out of order', { index: entry.index });
    this.#points.push({ index: entry.index, conf: entry.conf });
  }

  /** Rolls back the configuration changes after `index`. */
  truncateAfter(index: LogIndex): void {
    this.#points = this.#points.filter((point, place) => place === 0 || point.index <= index);
  }

  /** Discards the configuration history before `index`, after the log was trimmed up to there. */
  trimTo(index: LogIndex): void {
    const base = { index, conf: this.at(index) };
    this.#points = [base, ...this.#points.filter((point) => point.index > index)];
  }

  reset(base: ConfPoint): void {
    this.#points = [base];
  }

  get #last(): ConfPoint {
    const last = this.#points.at(-1);
    assert(last !== undefined, 'membership without a base');
    return last;
  }
}

export function isVoter(conf: ConfState, id: NodeId): boolean {
  return conf.voters.includes(id);
}

export function isLearner(conf: ConfState, id: NodeId): boolean {
  return conf.learners.includes(id);
}

/** Returns the voters and learners sorted by ID, which is the order in which a leader sends to them. */
export function membersOf(conf: ConfState): readonly NodeId[] {
  let members = sortedMembers.get(conf);
  if (members === undefined) {
    members = [...conf.voters, ...conf.learners].sort(compareBigints);
    sortedMembers.set(conf, members);
  }
  return members;
}

/** Caches `membersOf`, which a leader calls in every iteration of its loop. */
const sortedMembers = new WeakMap<ConfState, readonly NodeId[]>();

export type ConfChange =
  | { readonly kind: 'addVoter' | 'addLearner' | 'promote' | 'remove'; readonly id: NodeId }
  /** Removes the member `replaces` and adds a learner, which still changes at most one voter. */
  | { readonly kind: 'replace'; readonly id: NodeId; readonly replaces: NodeId };

/**
 * Applies a change of at most one voter, so that any old majority overlaps any new majority (Thesis §4.1). Returns
 * undefined if the change does not apply to `conf`, would leave no voter, or has an ID that is not positive.
 */
export function changeConf(conf: ConfState, change: ConfChange): ConfState | undefined {
  if (change.id <= 0n) return undefined;
  const voters = conf.voters.filter((id) => id !== change.id);
  const learners = conf.learners.filter((id) => id !== change.id);
  const known = voters.length + learners.length < conf.voters.length + conf.learners.length;
  const add = (ids: readonly NodeId[]): readonly NodeId[] => [...ids, change.id].sort(compareBigints);
  switch (change.kind) {
    case 'addVoter':
      return known ? undefined : { voters: add(voters), learners };
    case 'addLearner':
      return known ? undefined : { voters, learners: add(learners) };
    case 'promote':
      return isLearner(conf, change.id) ? { voters: add(voters), learners } : undefined;
    case 'remove':
      return known && voters.length > 0 ? { voters, learners } : undefined;
    case 'replace': {
      const rest = known ? undefined : changeConf(conf, { kind: 'remove', id: change.replaces });
      return rest && changeConf(rest, { kind: 'addLearner', id: change.id });
    }
  }
}
