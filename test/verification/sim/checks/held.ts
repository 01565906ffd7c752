/**
 * Compares what SDK clients believe they hold with the committed log, in true time. From the instant the log ends a
 * grant, the holder's `assertHeld` must fail, despite any clock drift, pause or broken stream. The SDK documents the
 * exceptions: a forced release, and another process's release or shortening of an expiring lock. Also checks that a grant is not released while its work runs, that tokens
 * match the log, and that a guarded write takes effect only with a current token.
 */
import type { Command, TxnCommand, TxnOp } from '../../../../server/state/model/command.ts';
import type { GrantView } from '../../../../server/state/grant/grant-table.ts';
import { type GrantEntry, hasToken, isHeld } from '../../../../server/state/model/grant-entry.ts';
import type { Applied } from '../../../../server/state/model/result.ts';
import type { Report } from './check-report.ts';
import type { ReferenceEntry, ReferenceState } from './reference-state.ts';
import { extendedToken } from './lock-durations.ts';
import type { GuardedTxn, HeldRecords, HeldEnd, Holding, AccessRequest } from '../world/workload-deps.ts';
import { SHARED_OWNER } from '../world/workload-deps.ts';

/** Matches the name prefixes that the SDK's recipes use. Cron names are in their own namespace. */
const KINDS = /^(?:mutex|rwLock|semaphore|election|\0cron)\//;

/** The state of one name from time `atMs` until the next change. */
interface NameState {
  readonly atMs: number;
  readonly isExclusive: boolean;
  /** The total permits of the current holders. */
  readonly taken: number;
  readonly hasWaiters: boolean;
  /** The token and value that observers receive. */
  readonly text: string;
}

interface Ended {
  readonly by: HeldEnd;
  readonly atMs: number;
  readonly entry: string;
}

export class HeldChecks implements HeldRecords {
  readonly #report: Report;
  readonly #nowMs: () => number;
  /** The holdings being tracked, by attempt. */
  readonly #holdings = new Map<string, Holding>();
  /** The names that each attempt currently holds. */
  readonly #granted = new Map<string, readonly string[]>();
  /** The entry of every attempt that was ever granted. */
  readonly #entries = new Map<string, GrantEntry>();
  /** The revision at which each attempt was granted. */
  readonly #grantRevisions = new Map<string, number>();
  readonly #writes: { readonly key: string; readonly token: number; readonly revision: number }[] = [];
  readonly #ends = new Map<string, Ended>();
  /** The tokens of the expiring locks that any process may have extended, and thus shortened. */
  readonly #extendedByAny = new Set<number>();
  readonly #states = new Map<string, NameState[]>();
  readonly #guarded = new Map<string, GuardedTxn>();
  readonly #revisions = new Set<number>();
  #machine: ReferenceEntry['machine'] | undefined;
  readonly counts = {
    'sdk holdings checked when their grant ended': 0,
    'sdk holdings looked at after a pause': 0,
    'sdk grants reused from a cached mutex': 0,
  };

