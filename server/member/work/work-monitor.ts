/**
 * Finds stuck work in this member's state, for `quoratectl doctor`, the console and the metrics. It runs on request, in
 * slices, and reads only local state, so it works without a leader and while all consumers are dead.
 */
import {
  FEED_LAYOUT,
  PARTITIONS_LAYOUT,
  QUEUE_LAYOUT,
  SCHEDULE_LAYOUT,
  WORK_SET_LAYOUT,
} from '../../../common/recipes/layouts.ts';
import { JOB_STATES, type JobState, queueKeys } from '../../../common/recipes/queue.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { type Clock, yieldToEventLoop } from '../../lib/clock.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { RaftNode } from '../../node/raft-node.ts';
import { type Caller, MEMBER } from '../../state/model/caller.ts';
import { prefixKeyRange } from '../../state/model/key-range.ts';
import type { RevisionTimes } from '../maintenance/revision-times.ts';
import type { RecipeIndex, RecipeObject, RecipeObjects } from '../recipe-index.ts';
import { AbandonedSets } from './abandoned-sets.ts';
import { FeedCheck } from './feed-check.ts';
import { checkGroups } from './group-check.ts';
import { checkPartitions } from './partitions-check.ts';
import { checkQueue } from './queue-check.ts';
import { checkQueueSchedules, type ScheduleSearch } from './queue-schedule-check.ts';
import type { ReportedWork } from './reported-work.ts';
import { checkSchedule, type Losses } from './schedule-check.ts';
import { type ItemId, SEARCHED_KEYS_MAX, UnownedItems } from './unowned-items.ts';
import type { WorkSetWatch } from './work-set-watch.ts';
import { countUnder, type Problem, type StuckWork, type WorkState, writersMayRead } from './work-state.ts';

const REVISIONS_MAX = 1_000;
const SLICE_MS = 2;
export const REPORTS_MAX = 8;

export interface WorkMonitorDeps {
  readonly node: Pick<RaftNode, 'machine' | 'isServing' | 'onEvents'>;
  readonly recipes: Pick<RecipeIndex, 'ready' | 'list'>;
  readonly times: Pick<RevisionTimes, 'ageOf'>;
  readonly clock: Clock;
  readonly itemId: ItemId;
  readonly jobStart: ScheduleSearch['jobStart'];
  readonly lostRuns: Losses;
  /** The problems that leave no trace in the state, and that the member has remembered. Default: none. */
  readonly remembered?: () => readonly StuckWork[];
  readonly outcomes?: Pick<ReportedWork, 'failures'>;
  readonly workSets?: Pick<WorkSetWatch, 'problems' | 'failures'>;
}

export interface WorkReport {
  readonly stuck: readonly StuckWork[];
  /** The jobs of all checked queues, by state. A job behind the head of its group counts as ready. */
  readonly jobs: Readonly<Record<JobState, number>>;
  /** False if the index of the recipes or a search has reached a limit, or a snapshot is replacing the state. */
  readonly isComplete: boolean;
}

export interface WorkQuery {
  /** Without a caller, the report is for the metrics. */
  readonly caller?: Caller;
  /** Checks only this feed, such as `shop/feed/search`. */
  readonly feed?: ByteString | undefined;
  /** Returns only the failures and the dead workers of this work set or partition set, such as `shop/work-sets/hub`, or of all if it is empty. */
  readonly workSet?: ByteString | undefined;
  /** Checks only the elections. */
  readonly electionsOnly?: boolean;
  /** At this time of the member's clock, the report ends incomplete. */
  readonly deadline?: number | undefined;
}

type Check = (state: WorkState, object: RecipeObject) => readonly Problem[] | Promise<readonly Problem[]>;

export class WorkMonitor {
  readonly #deps: WorkMonitorDeps;
  readonly #feeds = new FeedCheck();
  readonly #unowned: UnownedItems;
  readonly #abandoned: AbandonedSets;
  #reports = 0;

