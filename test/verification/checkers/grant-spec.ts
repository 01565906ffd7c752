/**
 * Checks the state machine's grants entry by entry: it applies each committed command to `GrantModel` and compares
 * results and state. It also checks the lock invariants without the model: tokens only rise, concurrent holders are
 * compatible, and no renewed grant outlives its lease.
 */
import type { Command, GrantAcquireCommand, TxnOp } from '../../../server/state/model/command.ts';
import type { GrantEntry } from '../../../server/state/model/grant-entry.ts';
import type { GrantView } from '../../../server/state/grant/grant-table.ts';
import type { Applied, CommandResult, TxnOpResult } from '../../../server/state/model/result.ts';
import { GrantModel, type ModelEntry, plain } from './grant-model.ts';
import type { QueueState } from './grant-operation.ts';

export interface GrantedEntry {
  readonly index: number;
  readonly atMs: number;
  readonly command: Command;
  readonly applied: Applied;
  /** The state machine's grants after the entry. */
  readonly grants: GrantView;
  readonly hasLease: (id: bigint) => boolean;
  /** The cluster time after the entry. */
  readonly timeMs: number;
}

/** The lifetime of an acquire attempt, from its commit until its release or loss. */
export interface GrantLife {
  readonly attempt: string;
  readonly place: number;
  /** The names and the owner ID of an expiring lock. */
  readonly owned: Pick<GrantEntry, 'names' | 'owner'> | undefined;
  readonly begunMs: number;
  token: number;
  slots: readonly number[];
  grantedMs: number | undefined;
  endedMs: number | undefined;
  end: 'released' | 'lost' | undefined;
}

export class GrantSpec {
  readonly #model: GrantModel;
  readonly #lives = new Map<number, GrantLife>();
  /** For each name, its state at every version that changed it. */
  readonly #states = new Map<string, QueueState[]>();
  /** For each name, the highest token ever granted. */
  readonly #tokens = new Map<string, number>();
  readonly #marks = new Map<string, number>();
  #lastToken = 0;
  #lastChange = 0;
  readonly counts = {
    granted: 0,
    promoted: 0,
    waited: 0,
    taken: 0,
    retried: 0,
    abandoned: 0,
    lost: 0,
    forced: 0,
    bars: 0,
    owned: 0,
  };

  /** `last` is the last queue position and token that a previous cluster issued. */
  constructor(last = 0) {
    this.#model = new GrantModel(last);
  }

  get lives(): Iterable<GrantLife> {
    return this.#lives.values();
  }

  /** The number of lost grants whose lock-delay still blocks waiters. */
  get bars(): number {
    return this.#model.entries.filter(({ barsUntilMs }) => barsUntilMs > 0).length;
  }

  /** Returns whether the token belongs to a current grant of the name. */
  isCurrent(name: string, token: number): boolean {
    return this.#model.holder(token)?.request.names.includes(name) === true;
  }

  /** Returns the holders and waiters of the name at version `change`. */
  stateAt(name: string, change: number): QueueState {
    const state = this.#states.get(name)?.findLast((one) => one.change <= change);
    return state ?? { name, change: 0, granted: [], waiting: [] };
  }