  constructor(report: Report, reference: ReferenceState, nowMs: () => number) {
    this.#report = report;
    this.#nowMs = nowMs;
    reference.follow((entry) => this.#follow(entry));
  }

  // Reports from the workload

  track(holding: Holding): void {
    const { who, names, grant } = holding;
    const entry = this.#entries.get(grant.attempt);
    if (entry === undefined || !hasToken(entry, grant.token)) {
      const detail = `the log says ${entry?.token}`;
      this.#report('held-token', `${who} was granted ${names.join()} with token ${grant.token}, ${detail}`);
    } else if (entry.token < grant.token) this.counts['sdk grants reused from a cached mutex'] += 1;
    this.#holdings.set(grant.attempt, holding);
    this.check(holding);
  }

  untrack({ grant }: Holding): void {
    this.#holdings.delete(grant.attempt);
  }

  processEnded(process: string): void {
    for (const holding of this.#holdings.values()) if (holding.process === process) this.untrack(holding);
  }

  resumed(process: string): void {
    for (const holding of this.#holdings.values()) {
      if (holding.process !== process) continue;
      this.counts['sdk holdings looked at after a pause'] += 1;
      this.check(holding);
    }
  }

  check(holding: Holding): void {
    if (holding.isAsleep()) return;
    const { who, names, grant } = holding;
    const ended = this.#ends.get(grant.attempt);
    const isSure = isSurelyHeld(holding);
    if (ended !== undefined && ended.by !== 'forced' && isSure) {
      const ago = Math.round(this.#nowMs() - ended.atMs);
      const detail = `is ${grant.state} for another ${grant.remainingMs} ms`;
      this.#report(
        'held',
        `${who}: token ${grant.token} of ${names.join()} ${detail}; ${ended.entry} ended it ${ago} ms ago`,
      );
    }
    if (holding.isPaused()) return;
    const { state, remainingMs, signal } = grant;
    const agrees = isSure
      ? remainingMs > 0 && (state === 'held' || state === 'jeopardy') && (!signal.aborted || isAskedToEnd(signal))
      : remainingMs === 0 && state !== 'held';
    if (agrees) return;
    const detail = `${state}, ${remainingMs} ms left, ${signal.aborted ? '' : 'not '}aborted`;
    this.#report('held', `${who}: assertHeld ${isSure ? 'passes' : 'fails'}, but the grant is ${detail}`);
  }

  checkValue({ who, grant }: Holding, key: string, modRevision: number): void {
    const grantRevision = this.#grantRevisions.get(grant.attempt) ?? 0;
    const firstToken = this.#entries.get(grant.attempt)?.token ?? Infinity;
    for (const { token, revision } of this.#writes.filter((write) => write.key === key)) {
      // The earlier uses of a cached lock write after its grant.
      const isEarlier = revision <= grantRevision || (token >= firstToken && token < grant.token);
      if (!isEarlier || revision <= modRevision) continue;
      const missed = `but token ${token} wrote revision ${revision}`;
      this.#report('held-value', `${who}: token ${grant.token} came with revision ${modRevision} of ${key}, ${missed}`);
    }
  }

  // Queries about the committed log

  endOf(attempt: string): HeldEnd | undefined {
    return this.#ends.get(attempt)?.by;
  }

  isLeaseOver(attempt: string): boolean {
    const entry = this.#entries.get(attempt);
    return (
      entry !== undefined && entry.durationMs === undefined && this.#machine?.leases.get(entry.lease) === undefined
    );
  }

  wasTaken(names: readonly string[], room: AccessRequest, fromMs: number, toMs = Infinity): boolean {
    return names.some((name) => {
      const states = this.#states.get(name) ?? [];
      const first = states.findLastIndex(({ atMs }) => atMs <= fromMs);
      return states.slice(Math.max(0, first)).some((state) => state.atMs <= toMs && isTaken(state, room));
    });
  }

  grantOf(token: number): GrantEntry | undefined {
    for (const entry of this.#entries.values()) if (hasToken(entry, token)) return entry;
    return undefined;
  }

  isSurelyHeld(holding: Holding): boolean {
    return !holding.isAsleep() && isSurelyHeld(holding);
  }

  /** Position 0 is the initial state, in which the name has no holder. */
  positionOf(name: string, text: string, from: number): number | undefined {
    if (from === 0 && text === '') return 0;
    const states = this.#states.get(name) ?? [];
    for (let place = Math.max(from, 1); place <= states.length; place += 1) {
      if (states[place - 1]?.text === text) return place;
    }
    return undefined;
  }

  guardedTxn(value: string): GuardedTxn | undefined {
    return this.#guarded.get(value);
  }

  isGuardedWrite(revision: number): boolean {
    return this.#revisions.has(revision);
  }

  get left(): readonly string[] {
    const grants = this.#machine?.grants;
    return grants?.names().filter((name) => KINDS.test(name) && grants.queue(name)?.size !== 0) ?? [];
  }

  #follow(entry: ReferenceEntry): void {
    const { index, term, atMs, command, applied, machine } = entry;
    const { grants } = machine;
    this.#machine = machine;
    if (command.kind === 'txn') this.#guardedBy(command, applied);
    if (command.kind === 'grantExtend' && command.owner === SHARED_OWNER && command.token === undefined)
      this.#extendedByAny.add(extendedToken(entry));
    const names = applied.grantNames?.filter((name) => KINDS.test(name)) ?? [];
    if (names.length === 0) return;
    for (const name of names) this.#record(name, atMs, grants);
    for (const attempt of this.#over(names, grants)) {
      const ended = { by: this.#endBy(command, attempt), atMs, entry: `entry ${term}/${index}, ${command.kind},` };
      this.#ends.set(attempt, ended);
      const holding = this.#holdings.get(attempt);
      if (holding === undefined) continue;
      this.counts['sdk holdings checked when their grant ended'] += 1;
      this.check(holding);
      if (ended.by !== 'released' || !holding.isBusy) continue;
      this.#report(
        'held-until-settled',
        `${holding.who}: ${ended.entry} releases ${holding.names.join()} while its work is running`,
      );
    }
  }

  #endBy(command: Command, attempt: string): HeldEnd {
    const { kind } = command;
    if (kind === 'grantRelease' || kind === 'txn') return 'released';
    if (kind === 'grantReleaseOwned') return command.owner === SHARED_OWNER ? 'forced' : 'lost';
    return kind === 'grantForce' || this.#extendedByAny.has(this.#entries.get(attempt)?.token ?? -1)
      ? 'forced'
      : 'lost';
  }

  /** Removes and returns the attempts that held one of the names and no longer do. */
  #over(names: readonly string[], grants: GrantView): readonly string[] {
    const over: string[] = [];
    for (const [attempt, granted] of this.#granted) {
      if (!granted.some((name) => names.includes(name))) continue;
      const entry = grants.find(attempt);
      if (entry !== undefined && isHeld(entry)) continue;
      this.#granted.delete(attempt);
      over.push(attempt);
    }
    return over;
  }

