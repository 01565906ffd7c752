/**
 * Finds the locks whose requests keep timing out behind one holder. Each withdrawal of a waiter is a log entry, so every
 * member sees the timeouts of all clients, also those of the REST API. A try-lock never waits.
 */
import { isRestAlias } from '../../../common/lock-names.ts';
import { BLOCKED_MS, SERIES_GAP_MS } from '../../../common/work-outcomes.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Command } from '../../state/model/command.ts';
import { type GrantEntry, hasToken, isHeld, remainingMsOf } from '../../state/model/grant-entry.ts';
import type { StateMachine } from '../../state/state-machine.ts';
import { type LockRecipe, recipeOfLock } from '../../stats/lock-recipes.ts';
import { NamedRecords } from './named-records.ts';
import type { ReportedOutcome } from './outcome.ts';
import { clientOf, lockObject, type StuckWork } from './work-state.ts';

export interface BlockedLocksDeps {
  readonly node: { readonly machine: Pick<StateMachine, 'grants' | 'sessions'> };
  readonly clock: Pick<Clock, 'now'>;
}

/** Fewer withdrawals are more likely the restarts of a standby instance. */
const TIMEOUTS_MIN = 4;

/** A candidate, or the standby consumer of a feed, expects to wait in vain. Only the SDK waits for a schedule's lock. */
const PATIENT_RECIPES: readonly (LockRecipe | undefined)[] = ['election', 'feed', 'cron'];

/** The timeouts behind one holder. */
interface Series {
  readonly token: number;
  /** The arrival number of the newest request at the start of the series. */
  readonly lastPlace: number;
  startedAt: number;
  lastAt: number;
  count: number;
}

export class BlockedLocks {
  readonly #deps: BlockedLocksDeps;
  readonly #series = new NamedRecords<Series>();

  constructor(deps: BlockedLocksDeps) {
    this.#deps = deps;
  }

  /**
   * A revocation counts too, because a script that exits after a timeout revokes its lease before it has sent the release.
   * The REST API does not distinguish a timeout from a cancellation. Its standby instances withdraw
   * one after the other in a rolling deploy, but all waited before the first one left. So only later arrivals extend a series.
   */
  withdrawn(waiter: GrantEntry, command: Command): void {
    if ('isCanceled' in command && command.isCanceled) return;
    for (const name of waiter.names) {
      if (isRestAlias(name, waiter) || PATIENT_RECIPES.includes(recipeOfLock(name))) continue;
      const holder = this.#blockerOf(name);
      if (holder === undefined) continue;
      const series = this.#seriesOf(name, holder);
      series.count += 1;
      if (waiter.place > series.lastPlace) series.lastAt = this.#deps.clock.now();
    }
  }

  /** Records the timeouts of calls that waited within the holder's own client, and never reached the cluster. */
  timedOutLocally({ name, token, count, durationMs }: ReportedOutcome): void {
    const holder = this.#blockerOf(name);
    if (holder === undefined || !hasToken(holder, token)) return;
    const series = this.#seriesOf(name, holder);
    series.lastAt = this.#deps.clock.now();
    series.startedAt = Math.min(series.startedAt, series.lastAt - durationMs);
    series.count = Math.max(series.count, count);
  }

  problems(): readonly StuckWork[] {
    const now = this.#deps.clock.now();
    const problems: StuckWork[] = [];
    for (const [name, series] of this.#series) {
      const holder = this.#blockerOf(name);
      const { token, count, startedAt, lastAt } = series;
      if (holder === undefined || !this.#continues(series, holder)) this.#series.delete(name);
      else if (lastAt - startedAt >= BLOCKED_MS && count >= TIMEOUTS_MIN) {
        const remainingMs = remainingMsOf(holder, this.#deps.node.machine.sessions.timeMs);
        const expiry = remainingMs === undefined ? undefined : { owner: holder.owner, remainingMs };
        const facts = { count, ageMs: now - startedAt, client: clientOf(holder), token, expiry };
        problems.push({ code: 'lock-blocked', ...facts, ...lockObject(name) });
      }
    }
    return problems;
  }

  /** A semaphore moves whenever it has a new holder. Any other lock blocks a writer until its oldest holder has left. */
  #blockerOf(name: ByteString): GrantEntry | undefined {
    const granted = this.#deps.node.machine.grants.queue(name)?.granted ?? [];
    const [oldest] = granted;
    const isSemaphore = oldest !== undefined && oldest.capacity > 0;
    const holder = isSemaphore ? granted.at(-1) : oldest;
    return holder !== undefined && isHeld(holder) ? holder : undefined;
  }

  #continues({ token, lastAt }: Series, holder: GrantEntry): boolean {
    return token === holder.token && this.#deps.clock.now() - lastAt < SERIES_GAP_MS;
  }

  #seriesOf(name: ByteString, holder: GrantEntry): Series {
    const { node, clock } = this.#deps;
    const now = clock.now();
    const { lastPlace } = node.machine.grants.clock;
    const known = this.#series.get(name);
    const isKnown = known !== undefined && this.#continues(known, holder);
    const series = isKnown ? known : { token: holder.token, lastPlace, startedAt: now, lastAt: now, count: 0 };
    this.#series.set(name, series);
    return series;
  }
}
