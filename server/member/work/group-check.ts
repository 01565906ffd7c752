/** Checks the groups of a work queue for jobs that block them, and for backlogs. */
import { countAttempts, decodeJobHeader, type QueueKeys, type StoredJob } from '../../../common/recipes/queue.ts';
import type { ByteString } from '../../lib/bytes.ts';
import { prefixKeyRange } from '../../state/model/key-range.ts';
import type { KeyValue } from '../../state/model/result.ts';
import { blockingJobOf } from './blocked-groups.ts';
import {
  countUnder,
  keysUnder,
  type Problem,
  type ProblemItem,
  recordOf,
  shortened,
  type WorkState,
} from './work-state.ts';

/** The most groups of one queue that a check inspects, and the most between two pauses. */
const CHECKED_GROUPS_MAX = 20_000;
const SLICE_GROUPS = 250;
/** The most groups that a problem names. */
const NAMED_GROUPS_MAX = 20;
/** A group has a backlog if this many jobs wait behind its head, and the first of them has waited this long. */
const BACKLOG = { jobs: 1_000, ms: 60_000 } as const;

/** Yields to the event loop if necessary. Resolves with false if the check must end. */
export type Pause = () => Promise<boolean>;

type JobHeader = Omit<StoredJob, 'payload'>;

interface Group {
  readonly id: ByteString;
  /** The number of jobs behind the head. */
  readonly waiting: number;
  readonly ageMs: number;
  /** The job that blocks the group. */
  readonly blocker?: JobHeader | undefined;
}

export async function checkGroups(state: WorkState, keys: QueueKeys, pause: Pause): Promise<readonly Problem[]> {
  return [...(await blockedGroups(state, keys, pause)), ...(await backlogs(state, keys, pause))];
}

async function blockedGroups(state: WorkState, keys: QueueKeys, pause: Pause): Promise<readonly Problem[]> {
  const { keyIndex } = state.machine;
  const blocked: Group[] = [];
  const range = prefixKeyRange(keys.heads);
  let from = range.key;
  for (let checked = 0; checked < CHECKED_GROUPS_MAX; checked += SLICE_GROUPS) {
    let left = SLICE_GROUPS;
    keyIndex.everyLive({ ...range, key: from }, ({ key }) => {
      const id = key.slice(keys.heads.length);
      const head = blockingJobOf(keyIndex, keys.prefix, id);
      if (head !== undefined) {
        const blocker = decodeJobHeader(recordOf(head));
        const ageMs = state.ageOf(blocker?.blockedAt ?? head.modRevision);
        blocked.push({ id, waiting: countUnder(state, `${keys.waiting}${id}/`), ageMs, blocker });
      }
      from = `${key}\0`;
      return (left -= 1) > 0;
    });
    if (left > 0 || !(await pause())) break;
  }
  if (blocked.length === 0) return [];
  return [{ code: 'groups-blocked', count: blocked.length, ...summaryOf(blocked) }];
}

/** A blocked group is omitted, because it has its own problem. */
async function backlogs(state: WorkState, keys: QueueKeys, pause: Pause): Promise<readonly Problem[]> {
  const deep: Group[] = [];
  const query = { prefix: keys.waiting, dirBytes: keys.waiting.length, limit: SLICE_GROUPS };
  let jobsLeft = countUnder(state, keys.waiting);
  let fromKey = keys.waiting;
  for (let checked = 0; checked < CHECKED_GROUPS_MAX && jobsLeft >= BACKLOG.jobs; checked += SLICE_GROUPS) {
    const { children, next } = state.machine.keyIndex.children({ ...query, fromKey });
    for (const { path, keys: waiting } of children) {
      jobsLeft -= waiting;
      const [first] = waiting < BACKLOG.jobs ? [] : keysUnder(state, path, 1);
      if (first === undefined) continue;
      const id = path.slice(keys.waiting.length, -1);
      const ageMs = state.ageOf(first.modRevision);
      const isBlocked = blockingJobOf(state.machine.keyIndex, keys.prefix, id) !== undefined;
      if (ageMs >= BACKLOG.ms && !isBlocked) deep.push({ id, waiting, ageMs });
    }
    if (next === undefined || !(await pause())) break;
    fromKey = next;
  }
  if (deep.length === 0) return [];
  const count = deep.reduce((sum, { waiting }) => sum + waiting, 0);
  return [{ code: 'group-backlog', count, ...summaryOf(deep) }];
}

/** Returns the dead letter that blocks a group, if there is one. */
export function deadHeadOf(
  { machine: { keyIndex } }: WorkState,
  keys: QueueKeys,
  id: ByteString,
): KeyValue | undefined {
  const head = keys.prefix + (keyIndex.live(keys.heads + id)?.value ?? '');
  return head.startsWith(keys.dead) ? keyIndex.live(head) : undefined;
}

/** Names the deepest groups first. */
function summaryOf(groups: readonly Group[]): Pick<Problem, 'ageMs' | 'items'> {
  const named = groups.toSorted((a, b) => b.waiting - a.waiting).slice(0, NAMED_GROUPS_MAX);
  const items = named.map(({ id, blocker }): ProblemItem => {
    const { error, lastError } = blocker ?? {};
    // Another program can store any number, and the response has an unsigned integer.
    const attempts = Math.max(0, Math.floor(blocker === undefined ? 0 : countAttempts(blocker))) || 0;
    return { item: id, failures: attempts, client: '', error: shortened(error ?? lastError) ?? '' };
  });
  return { ageMs: groups.reduce((most, { ageMs }) => Math.max(most, ageMs), 0), items };
}