  #record(name: string, atMs: number, grants: GrantView): void {
    const queue = grants.queue(name);
    const granted = queue?.granted ?? [];
    for (const entry of granted) {
      if (!isHeld(entry) || this.#entries.get(entry.attempt)?.token === entry.token) continue;
      // The retry of a request for an expiring lock can get a second grant, if the first one has expired.
      this.#ends.delete(entry.attempt);
      this.#entries.set(entry.attempt, entry);
      this.#grantRevisions.set(entry.attempt, this.#machine?.revision ?? 0);
      this.#granted.set(entry.attempt, entry.names);
    }
    const states = this.#states.get(name) ?? [];
    this.#states.set(name, states);
    const [holder] = granted.filter(isHeld);
    states.push({
      atMs,
      isExclusive: granted.some(({ mode }) => mode === 'exclusive'),
      taken: granted.reduce((sum, { weight }) => sum + weight, 0),
      hasWaiters: (queue?.waiting.length ?? 0) > 0,
      text: holder === undefined ? '' : `${holder.token} ${holder.value}`,
    });
  }

  /** Whether the token was current before the entry being checked, which may itself release the grant. */
  #wasCurrent(name: string, token: number): boolean {
    return this.#granted.get(this.grantOf(token)?.attempt ?? '')?.includes(name) === true;
  }

  /** Checks an SDK transaction that requires or releases grants: it must take effect exactly if all its tokens are current. */
  #guardedBy({ compares, success }: TxnCommand, { outcome, isReplay, events, revision }: Applied): void {
    const value = putIn(success);
    const guards: { readonly key: string; readonly operand: number }[] = compares.flatMap((compare) =>
      compare.target === 'grant' ? [compare] : [],
    );
    for (const op of success) {
      if (op.kind === 'release') guards.push({ key: op.key, operand: this.#entries.get(op.attempt)?.token ?? 0 });
    }
    if (guards.length === 0 || value === undefined || isReplay === true) return;
    if (!outcome.ok && outcome.code !== 'FENCED') return;
    if (!guards.every(({ key }) => KINDS.test(key))) return;
    const isCurrent = guards.every(({ key, operand }) => this.#wasCurrent(key, operand));
    const puts = events.map(({ kv }) => ({ key: kv.key, value: kv.value }));
    const tokens = guards.map(({ key, operand }) => `${operand} of ${key}`).join();
    if (this.#guarded.has(value))
      this.#report('held-guard', `the write of ${value} under ${tokens} is in the log twice`);
    if (isCurrent !== puts.length > 0) {
      const was = `${puts.length > 0 ? 'took' : 'did not take'} effect`;
      this.#report('held-guard', `the write of ${value} under ${tokens} ${was}; current: ${isCurrent}`);
    }
    this.#guarded.set(value, { revision, puts });
    for (const { key } of puts) this.#writes.push({ key, token: guards[0]?.operand ?? 0, revision });
    if (puts.length > 0) this.#revisions.add(revision);
  }
}

/**
 * Returns whether the SDK reports the grant as held. For a paused process it reads only `remainingMs`, which has no
 * side effects.
 */
function isSurelyHeld({ grant, isPaused }: Holding): boolean {
  if (isPaused()) return grant.remainingMs > 0;
  try {
    grant.assertHeld();
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns whether the signal was aborted by a closing client, which keeps the leadership until the leader's work ends.
 */
function isAskedToEnd({ reason }: AbortSignal): boolean {
  return String(reason).includes('the client is closing');
}

function isTaken({ isExclusive, taken, hasWaiters }: NameState, { mode, weight, capacity }: AccessRequest): boolean {
  if (isExclusive || hasWaiters) return true;
  if (mode === 'exclusive') return taken > 0;
  return capacity > 0 && taken + weight > capacity;
}

/** Returns the value of the first put, including in nested transactions. */
function putIn(ops: readonly TxnOp[]): string | undefined {
  for (const op of ops) {
    if (op.kind === 'put') return op.value;
    if (op.kind === 'txn') return putIn(op.success);
  }
  return undefined;
}
