/** Checks a work queue. Its keys are described in client/recipes/queue/records.ts. */
import type { ByteString } from '../../lib/bytes.js';
import { countUnder, fieldsOf, keysUnder, type Problem, STUCK_MS, textOf, type WorkState } from './work-state.js';

export const JOB_STATES = ['ready', 'delayed', 'active', 'dead'] as const;

/** The digits of the due time in the key of a delayed job. */
const DUE_DIGITS = 16;
const DUE_TIME = new RegExp(`^\\d{${DUE_DIGITS}}`);
const FORMER_CONSUMERS_MAX = 1_000;

/** `now` is the Unix time, with which the due times of delayed jobs are compared. */
export function checkQueue(state: WorkState, prefix: ByteString, now: number): readonly Problem[] {
  return [...deadLetters(state, prefix), ...unconsumed(state, prefix, now)];
}

function deadLetters(state: WorkState, prefix: ByteString): readonly Problem[] {
  const [first] = keysUnder(state, `${prefix}dead/`, 1);
  const error = textOf(fieldsOf(first?.value)['error']);
  if (first === undefined || error === undefined) return [];
  const count = countUnder(state, `${prefix}dead/`);
  return [{ code: 'dead-letters', count, ageMs: state.ageOf(first.modRevision), error }];
}

/** Only consumers requeue due jobs and the jobs of dead consumers, so both wait like ready jobs. */
function unconsumed(state: WorkState, prefix: ByteString, now: number): readonly Problem[] {
  if (countUnder(state, `${prefix}consumers/`) > 0) return [];
  const [ready, active, delayed] = [`${prefix}ready/`, `${prefix}active/`, `${prefix}delayed/`] as const;
  const ages = [ready, active, delayed]
    .flatMap((place) => keysUnder(state, place, 1))
    .filter(({ value }) => textOf(fieldsOf(value)['id']) !== undefined)
    .map(({ key, modRevision }) =>
      key.startsWith(delayed)
        ? now - Number(DUE_TIME.exec(key.slice(delayed.length))?.[0] ?? now)
        : state.ageOf(modRevision),
    );
  const ageMs = ages.reduce((a, b) => Math.max(a, b), 0);
  if (ageMs < STUCK_MS || hasJustLostConsumer(state, prefix)) return [];
  const due = { key: delayed, rangeEnd: delayed + String(Math.floor(now)).padStart(DUE_DIGITS, '0') };
  const count = countUnder(state, ready) + countUnder(state, active) + state.machine.keyIndex.countLive(due);
  return [{ code: 'no-consumer', count, ageMs }];
}

/** A queue with a backlog has old jobs even if its consumer is only restarting. */
function hasJustLostConsumer({ machine, ageOf }: WorkState, prefix: ByteString): boolean {
  let leftAt = 0;
  machine.keyIndex.keys.scan(`${prefix}consumers/`, `${prefix}consumers0`, FORMER_CONSUMERS_MAX, ({ modRevision }) => {
    leftAt = Math.max(leftAt, modRevision);
    return true;
  });
  return leftAt > 0 && ageOf(leftAt) < STUCK_MS;
}
