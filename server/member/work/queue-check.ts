/** Checks a work queue for dead letters, and for jobs without a consumer. */
import { decodeJobHeader, DUE_DIGITS, formatDueTime, type QueueKeys } from '#common/recipes/queue.js';
import { prefixKeyRange } from '../../state/model/key-range.js';
import { countUnder, keysUnder, type Problem, recordOf, shortened, STUCK_MS, type WorkState } from './work-state.js';

const DUE_TIME = new RegExp(`^\\d{${DUE_DIGITS}}`);
const FORMER_CONSUMERS_MAX = 1_000;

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
  const { ready, active, delayed } = keys;
  const ages = [ready, active, delayed]
    .flatMap((place) => keysUnder(state, place, 1))
    .filter((kv) => decodeJobHeader(recordOf(kv)) !== undefined)
    .map(({ key, modRevision }) =>
      key.startsWith(delayed)
        ? now - Number(DUE_TIME.exec(key.slice(delayed.length))?.[0] ?? now)
        : state.ageOf(modRevision),
    );
  const ageMs = ages.reduce((a, b) => Math.max(a, b), 0);
  if (ageMs < STUCK_MS || hasJustLostConsumer(state, keys)) return [];
  const due = { key: delayed, rangeEnd: delayed + formatDueTime(Math.floor(now)) };
  const count = countUnder(state, ready) + countUnder(state, active) + state.machine.keyIndex.countLive(due);
  return [{ code: 'no-consumer', count, ageMs }];
}

/** A queue with a backlog has old jobs even if its consumer is only restarting. */
function hasJustLostConsumer({ machine, ageOf }: WorkState, keys: QueueKeys): boolean {
  const { rangeEnd } = prefixKeyRange(keys.consumers);
  let leftAt = 0;
  machine.keyIndex.keys.scan(keys.consumers, rangeEnd, FORMER_CONSUMERS_MAX, ({ modRevision }) => {
    leftAt = Math.max(leftAt, modRevision);
    return true;
  });
  return leftAt > 0 && ageOf(leftAt) < STUCK_MS;
}
