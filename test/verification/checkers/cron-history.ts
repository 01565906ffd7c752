/**
 * Reconstructs a schedule's history from its keys in the committed log: the rules in force, the claims, and their
 * results. It supports only rules that restrict the seconds field, which are the same in every time zone.
 */
import type { CronWrite } from './cron-record.ts';

export interface CronSpec {
  readonly rule: string;
  /** The seconds of each minute at which the rule fires. */
  readonly seconds: ReadonlySet<number>;
  readonly missed: 'once' | 'skip' | { readonly all: number };
  readonly startWithin: number;
  readonly overlap: 'forbid' | 'queue' | 'allow';
  readonly retries: number;
  readonly spread: number;
  /** When the rule was registered. Of the slots up to this time, only those in `carried` may run. */
  readonly since: number;
  /** Slots that were pending at a rule change and match both rules. The checker computes them independently. */
  readonly carried: readonly number[];
  /** All manually triggered slots in the schedule's history, in order. */
  readonly asked: readonly number[];
}

export interface CronAttempt {
  readonly slot: number;
  readonly attempt: number;
}

/** A transaction that advanced the schedule past one or more slots. */
export interface CronClaim {
  readonly id: string;
  readonly at: number;
  readonly revision: number;
  /** The claiming instance. Undefined for the first registration of the schedule. */
  readonly by: string | undefined;
  /**
   * `begin`: the schedule was first registered. `run`: the slots are to run. `miss`: the slots are skipped as missed.
   */
  readonly kind: 'begin' | 'run' | 'miss';
  readonly attempts: readonly CronAttempt[];
  /** The schedule's settings at the time of the claim. */
  readonly spec: CronSpec;
  /** The newest slot that was decided before this claim. */
  readonly decided: number;
  /** The newest slot that is decided after this claim. */
  readonly newest: number;
}

export interface CronEnd extends CronAttempt {
  readonly claim: string;
  /** The recorded state, or `returned` if the instance gave the attempt up without starting it. */
  readonly state: string;
  readonly at: number;
  readonly revision: number;
}

export interface CronRegistration {
  readonly at: number;
  readonly spec: CronSpec;
  /** The next slot that the registration announced in `last`. NaN: none. */
  readonly next: number;
}

export interface CronHistory {
  readonly schedule: string;
  readonly specs: readonly CronRegistration[];
  readonly claims: readonly CronClaim[];
  readonly ends: readonly CronEnd[];
}

const SLOT_LENGTH = '2020-01-01T00:00:00.000Z'.length;
const MINUTE_MS = 60_000;
/** The highest `missed.all`: older slots can never run. */
const CARRIED_MAX = 50;

/** Builds the history of one schedule from its writes, which must be in log order. */
export function cronHistoryFrom(schedule: string, writes: readonly CronWrite[]): CronHistory {
  const specs: CronRegistration[] = [];
  const claims: CronClaim[] = [];
  const ends: CronEnd[] = [];
  let last = { id: '', slot: 0 };
  const asked = writes.flatMap(({ key, value }) => (key === 'asked' && value !== undefined ? [Date.parse(value)] : []));
  for (const group of byRevision(writes)) {
    const { at, revision } = group[0];
    const valueOf = (key: string): string | undefined => group.find((write) => write.key === key)?.value;
    const specText = valueOf('spec');
    if (specText !== undefined) {
      const registered = succeeding(specs.at(-1)?.spec, { ...specFrom(specText), asked, carried: [] }, last.slot);
      const { next = '' } = JSON.parse(valueOf('last')?.slice(SLOT_LENGTH) ?? '{}') as { next?: string };
      specs.push({ at, spec: registered, next: Date.parse(next) });
    }
    const spec = specs.at(-1)?.spec;
    const text = valueOf('last');
    const runs = group.flatMap(({ key, value }) =>
      key.startsWith('runs/') && value !== undefined ? [run(key, value)] : [],
    );
    if (text === undefined || spec === undefined) {
      ends.push(...runs.map((each) => ({ ...each, at, revision })));
      continue;
    }
    const newest = Date.parse(text.slice(0, SLOT_LENGTH));
    const { claim: id } = JSON.parse(text.slice(SLOT_LENGTH)) as { claim: string };
    // A rule change rewrites `last` only to update the next slot. That is not a new claim.
    if (id === last.id && newest === last.slot) continue;
    const kind = runs.length === 0 ? 'begin' : runs.some(({ state }) => state === 'missed') ? 'miss' : 'run';
    claims.push({ id, at, revision, by: runs[0]?.by, kind, attempts: runs, spec, decided: last.slot, newest });
    last = { id, slot: newest };
  }
  return { schedule, specs, claims, ends };
}

