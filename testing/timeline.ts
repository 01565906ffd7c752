/** The timeline of a test cluster: its faults, Raft leaders, locks, jobs and items, as lines of text. */
import { type ByteString, bytesFrom } from '../server/lib/bytes.ts';
import type { Command } from '../server/state/model/command.ts';
import type { GrantEntry } from '../server/state/model/grant-entry.ts';
import type { Event } from '../server/state/model/result.ts';
import type { StateMachine } from '../server/state/state-machine.ts';
import { findCycle } from './deadlock.ts';
import { ItemOwners } from './item-owners.ts';
import type { VirtualTime } from './virtual/time.ts';

const ENTRIES_MAX = 10_000;
const TEXT_LENGTH_MAX = 200;
const SUMMARY_LINES_MAX = 40;
/** A summary shows a longer series of routine entries as its first entry and its last three. */
const ROUTINE_MAX = 5;
/** Further waiters of a lock appear when they have moved up. */
const WAITERS_MAX = 16;

type HoldEnd = 'released' | 'expired' | 'lost';

/** The commands that end a hold without a loss. */
const ENDS: Readonly<Partial<Record<Command['kind'], HoldEnd>>> = {
  grantRelease: 'released',
  grantReleaseOwned: 'released',
  txn: 'released',
  clusterTime: 'expired',
};

interface Entry {
  readonly line: string;
  /** The use of locks and the start and end of jobs are routine, unlike faults and their consequences. */
  readonly isRoutine: boolean;
}

export class Timeline {
  /** How many holders have lost a lock instead of releasing it. */
  locksLost = 0;
  /** How many locks have reached the end of their duration. */
  locksExpired = 0;
  readonly #time: VirtualTime;
  readonly #entries: Entry[] = [];
  readonly #holders = new Map<ByteString, readonly GrantEntry[]>();
  readonly #waiters = new Map<ByteString, readonly GrantEntry[]>();
  readonly #itemOwners = new ItemOwners();
  #lastDeadlock = '';
  /** The locks that are in a lock-delay. */
  readonly #delayed = new Set<ByteString>();
  #lockChanges = 0;
  #term = 0;

  constructor(time: VirtualTime) {
    this.#time = time;
  }

  get lines(): readonly string[] {
    return this.#entries.map(({ line }) => line);
  }

  add(text: string, isRoutine = false): void {
    // Names and notes come from the application, and must neither span lines nor control the terminal.
    const plain = text.slice(0, TEXT_LENGTH_MAX).replaceAll(/\p{Cc}/gu, ' ');
    if (this.#entries.length === ENTRIES_MAX) this.#entries.shift();
    this.#entries.push({ line: `${(this.#time.nowMs / 1000).toFixed(3).padStart(8)} s  ${plain}`, isRoutine });
  }

  /** Returns the locks that the client of this name holds. A run of a schedule appends its time to the name. */
  locksOf(client: string): readonly ByteString[] {
    const prefix = Buffer.from(`${client} `).toString('latin1');
    const isOwn = ({ metadata }: GrantEntry): boolean => `${metadata} `.startsWith(prefix);
    return [...this.#holders].filter(([, holders]) => holders.some(isOwn)).map(([lock]) => lock);
  }

  isHolder(client: string): boolean {
    return this.locksOf(client).length > 0;
  }

  isHeld(lock: ByteString): boolean {
    return this.#holders.has(lock);
  }

  isDelayed(lock: ByteString): boolean {
    return this.#delayed.has(lock);
  }

  leaderElected(member: string, term: number): void {
    if (term <= this.#term) return;
    this.#term = term;
    this.add(`${member} is the Raft leader`);
  }

  /** Records the new and former holders of `names`. All members report each change, and only the first one counts. */
  locksChanged({ grants }: StateMachine, names: readonly ByteString[], command: Command['kind']): void {
    if (grants.clock.changes <= this.#lockChanges) return;
    this.#lockChanges = grants.clock.changes;
    const end = ENDS[command] ?? 'lost';
    const isRoutine = end !== 'lost';
    for (const name of names) {
      const before = this.#holders.get(name) ?? [];
      const granted = grants.queue(name)?.granted ?? [];
      const after = granted.filter(({ barsUntilMs }) => barsUntilMs === 0);
      if (after.length < granted.length) this.#delayed.add(name);
      else this.#delayed.delete(name);
      const former = without(before, after);
      if (end === 'lost') this.locksLost += former.length;
      if (end === 'expired') this.locksExpired += former.length;
      for (const { metadata } of former) this.add(endText(end, textOf(metadata), textOf(name)), isRoutine);
      for (const { metadata, token } of without(after, before))
        this.add(`${textOf(metadata)} acquires ${textOf(name)} with token ${token}`, isRoutine || before.length === 0);
      if (after.length === 0) this.#holders.delete(name);
      else this.#holders.set(name, after);
      const waiting = grants.queue(name)?.waiting.slice(0, WAITERS_MAX) ?? [];
      const known = new Set(this.#waiters.get(name)?.map(({ place }) => place));
      if (waiting.length === 0) this.#waiters.delete(name);
      else this.#waiters.set(name, waiting);
      for (const { metadata } of waiting.filter(({ place }) => !known.has(place))) {
        this.add(`${textOf(metadata)} waits for ${textOf(name)}`, true);
        this.#noteDeadlock(metadata, name);
      }
    }
  }

  keysChanged(events: readonly Event[]): void {
    for (const { text, isRoutine } of this.#itemOwners.changes(events)) this.add(text, isRoutine);
  }

  /** Reports a cycle of waits between clients. It is only a possible deadlock, because a client may work on in other tasks. */
  #noteDeadlock(first: ByteString, wanted: ByteString): void {
    const waits = findCycle(this.#holders, this.#waiters, first, wanted)?.map(
      ({ client, lock, holder }) => `${textOf(client)} waits for ${textOf(lock)}, which ${textOf(holder)} holds`,
    );
    const text = waits?.join('; ') ?? this.#lastDeadlock;
    if (text !== this.#lastDeadlock) this.add(`possible deadlock: ${text}`);
    this.#lastDeadlock = text;
  }

  /** Returns the end of the timeline, with long series of routine entries shortened. */
  summary(): string {
    const lines: string[] = [];
    let routine: string[] = [];
    const endSeries = (): void => {
      if (routine.length > ROUTINE_MAX)
        routine.splice(1, routine.length - 4, `${' '.repeat(12)}... ${routine.length - 4} more lock changes or jobs`);
      lines.push(...routine);
      routine = [];
    };
    for (const { line, isRoutine } of this.#entries) {
      if (!isRoutine) endSeries();
      (isRoutine ? routine : lines).push(line);
    }
    endSeries();
    const omitted = lines.length - SUMMARY_LINES_MAX;
    if (omitted > 0) lines.splice(0, omitted, `${' '.repeat(12)}... earlier events are in the error's timeline`);
    return lines.join('\n');
  }
}

function endText(end: HoldEnd, client: string, lock: string): string {
  if (end === 'expired') return `${client}'s lock ${lock} expires`;
  return `${client} ${end === 'released' ? 'releases' : 'loses'} ${lock}`;
}

function without(entries: readonly GrantEntry[], others: readonly GrantEntry[]): readonly GrantEntry[] {
  return entries.filter(({ token }) => !others.some((other) => other.token === token));
}

function textOf(bytes: ByteString): string {
  return bytesFrom(bytes).toString();
}
