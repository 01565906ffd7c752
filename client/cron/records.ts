/**
 * What the keys of a schedule hold, as text and back. Whatever cannot be read counts as absent: somebody may have written there by
 * hand, and the next instance writes it anew.
 */
import { MISSED_MAX, type Spec, specFrom } from './spec.js';
import { slotIn, slotText } from './schedule-keys.js';

/** The newest slot that was decided. */
export interface Last {
  readonly slot: number;
  /** Names the claim among all others. Empty: nobody's, the schedule begins here. */
  readonly claim: string;
  /** The slot after it, for people who look at the schedule. */
  readonly next: number | undefined;
}

/**
 * `running`: claimed, and not ended as far as the record says. `overlapped`: not started because the run before it had not ended.
 * `missed`: not started because it was too late.
 */
export type RunState = 'running' | 'succeeded' | 'failed' | 'overlapped' | 'missed';

export interface RunRecord {
  readonly state: RunState;
  readonly claim: string;
  /** From 1. */
  readonly attempt: number;
  /** The instance, for people. */
  readonly by: string;
  readonly startedAt?: number;
  readonly endedAt?: number;
  readonly token?: number;
  /** Of the error: the first line. */
  readonly error?: string;
}

export interface StoredSpec extends Spec {
  /** When the rule was registered. Of the slots up to this time, only `carried` can still run. */
  readonly since: number;
  /** Slots that were pending at a rule change and that both rules name, in ascending order. Older clients ignore them. */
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

export function runText(record: RunRecord): string {
  return JSON.stringify(record);
}

export function runFrom(text: string): RunRecord | undefined {
  const record = objectFrom(text);
  if (record === undefined || !STATES.has(record['state']) || !Number.isSafeInteger(record['attempt']))
    return undefined;
  return record as unknown as RunRecord;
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