/**
 * Returns the newest claim up to `claim` that was not entirely skipped for overlap. `since` is when the last of the
 * claims after it was skipped.
 */
export function lastRunClaim(
  { claims, ends }: CronHistory,
  claim: CronClaim,
): { readonly claim: CronClaim | undefined; readonly since: number } {
  let since = 0;
  const place = claims.indexOf(claim);
  const found = claims.slice(0, place + 1).findLast(({ id, kind, attempts }) => {
    const leftOut = ends.filter((end) => end.claim === id && end.state === 'overlapped');
    if (kind !== 'run' || leftOut.length < attempts.length) return true;
    since = Math.max(since, ...leftOut.map(({ at }) => at));
    return false;
  });
  return { claim: found, since };
}

/** Returns the first slot after `after` that matches the rule or was triggered manually. */
export function nextSlot(spec: CronSpec, after: number): number {
  return Math.min(nextNamed(spec, after), ...spec.asked.filter((slot) => slot > after));
}

function succeeding(old: CronSpec | undefined, spec: CronSpec, decided: number): CronSpec {
  if (old === undefined) return spec;
  const carried: number[] = [];
  for (let slot = nextNamed(old, decided); slot <= spec.since; slot = nextNamed(old, slot)) {
    if (isNamed(spec, slot)) carried.push(slot);
  }
  return { ...spec, carried: carried.slice(-CARRIED_MAX) };
}

export function nextNamed(spec: CronSpec, after: number): number {
  const carried = spec.carried.find((slot) => slot > after);
  if (carried !== undefined) return carried;
  let slot = (Math.floor(Math.max(after, spec.since) / 1_000) + 1) * 1_000;
  while (!isNamed(spec, slot)) slot += 1_000;
  return slot;
}

export function isNamed({ seconds }: CronSpec, slot: number): boolean {
  return slot % 1_000 === 0 && seconds.has((slot % MINUTE_MS) / 1_000);
}

function* byRevision(writes: readonly CronWrite[]): Generator<readonly [CronWrite, ...CronWrite[]]> {
  let group: [CronWrite, ...CronWrite[]] | undefined;
  for (const write of writes) {
    if (group?.[0].revision === write.revision) group.push(write);
    else {
      if (group !== undefined) yield group;
      group = [write];
    }
  }
  if (group !== undefined) yield group;
}

function run(key: string, value: string): Omit<CronEnd, 'at' | 'revision'> & { readonly by: string } {
  const record = JSON.parse(value) as { claim: string; attempt: number; pending?: number; state: string; by: string };
  const returned = record.pending !== undefined && { state: 'returned', attempt: record.pending };
  return { ...record, ...returned, slot: Date.parse(key.slice('runs/'.length)) };
}

function specFrom(text: string): Omit<CronSpec, 'asked' | 'carried'> {
  const stored = JSON.parse(text) as Omit<CronSpec, 'asked' | 'seconds' | 'since' | 'startWithin'> & {
    readonly since: string;
    readonly startWithin: number | null;
  };
  return {
    ...stored,
    seconds: secondsOf(stored.rule),
    // JSON has no Infinity.
    startWithin: stored.startWithin ?? Infinity,
    since: Date.parse(stored.since),
  };
}

function secondsOf(rule: string): ReadonlySet<number> {
  const [seconds = '', ...others] = rule.split(' ');
  if (others.join(' ') !== '* * * * *')
    throw new Error(`only rules that restrict the seconds field are supported: ${rule}`);
  const all = Array.from({ length: 60 }, (_, second) => second);
  if (seconds === '*') return new Set(all);
  if (!seconds.startsWith('*/')) return new Set(seconds.split(',').map(Number));
  const step = Number(seconds.slice(2));
  return new Set(all.filter((second) => second % step === 0));
}
