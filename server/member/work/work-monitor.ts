/**
 * Finds stuck work in this member's state, for `quoratectl doctor`, the console and the metrics. It runs on request, in
 * slices, and reads only local state, so it works without a leader and while all consumers are dead.
 */
import { cursorKey } from '#common/recipes/feed.js';
import { FEED_LAYOUT, PARTITIONS_LAYOUT, QUEUE_LAYOUT, SCHEDULE_LAYOUT } from '#common/recipes/layouts.js';
import { JOB_STATES, type JobState, queueKeys } from '#common/recipes/queue.js';
import type { ByteString } from '../../lib/bytes.js';
import { type Clock, yieldToEventLoop } from '../../lib/clock.js';
import { QuorateError } from '../../lib/quorate-error.js';
import type { RaftNode } from '../../node/raft-node.js';
import type { AuthView } from '../../state/auth/auth-table.js';
import { type Caller, MEMBER } from '../../state/model/caller.js';
import { prefixKeyRange, singleKeyRange } from '../../state/model/key-range.js';
import type { RevisionTimes } from '../maintenance/revision-times.js';
import type { RecipeIndex, RecipeObject, RecipeObjects } from '../recipe-index.js';
import { AbandonedSets } from './abandoned-sets.js';
import { FeedCheck } from './feed-check.js';
import { checkPartitions } from './partitions-check.js';
import { checkQueue } from './queue-check.js';
import { checkSchedule } from './schedule-check.js';
import { countUnder, type Problem, type StuckWork, type WorkState } from './work-state.js';

const REVISIONS_MAX = 1_000;
const SLICE_MS = 2;
export const REPORTS_MAX = 8;

export interface WorkMonitorDeps {
  readonly node: Pick<RaftNode, 'machine' | 'isServing' | 'onEvents'>;
  readonly recipes: Pick<RecipeIndex, 'ready' | 'list'>;
  readonly times: Pick<RevisionTimes, 'ageOf'>;
  readonly clock: Clock;
  /** The problems that leave no trace in the state, and that the member has remembered. Default: none. */
  readonly remembered?: () => readonly StuckWork[];
}

export interface WorkReport {
  readonly stuck: readonly StuckWork[];
  /** The jobs of all checked queues, by state. */
  readonly jobs: Readonly<Record<JobState, number>>;
  /** False if the index of the recipes has reached a limit, or a snapshot is replacing the state. */
  readonly isComplete: boolean;
}

export interface WorkQuery {
  /** Without a caller, the report is for the metrics. */
  readonly caller?: Caller;
  /** Checks only this feed, such as `shop/feed/search`. */
  readonly feed?: ByteString | undefined;
  /** Checks only the elections. */
  readonly electionsOnly?: boolean;
  /** At this time of the member's clock, the report ends incomplete. */
  readonly deadline?: number | undefined;
}

export class WorkMonitor {
  readonly #deps: WorkMonitorDeps;
  readonly #feeds = new FeedCheck();
  readonly #abandoned: AbandonedSets;
  #reports = 0;

  constructor(deps: WorkMonitorDeps) {
    this.#deps = deps;
    this.#abandoned = new AbandonedSets(deps.node);
  }