  /** Applies the next committed entry to the model and returns the violations. */
  take(entry: GrantedEntry): readonly string[] {
    const { command, applied } = entry;
    const complaints: string[] = [];
    const affectsGrants = this.#follow(entry, complaints);
    if (!affectsGrants)
      return applied.grantNames === undefined ? [] : [`${command.kind} changed ${applied.grantNames.join()}`];
    complaints.push(...this.#differences(entry.grants), ...this.#checkInvariants(entry));
    this.#record(entry);
    return complaints;
  }

  /**
   * Checks that a transaction was rejected exactly if its token is below the fence `mark`. Returns the violation, if
   * any.
   */
  fence(mark: string, token: number, isRefused: boolean): string | undefined {
    const known = this.#marks.get(mark) ?? 0;
    if (isRefused !== known > token)
      return `the mark ${mark} is ${known}, and ${token} was ${isRefused ? '' : 'not '}refused`;
    if (!isRefused) this.#marks.set(mark, token);
    return undefined;
  }

  /** Applies the command to the model. Returns false if this kind of command cannot affect grants. */
  #follow({ command, applied, hasLease, timeMs }: GrantedEntry, complaints: string[]): boolean {
    const { outcome } = applied;
    const refused = outcome.ok ? undefined : outcome.code;
    const check = (should: string | undefined): boolean => {
      if (refused !== should)
        complaints.push(`${command.kind} ${describeResult(refused)}, and should have been ${describeResult(should)}`);
      return refused === undefined && should === undefined;
    };
    switch (command.kind) {
      case 'grantAcquire':
        if (check(this.#refusalOf(command, hasLease))) this.#acquire(command, applied, complaints);
        return true;
      case 'grantRelease': {
        const { attempt, to } = command;
        if (!check(this.#mayFollow(attempt, to) ? undefined : 'GRANT_NOT_FOUND')) return true;
        const isWaiting = this.#model.living(attempt)?.token === 0;
        const isSpared = command.unlessExtended === true && this.#model.living(attempt)?.isExtended === true;
        const released = !isSpared && this.#model.release(attempt, to);
        if (isWaiting) this.counts.abandoned += 1;
        if (outcome.ok && (outcome.result.kind !== 'grantRelease' || outcome.result.released !== released)) {
          complaints.push(`the release of ${attempt} did not return ${released}`);
        }
        return true;
      }
      case 'grantExtend': {
        const token = this.#model.extend(command)?.token ?? 0;
        if (!outcome.ok || outcome.result.kind !== 'grantAcquire' || outcome.result.token !== token)
          complaints.push(`the extension of ${command.name} by ${command.owner} did not return token ${token}`);
        return true;
      }
      case 'grantReleaseOwned': {
        const released = this.#model.releaseOwned(command);
        if (!outcome.ok || outcome.result.kind !== 'grantRelease' || outcome.result.released !== released)
          complaints.push(`the release of ${command.name} by ${command.owner} did not return ${released}`);
        return true;
      }
      case 'txn': {
        const attempts = outcome.ok && applied.isReplay !== true ? releasesIn(command, outcome.result) : [];
        if (attempts.length === 0) return false;
        check(attempts.every((attempt) => (this.#model.living(attempt)?.token ?? 0) > 0) ? undefined : 'FENCED');
        this.#model.releaseAll(attempts);
        return true;
      }
      case 'grantForce':
        if (check(this.isCurrent(command.name, command.token) ? undefined : 'GRANT_NOT_FOUND')) {
          this.counts.forced += 1;
          this.#model.force(command.token);
        }
        return true;
      case 'grantProclaim': {
        const holder = this.#model.living(command.attempt);
        const isHolder = holder !== undefined && command.token > 0 && holder.token === command.token;
        if (check(isHolder ? undefined : 'GRANT_NOT_FOUND') && holder !== undefined) holder.value = command.value;
        return true;
      }
      case 'leaseRevoke':
        if (outcome.ok) this.#endLeases([command.id], command.isForced === true);
        return true;
      case 'leaseExpire':
        // A lease can survive the entry if it has too much attached for one entry, or if its ID was reused.
        const over = command.leases.map(({ id }) => id).filter((id) => outcome.ok && !hasLease(id));
        this.#endLeases(over, true);
        return true;
      case 'clusterTime':
        this.#model.advance(timeMs);
        this.counts.bars += this.#model.entries.filter(({ timeEntries }) => timeEntries === 2).length;
        return true;
      default:
        return false;
    }
  }

  #acquire({ mayWait, ...request }: GrantAcquireCommand, { outcome }: Applied, complaints: string[]): void {
    const isKnown = this.#model.living(request.attempt) !== undefined;
    const entry = this.#model.acquire(request, mayWait);
    if (isKnown) this.counts.retried += 1;
    else if (entry === 'taken') this.counts.taken += 1;
    else if (entry.token === 0) this.counts.waited += 1;
    const { place, token, slots } = entry === 'taken' ? { place: 0, token: 0, slots: [] } : entry;
    const is = outcome.ok && outcome.result.kind === 'grantAcquire' ? outcome.result : undefined;
    if (is?.place !== place || is.token !== token || is.slots.join() !== slots.join()) {
      complaints.push(
        `${request.attempt} got place ${is?.place} token ${is?.token} slots [${is?.slots.join()}], expected place ${place} token ${token} slots [${slots.join()}]`,
      );
    }
  }

  #endLeases(leases: readonly bigint[], isLoss: boolean): void {
    this.counts.lost += this.#model.entries.filter(
      ({ request, token }) => leases.includes(request.lease) && token > 0 && request.durationMs === undefined,
    ).length;
    this.#model.endLeases(leases, isLoss);
  }

  /**
   * Returns the expected error code. Only state-dependent errors occur, because workloads send no malformed requests.
   */
  #refusalOf(
    { attempt, names, owner, mode, lease, capacity, weight, steals, durationMs }: GrantAcquireCommand,
    hasLease: (id: bigint) => boolean,
  ): string | undefined {
    const known = this.#model.living(attempt)?.request;
    const needsLease = durationMs === undefined || (lease !== 0n && known === undefined);
    if (needsLease && !hasLease(lease)) return 'LEASE_NOT_FOUND';
    if (known !== undefined) {
      const isSame =
        known.names.join() === names.join() && known.mode === mode && known.lease === lease && known.weight === weight;
      return isSame ? undefined : 'INVALID_GRANT';
    }
    const others = this.#model.entries.filter(({ request }) => request.names.some((name) => names.includes(name)));
    const own = others.filter(
      ({ request, barsUntilMs }) => owner !== '' && request.owner === owner && barsUntilMs === 0,
    );
    if (steals !== true && own.some(({ request }) => mode === 'exclusive' || request.mode === 'exclusive')) {
      this.counts.owned += 1;
      return 'GRANT_OWNED';
    }
    const isOdd =
      mode === 'shared' && others.some(({ request }) => request.mode === 'shared' && request.capacity !== capacity);
    return isOdd ? 'INVALID_GRANT' : undefined;
  }

  #mayFollow(attempt: string, to: string): boolean {
    const from = this.#model.living(attempt);
    const next = this.#model.living(to);
    if (to === '' || from === undefined) return true;
    return from.token > 0 && next?.token === 0 && from.request.names.join() === next.request.names.join();
  }

  #differences(grants: GrantView): readonly string[] {
    const names = new Set([...grants.names(), ...this.#model.entries.flatMap(({ request }) => request.names)]);
    const complaints: string[] = [];
    for (const name of names) {
      const is = textOf(entriesOf(grants, name));
      const should = textOf(this.#model.of(name));
      if (is !== should) complaints.push(`${name} is ${is}, and should be ${should}`);
    }
    const { lastPlace, lastToken } = grants.clock;
    if (lastPlace !== this.#model.lastPlace || lastToken !== this.#model.lastToken) {
      complaints.push(
        `places up to ${lastPlace} and tokens up to ${lastToken}, and should be ${this.#model.lastPlace} and ${this.#model.lastToken}`,
      );
    }
    return complaints;
  }

  /** Checks the lock invariants directly, without the model. */
  #checkInvariants({ applied, grants, hasLease }: GrantedEntry): readonly string[] {
    const complaints: string[] = [];
    const lastToken = this.#lastToken;
    this.#lastToken = Math.max(lastToken, grants.clock.lastToken);
    if (grants.clock.lastToken < lastToken)
      complaints.push(`the last token was ${lastToken} and is ${grants.clock.lastToken}`);
    for (const name of applied.grantNames ?? []) {
      const granted = [...(grants.queue(name)?.granted ?? [])];
      for (const { token, attempt } of granted.filter((one) => (this.#lives.get(one.place)?.token ?? 0) === 0)) {
        const before = this.#tokens.get(name) ?? 0;
        if (token <= before || token <= lastToken)
          complaints.push(`${attempt} was granted ${name} with token ${token} after ${Math.max(before, lastToken)}`);
        this.#tokens.set(name, Math.max(before, token));
      }
      for (const { attempt, lease, barsUntilMs, durationMs } of granted) {
        if (barsUntilMs === 0 && durationMs === undefined && !hasLease(lease))
          complaints.push(`${attempt} holds ${name} on lease ${lease}, which is gone`);
      }
      const isAlone = granted.every(({ mode }) => mode === 'shared') || granted.length === 1;
      const [first] = granted;
      const taken = granted.reduce((sum, { weight }) => sum + weight, 0);
      const fits = first === undefined || first.capacity === 0 || taken <= first.capacity;
      if (!isAlone || !fits)
        complaints.push(`${name} is granted to ${granted.map(({ attempt }) => attempt).join()} at once`);
    }
    return complaints;
  }

  #record({ atMs, command, applied, grants }: GrantedEntry): void {
    this.#lastChange = grants.clock.changes;
    for (const name of applied.grantNames ?? []) {
      const queue = grants.queue(name);
      const state = {
        name,
        change: this.#lastChange,
        granted: [...(queue?.granted ?? [])],
        waiting: [...(queue?.waiting ?? [])],
      };
      const before = this.stateAt(name, this.#lastChange);
      const states = this.#states.get(name) ?? [];
      this.#states.set(name, states);
      states.push(state);
      const living = [...state.granted.filter(({ barsUntilMs }) => barsUntilMs === 0), ...state.waiting];
      const places = new Set(living.map(({ place }) => place));
      for (const entry of living) this.#lives.set(entry.place, this.#lived(entry, atMs));
      for (const { place } of [...before.granted, ...before.waiting]) {
        const life = this.#lives.get(place);
        if (places.has(place) || life === undefined || life.endedMs !== undefined) continue;
        life.endedMs = atMs;
        life.end = ['grantRelease', 'grantReleaseOwned', 'txn'].includes(command.kind) ? 'released' : 'lost';
      }
    }
  }

  #lived({ attempt, place, token, slots, names, owner, durationMs }: GrantEntry, atMs: number): GrantLife {
    const known = this.#lives.get(place);
    const life = known ?? {
      attempt,
      place,
      owned: durationMs === undefined ? undefined : { names, owner },
      begunMs: atMs,
      token: 0,
      slots: [],
      grantedMs: undefined,
      endedMs: undefined,
      end: undefined,
    };
    if (token > 0 && life.token === 0) {
      this.counts.granted += 1;
      if (known !== undefined) this.counts.promoted += 1;
      life.token = token;
      life.slots = slots;
      life.grantedMs = atMs;
    }
    return life;
  }
}

/** Returns the attempts that the executed branches of a transaction release. */
function releasesIn(op: TxnOp, result: CommandResult | TxnOpResult | undefined): readonly string[] {
  if (op.kind === 'release') return [op.attempt];
  if (op.kind !== 'txn' || result?.kind !== 'txn') return [];
  return (result.succeeded ? op.success : op.failure).flatMap((inner, at) => releasesIn(inner, result.results[at]));
}

function entriesOf(grants: GrantView, name: string): readonly GrantEntry[] {
  const queue = grants.queue(name);
  return queue === undefined ? [] : [...queue.granted, ...queue.waiting];
}

function textOf(entries: readonly (GrantEntry | ModelEntry)[]): string {
  const byPlace = [...entries].sort((a, b) => a.place - b.place);
  return `[${byPlace.map((entry) => JSON.stringify(plain(entry))).join(' ')}]`;
}

function describeResult(code: string | undefined): string {
  return code === undefined ? 'accepted' : `refused with ${code}`;
}