  constructor(deps: WorkMonitorDeps) {
    this.#deps = deps;
    this.#unowned = new UnownedItems(deps.itemId);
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

  async #check(query: WorkQuery): Promise<WorkReport> {
    const { caller = MEMBER, feed, workSet, electionsOnly, deadline = Infinity } = query;
    const { node, recipes, times, clock, itemId, lostRuns, outcomes, workSets, remembered = () => [] } = this.#deps;
    const current = (): WorkState => ({ machine: node.machine, ageOf: (at) => times.ageOf(at), itemId });
    const mayRead = (keys: ByteString): boolean =>
      node.machine.authorize(caller, { kind: 'watch', ...prefixKeyRange(keys) }) === undefined;
    // The metrics need no login.
    const mayReveal = ({ reveals }: Pick<Problem, 'reveals'>): boolean =>
      reveals === undefined || (caller === MEMBER ? writersMayRead(node, reveals) : mayRead(reveals.prefix));
    const visible = (problems: readonly StuckWork[]): StuckWork[] =>
      problems.filter((one) => mayRead(one.prefix) && mayReveal(one));
    const jobs = { ready: 0, delayed: 0, active: 0, dead: 0 };
    if (workSet !== undefined) {
      const only = workSet === '' ? undefined : `${workSet}/`;
      const failing = workSets?.failures(only) ?? [];
      const abandoned = this.#abandoned
        .check(current(), failing, 0)
        .filter(({ prefix }) => only === undefined || prefix === only);
      const partitions = outcomes?.failures(only).filter(({ code }) => code === 'partitions-failing') ?? [];
      return { stuck: visible([...abandoned, ...failing, ...partitions]), jobs, isComplete: true };
    }
    if (electionsOnly === true)
      return { stuck: visible(remembered()).filter(({ code }) => code === 'election-failing'), jobs, isComplete: true };
    if (feed === undefined) await recipes.ready();
    const search = { keysLeft: SEARCHED_KEYS_MAX.total, isComplete: true, pause: pauses(clock, deadline), mayReveal };
    const known =
      feed === undefined ? [...remembered(), ...(workSets?.problems() ?? [])] : (outcomes?.failures(`${feed}/`) ?? []);
    const failingFeeds = known.filter(({ code }) => code === 'feed-stalled');
    const checks: Readonly<Record<string, Check>> = {
      [SCHEDULE_LAYOUT.directory]: (state, object) => checkSchedule(state, object, lostRuns, clock.wallTime()),
      [FEED_LAYOUT.directory]: (state, object) =>
        failingFeeds.some(({ prefix }) => prefix === object.prefix) ? [] : this.#feeds.check(state, object),
      [PARTITIONS_LAYOUT.directory]: checkPartitions,
      [WORK_SET_LAYOUT.directory]: (state, object) => this.#unowned.check(state, object, search, clock.now()),
      [QUEUE_LAYOUT.directory]: async (state, { namespace, name }) => {
        const keys = queueKeys(name, namespace);
        for (const place of JOB_STATES) jobs[place] += countUnder(state, keys[place]);
        jobs.ready += countUnder(state, keys.waiting);
        const now = clock.wallTime();
        return [
          ...checkQueue(state, keys, now),
          ...(await checkGroups(state, keys, search.pause)),
          ...(await checkQueueSchedules(state, keys, { now, pause: search.pause, jobStart: this.#deps.jobStart })),
        ];
      },
    };
    const stuck = visible(feed === undefined ? [...this.#abandoned.check(current(), known), ...known] : failingFeeds);
    const { machine } = node;
    for (const [directory, check] of Object.entries(checks)) {
      const listed = feed === undefined ? recipes.list(directory) : onlyFeed(directory, feed);
      search.isComplete &&= listed.isComplete;
      for (const object of listed.objects) {
        if (!(await search.pause())) return { stuck, jobs, isComplete: false };
        if (!mayRead(object.prefix)) continue;
        for (const problem of await check(current(), object))
          if (mayReveal(problem)) stuck.push({ ...problem, ...object });
      }
    }
    return { stuck, jobs, isComplete: search.isComplete && node.isServing && node.machine === machine };
  }

  /** Returns a lower bound of the age of each revision. Throws INVALID_REVISION above REVISIONS_MAX revisions. */
  agesOf(revisions: readonly number[]): readonly number[] {
    if (revisions.length > REVISIONS_MAX)
      throw new QuorateError('INVALID_REVISION', `${revisions.length} revisions, and the limit is ${REVISIONS_MAX}`);
    return revisions.map((revision) => this.#deps.times.ageOf(revision));
  }
}

/** Returns a function that yields to the event loop after each slice, and resolves with false after the deadline. */
function pauses(clock: Clock, deadline: number): () => Promise<boolean> {
  let sliceEnd = clock.now() + SLICE_MS;
  return async (): Promise<boolean> => {
    if (clock.now() <= sliceEnd) return true;
    await yieldToEventLoop(clock);
    if (clock.now() > deadline) return false;
    sliceEnd = clock.now() + SLICE_MS;
    return true;
  };
}

function onlyFeed(directory: string, feed: ByteString): RecipeObjects {
  const name = feed.slice(feed.lastIndexOf('/') + 1);
  const path = directory + name;
  const isFeed = directory === FEED_LAYOUT.directory && feed.endsWith(path);
  const objects = isFeed ? [{ namespace: feed.slice(0, -path.length), name, prefix: `${feed}/` }] : [];
  return { objects, isComplete: true };
}
