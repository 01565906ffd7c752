/** Checks a work queue for dead letters, and for jobs without a consumer. */
import { decodeJobHeader, DUE_DIGITS, formatDueTime, type QueueKeys } from '../../../common/recipes/queue.ts';
import {
  changedWithin,
  countUnder,
  keysUnder,
  type Problem,
  recordOf,
  shortened,
  STUCK_MS,
  type WorkState,
} from './work-state.ts';

const DUE_TIME = new RegExp(`^\\d{${DUE_DIGITS}}`);

/** `now` is the Unix time, with which the due times of delayed jobs are compared. */
export function checkQueue(state: WorkState, keys: QueueKeys, now: number): readonly Problem[] {
  return [...deadLetters(state, keys), ...unconsumed(state, keys, now)];
}

function deadLetters(state: WorkState, keys: QueueKeys): readonly Problem[] {
  const [first] = keysUnder(state, keys.dead, 1);
  const error = shortened(decodeJobHeader(recordOf(first))?.error);
  if (first === undefined || error === undefined) return [];
  const count = countUnder(state, keys.dead);
  return [{ code: 'dead-letters', count, ageMs: state.ageOf(first.modRevision), error }];
}

/** Only consumers requeue due jobs and the jobs of dead consumers, so both wait like ready jobs. */
function unconsumed(state: WorkState, keys: QueueKeys, now: number): readonly Problem[] {
  if (countUnder(state, keys.consumers) > 0) return [];
  const { ready, active, delayed, waiting } = keys;
  const ages = [ready, active, delayed]
    .flatMap((place) => keysUnder(state, place, 1))
    .filter((kv) => decodeJobHeader(recordOf(kv)) !== undefined)
    .map(({ key, modRevision }) =>
      key.startsWith(delayed)
        ? now - Number(DUE_TIME.exec(key.slice(delayed.length))?.[0] ?? now)
        : state.ageOf(modRevision),
    );
  const ageMs = ages.reduce((a, b) => Math.max(a, b), 0);
  // A queue with a backlog has old jobs even if its consumer is only restarting.
  if (ageMs < STUCK_MS || changedWithin(state, keys.consumers, STUCK_MS)) return [];
  const due = { key: delayed, rangeEnd: delayed + formatDueTime(Math.floor(now)) };
  const dueCount = state.machine.keyIndex.countLive(due);
  const count = [ready, active, waiting].reduce((sum, place) => sum + countUnder(state, place), dueCount);
  return [{ code: 'no-consumer', count, ageMs }];
}
