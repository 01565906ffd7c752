/**
 * Encodes and decodes the values of a schedule's keys. An unreadable value, as after a manual edit, counts as absent,
 * and the next instance rewrites it.
 */
import { MISSED_MAX, type Spec, specFrom } from './spec.js';
import { slotIn, slotText } from './schedule-keys.js';

export { SCHEDULE_LAYOUT } from '#common/recipe-layouts.js';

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
   * Set if the instance returned the run without starting it: the attempt that is still to start. Clients before 0.4.0
   * ignore this field, and take over a `running` record as if its instance had died. They count an attempt for the first
   * such run, so `attempt` is one lower in that record.
   */
  readonly pending?: number;
  /** The name of the instance that claimed the run, for display. */
  readonly by: string;
  readonly startedAt?: number;
  readonly endedAt?: number;
  readonly token?: number;
  /** The first line of the job's error. */
  readonly error?: string;
}

export interface StoredSpec extends Spec {
  /**
   * When the current cron rule was registered. A run that was due at or before this time is skipped, unless `carried`
   * lists it as still pending from the previous rule.
   */
  readonly since: number;
  /**
   * The scheduled times that were still pending when the cron rule changed and that match both the old and the new
   * rule, in ascending order. Older clients ignore this field.
   */
  readonly carried: readonly number[];
}

const STATES: ReadonlySet<unknown> = new Set(['running', 'succeeded', 'failed', 'overlapped', 'missed']);

export function lastText({ slot, claim, next }: Last): string {
  return `${slotText(slot)} ${JSON.stringify({ claim, next: next === undefined ? undefined : slotText(next) })}`;
}

export function lastFrom(text: string): Last | undefined {
  const slot = slotIn(text);
  if (slot === undefined) return undefined;
  const { claim, next } = objectFrom(text.slice(slotText(slot).length)) ?? {};
  return {
    slot,
    claim: typeof claim === 'string' ? claim : '',
    next: typeof next === 'string' ? slotIn(next) : undefined,
  };
}

export function runFrom(text: string): RunRecord | undefined {
  const record = objectFrom(text);
  if (record === undefined || !STATES.has(record['state']) || !Number.isSafeInteger(record['attempt']))
    return undefined;
  // Any client with write permission can store a record, so fields of the wrong type are dropped.
  const { state, attempt, pending, claim, by, startedAt, endedAt, token, error } = record;
  const numbers = Object.entries({ pending, startedAt, endedAt, token }).filter(([, value]) => Number.isFinite(value));
  return {
    ...({ state, attempt } as Pick<RunRecord, 'state' | 'attempt'>),
    claim: typeof claim === 'string' ? claim : '',
    by: typeof by === 'string' ? by : '',
    ...Object.fromEntries(numbers),
    ...(typeof error === 'string' && { error }),
  };
}

export function specText({ since, carried, ...spec }: StoredSpec): string {
  return JSON.stringify({ ...spec, since: slotText(since), carried: carried.map(slotText) });
}

export function storedSpecFrom(text: string): StoredSpec | undefined {
  const stored = objectFrom(text);
  const since = typeof stored?.['since'] === 'string' ? slotIn(stored['since']) : undefined;
  if (stored === undefined || since === undefined) return undefined;
  try {
    return { ...specFrom(stored), since, carried: slotsFrom(stored['carried']) };
  } catch {
    return undefined;
  }
}

function slotsFrom(texts: unknown): readonly number[] {
  return Array.isArray(texts) ? texts.slice(-MISSED_MAX).flatMap((text) => slotIn(String(text)) ?? []) : [];
}

function objectFrom(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}