  /** Checks the objects of which the caller may read all keys. Rejects with TOO_MANY_REQUESTS at the limit of reports. */
  async report(query: WorkQuery = {}): Promise<WorkReport> {
    if (this.#reports >= REPORTS_MAX)
      throw new QuorateError('TOO_MANY_REQUESTS', `${this.#reports} checks are running, at most ${REPORTS_MAX}`);
    this.#reports += 1;
    try {
      return await this.#check(query);
    } finally {
      this.#reports -= 1;
    }
  }

  async #check({ caller = MEMBER, feed, electionsOnly, deadline = Infinity }: WorkQuery): Promise<WorkReport> {
    const { node, recipes, times, clock, remembered = () => [] } = this.#deps;
    const mayRead = (keys: ByteString): boolean =>
      node.machine.authorize(caller, { kind: 'watch', ...prefixKeyRange(keys) }) === undefined;
    const mayReveal = ({ namespace, name }: RecipeObject, keys: ByteString): boolean =>
      caller === MEMBER ? writersMayRead(node.machine.auth, namespace + cursorKey(name), keys) : mayRead(keys);
    const jobs = { ready: 0, delayed: 0, active: 0, dead: 0 };
    if (electionsOnly === true) {
      const stuck = remembered().filter(({ code, prefix }) => code === 'election-failing' && mayRead(prefix));
      return { stuck, jobs, isComplete: true };
    }
    if (feed === undefined) await recipes.ready();
    const checks: Readonly<Record<string, (state: WorkState, object: RecipeObject) => readonly Problem[]>> = {
      [SCHEDULE_LAYOUT.directory]: (state, object) => checkSchedule(state, object, clock.wallTime()),
      [FEED_LAYOUT.directory]: (state, object) => this.#feeds.check(state, object),
      [PARTITIONS_LAYOUT.directory]: checkPartitions,
      [QUEUE_LAYOUT.directory]: (state, { namespace, name }) => {
        const keys = queueKeys(name, namespace);
        for (const place of JOB_STATES) jobs[place] += countUnder(state, keys[place]);
        return checkQueue(state, keys, clock.wallTime());
      },
    };
    const current = (): WorkState => ({ machine: node.machine, ageOf: (at) => times.ageOf(at) });
    const withoutKeys = feed === undefined ? [...this.#abandoned.check(current()), ...remembered()] : [];
    const stuck = withoutKeys.filter(({ prefix }) => mayRead(prefix));
    let isComplete = true;
    const { machine } = node;
    let sliceEnd = clock.now() + SLICE_MS;
    for (const [directory, check] of Object.entries(checks)) {
      const listed = feed === undefined ? recipes.list(directory) : onlyFeed(directory, feed);
      isComplete &&= listed.isComplete;
      for (const object of listed.objects) {
        if (clock.now() > sliceEnd) {
          await yieldToEventLoop(clock);
          if (clock.now() > deadline) return { stuck, jobs, isComplete: false };
          sliceEnd = clock.now() + SLICE_MS;
        }
        if (!mayRead(object.prefix)) continue;
        for (const problem of check(current(), object))
          if (problem.reveals === undefined || mayReveal(object, problem.reveals))
            stuck.push({ ...problem, ...object });
      }
    }
    return { stuck, jobs, isComplete: isComplete && node.isServing && node.machine === machine };
  }

  /** Returns a lower bound of the age of each revision. Throws INVALID_REVISION above REVISIONS_MAX revisions. */
  agesOf(revisions: readonly number[]): readonly number[] {
    if (revisions.length > REVISIONS_MAX)
      throw new QuorateError('INVALID_REVISION', `${revisions.length} revisions, and the limit is ${REVISIONS_MAX}`);
    return revisions.map((revision) => this.#deps.times.ageOf(revision));
  }
}

/** The metrics need no login, so a user could otherwise write a cursor and read there whether a foreign key exists. */
function writersMayRead(auth: AuthView, cursor: ByteString, prefix: ByteString): boolean {
  if (!auth.isEnabled) return true;
  return auth.users().every((name) => {
    const user = auth.user(name);
    const rights = user && auth.rightsOf(user);
    return !rights?.mayWrite(singleKeyRange(cursor)) || rights.mayRead(prefixKeyRange(prefix));
  });
}

function onlyFeed(directory: string, feed: ByteString): RecipeObjects {
  const name = feed.slice(feed.lastIndexOf('/') + 1);
  const path = directory + name;
  const isFeed = directory === FEED_LAYOUT.directory && feed.endsWith(path);
  const objects = isFeed ? [{ namespace: feed.slice(0, -path.length), name, prefix: `${feed}/` }] : [];
  return { objects, isComplete: true };
}
