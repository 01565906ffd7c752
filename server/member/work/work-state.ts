/** The input and result types of the checks for stuck work. The checks use only local state. */
import type { ByteString } from '../../lib/bytes.ts';
import type { GrantEntry } from '../../state/model/grant-entry.ts';
import { prefixKeyRange, singleKeyRange } from '../../state/model/key-range.ts';
import type { KeyValue } from '../../state/model/result.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import type { RecipeObject } from '../recipe-index.ts';

/** The codes of the findings of `quoratectl doctor`, and the values of the metrics' label `problem`. */
export const PROBLEM_CODES = [
  'schedule-failing',
  'schedule-overdue',
  'schedule-pinned',
  'run-hung',
  'run-interrupted',
  'dead-letters',
  'job-hung',
  'no-consumer',
  'groups-blocked',
  'group-backlog',
  'queue-schedules-overdue',
  'feed-stalled',
  'outbox-held',
  'partitions-unowned',
  'partitions-failing',
  'items-unowned',
  'items-failing',
  'worker-suspect',
  'election-failing',
  'lock-blocked',
  'work-stalled',
] as const;

/** Work counts as stuck after this time, which outlasts the restart of a consumer and the expiry of a default lease. */
export const STUCK_MS = 20_000;

/** The kinds of object whose callbacks can stall. */
export type Subject = 'lock' | 'queue' | 'partition-set' | 'work-set';

/** One of the partitions, items or groups that a problem concerns. */
export interface ProblemItem {
  readonly item: ByteString;
  readonly failures: number;
  readonly client: string;
  readonly error: string;
}

/** A prefix outside an object's own keys, and the key into which a client has written that prefix. */
export interface ForeignKeys {
  readonly prefix: ByteString;
  readonly namedIn: ByteString;
}

/** The field comments of `StuckWork` in diagnosis.proto describe what each field means for each code. */
export interface Problem {
  readonly code: (typeof PROBLEM_CODES)[number];
  readonly count: number;
  readonly invalid?: number;
  readonly ageMs: number;
  readonly client?: string | undefined;
  readonly error?: string | undefined;
  readonly subject?: Subject;
  readonly items?: readonly ProblemItem[];
  readonly token?: number;
  readonly expiry?: { readonly owner: string; readonly remainingMs: number } | undefined;
  /** The keys about which the problem reveals something. */
  readonly reveals?: ForeignKeys;
  /** The items of a work set. */
  readonly itemKeys?: ForeignKeys | undefined;
}

export type StuckWork = Problem & RecipeObject;

export interface WorkState {
  readonly machine: Pick<StateMachine, 'keyIndex' | 'grants' | 'auth'>;
  /** Returns a lower bound of the time since the store reached `revision`. */
  readonly ageOf: (revision: number) => number;
  /** Returns the ID of a work set's item. `key` is relative to the prefix of the items. */
  readonly itemId: (key: Uint8Array) => string;
}

/** Limits what a check parses and returns, because any program can write to the keys of a recipe. */
const RECORD_BYTES_MAX = 16 * 1024;
const TEXT_LENGTH_MAX = 500;
const CHANGED_KEYS_MAX = 1_000;

export function countUnder({ machine }: Pick<WorkState, 'machine'>, prefix: ByteString): number {
  return machine.keyIndex.countLive(prefixKeyRange(prefix));
}

/** Whether one of the first keys under `prefix` was written or deleted in the last `ms`. */
export function changedWithin({ machine, ageOf }: WorkState, prefix: ByteString, ms: number): boolean {
  let changedAt = 0;
  machine.keyIndex.keys.scan(prefix, prefixKeyRange(prefix).rangeEnd, CHANGED_KEYS_MAX, ({ modRevision }) => {
    changedAt = Math.max(changedAt, modRevision);
    return true;
  });
  return changedAt > 0 && ageOf(changedAt) < ms;
}

/** Whether every user who could have named the keys may read them. Others could otherwise learn whether a key exists. */
export function writersMayRead(
  { machine: { auth } }: Pick<WorkState, 'machine'>,
  { prefix, namedIn }: ForeignKeys,
): boolean {
  if (!auth.isEnabled) return true;
  return auth.users().every((name) => {
    const user = auth.user(name);
    const rights = user && auth.rightsOf(user);
    return !rights?.mayWrite(singleKeyRange(namedIn)) || rights.mayRead(prefixKeyRange(prefix));
  });
}

/** Returns the first `max` keys under `prefix`. */
export function keysUnder({ machine }: WorkState, prefix: ByteString, max: number): readonly KeyValue[] {
  const found: KeyValue[] = [];
  machine.keyIndex.everyLive(prefixKeyRange(prefix), (kv) => found.push(kv) < max);
  return found;
}

/** Returns the text of a key's record, which is the first line of its value. It is empty if the key does not exist. */
export function recordOf(kv: KeyValue | undefined): string {
  const [line = ''] = kv?.value.slice(0, RECORD_BYTES_MAX).split('\n', 1) ?? [];
  return Buffer.from(line, 'latin1').toString();
}

/** Returns the object of a lock. A member does not know where its namespace ends. Its permissions are those of `name/`. */
export function lockObject(name: ByteString): RecipeObject {
  return { namespace: '', name, prefix: `${name}/` };
}

/** Returns the name of a holder's client. */
export function clientOf({ metadata }: Pick<GrantEntry, 'metadata'>): string | undefined {
  return shortened(Buffer.from(metadata, 'latin1').toString() || 'unnamed');
}

export function shortened(text: string | undefined): string | undefined {
  return text?.slice(0, TEXT_LENGTH_MAX);
}
