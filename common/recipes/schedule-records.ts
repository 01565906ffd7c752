/**
 * Encodes and decodes the values of a schedule's keys. An unreadable value, as after a manual edit, counts as absent,
 * and the next instance rewrites it.
 */
import { parseJsonObject } from './fields.ts';
import { slotIn, slotText } from './schedule-keys.ts';

/** The value of a schedule's `last` key: the newest scheduled time that an instance claimed or recorded as missed. */
export interface Last {
  readonly slot: number;
  /** A random ID by which the instance that claimed the run recognizes its own write. Empty if the record has none. */
  readonly claim: string;
  /** The next scheduled time, stored only for display. */
  readonly next: number | undefined;
}

/**
 * The recorded state of a scheduled run.
 * - `running`: an instance claimed the run and has not recorded its end.
 * - `overlapped`: skipped because the previous run had not ended.
 * - `missed`: skipped because it was too late to start, or a newer run took its place after the previous run had ended.
 */
export type RunState = 'running' | 'succeeded' | 'failed' | 'overlapped' | 'missed';

export interface RunRecord {
  readonly state: RunState;
  readonly claim: string;
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /**
   * Set if the instance returned the run without starting it: the attempt that is still to start. It replaces
   * `attempt`, which can be one lower in such a record.
   */
  readonly pending?: number;
  /** The name of the instance that claimed the run, for display. */
  readonly by: string;
  /** When that instance joined the schedule, in epoch milliseconds. Stored records can lack this field. */
  readonly joinedAt?: number;
  /** The `expectedDuration` of that instance. */
  readonly expectedMs?: number | undefined;
  readonly startedAt?: number;
  readonly endedAt?: number;
  readonly token?: number;
  /** The first line of the job's error. */
  readonly error?: string;
  /** Set if a stop, a forced release or an outage has made the run fail, and not its job. */
  readonly wasInterrupted?: true;
  /** The shortest time from `endedAt` to the retry, if a `RetryAfterError` has requested one. */
  readonly retryAfterMs?: number;
  /** Set if a `RetryAfterError` has ruled out a retry. */
  readonly isFinal?: true;
}

/**
 * The value of a schedule's `unused` key, which instances write if their options differ from the stored ones. It applies
 * only if it is newer than the `spec` key.
 */
export interface Unused {
  /** The time in which the cluster has served, and no instance has confirmed the stored options. */
  readonly ms: number;
  /** The `version` option of the instance that has written the key. */
  readonly version: number;
  /** The revision at which that instance has registered. */
  readonly registeredAt: number;
}

/** Stored options that are unused for this long are replaced, or reported if their version is higher. */
export const UNUSED_MS = 600_000;

/** The options in a schedule's `spec` key that members read. Only the SDK can validate the others. */
export interface SpecTiming {
  readonly overlap: 'forbid' | 'queue' | 'allow';
  readonly spread: number;
  readonly retries: number;
  readonly version: number;
}

const STATES: ReadonlySet<unknown> = new Set(['running', 'succeeded', 'failed', 'overlapped', 'missed']);
const NUMBERS = ['pending', 'joinedAt', 'expectedMs', 'startedAt', 'endedAt', 'token', 'retryAfterMs'] as const;

export function lastText({ slot, claim, next }: Last): string {
  return `${slotText(slot)} ${JSON.stringify({ claim, next: next === undefined ? undefined : slotText(next) })}`;
}

export function lastFrom(text: string): Last | undefined {
  const slot = slotIn(text);
  if (slot === undefined) return undefined;
  const { claim, next } = parseJsonObject(text.slice(slotText(slot).length));
  return {
    slot,
    claim: typeof claim === 'string' ? claim : '',
    next: typeof next === 'string' ? slotIn(next) : undefined,
  };
}

export function runFrom(text: string): RunRecord | undefined {
  const fields = parseJsonObject(text);
  const { state, attempt, claim, by, error, wasInterrupted, isFinal } = fields;
  if (!STATES.has(state) || !Number.isSafeInteger(attempt)) return undefined;
  // Any client with write permission can store a record, so fields of the wrong type are dropped.
  const numbers = NUMBERS.filter((name) => Number.isFinite(fields[name])).map((name) => [name, fields[name]]);
  return {
    ...({ state, attempt } as Pick<RunRecord, 'state' | 'attempt'>),
    claim: typeof claim === 'string' ? claim : '',
    by: typeof by === 'string' ? by : '',
    ...Object.fromEntries(numbers),
    ...(typeof error === 'string' && { error }),
    ...(wasInterrupted === true && { wasInterrupted }),
    ...(isFinal === true && { isFinal }),
  };
}

export function unusedFrom(text: string): Unused | undefined {
  const { ms, version, registeredAt } = parseJsonObject(text);
  const isValid = typeof ms === 'number' && typeof version === 'number' && typeof registeredAt === 'number';
  return isValid ? { ms, version, registeredAt } : undefined;
}

export function timingFrom(text: string): SpecTiming {
  const { overlap, spread, retries, version } = parseJsonObject(text);
  return {
    overlap: overlap === 'queue' || overlap === 'allow' ? overlap : 'forbid',
    spread: typeof spread === 'number' ? Math.max(0, spread) : 0,
    retries: typeof retries === 'number' ? retries : 0,
    version: typeof version === 'number' ? version : 0,
  };
}
