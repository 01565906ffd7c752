/**
 * Derives the runs that have ended with the expiry of their holder's lease, which no client can report. A client that
 * was only cut off by an outage revokes its lost lease when it returns, and its expiry is then taken back.
 */
import { layoutPattern, PARTITIONS_LAYOUT } from '#common/recipes/layouts.js';
import { decodeWorker, OWNERS, WORKERS } from '#common/recipes/sets.js';
import { OUTCOME_NAME_BYTES_MAX } from '#common/work-outcomes.js';
import type { Clock } from '../../lib/clock.js';
import type { Command, LeaseExpireCommand } from '../../state/model/command.js';
import type { GrantEntry } from '../../state/model/grant-entry.js';
import type { Applied, Event } from '../../state/model/result.js';
import { recipeOfLock } from '../../stats/lock-recipes.js';
import type { FailingWork } from './failing-work.js';
import type { Run } from './run-history.js';
import { clientOf, recordOf, shortened } from './work-state.js';

export interface ExpiredRunsDeps {
  readonly failing: Pick<FailingWork, 'add' | 'addLast' | 'excuse'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly ageOf: (revision: number) => number;
}

/** A former holder of a lock, with the times at which it joined the queue and got the lock. */
export interface TimedHolder {
  readonly entry: GrantEntry;
  readonly queuedAt: number;
  readonly since: number;
}

/** The most returned clients between two calls of `check`. */
const RETURNED_MAX = 100_000;
const SET_KEY = layoutPattern({ ...PARTITIONS_LAYOUT, keys: `(${WORKERS}|${OWNERS})([^/]+)` });

export class ExpiredRuns {
  readonly #deps: ExpiredRunsDeps;
  readonly #returned = new Set<bigint>();

  constructor(deps: ExpiredRunsDeps) {
    this.#deps = deps;
  }

  /**
   * When all candidates are cut off or killed together, each gets the term shortly before its own lease expires. Such a
   * term never ran. A leader of an older release does not log how long a client was silent, so its expiries do not count.
   */
  holderExpired({ entry, queuedAt, since }: TimedHolder, { leases }: LeaseExpireCommand): void {
    const { names, token, lease } = entry;
    const [name = ''] = names;
    if (recipeOfLock(name) !== 'election') return;
    const now = this.#deps.clock.now();
    const silentMs = leases.find(({ id }) => id === lease)?.silentMs;
    if (silentMs === undefined || now - since < silentMs / 2) return;
    const holder = { lease, client: clientOf(entry), since: queuedAt };
    const run: Run = { token, end: 'expiry', startedAt: since, endedAt: now, holder };
    this.#deps.failing.add({ kind: 'election', name, item: '' }, run);
  }

  applied(command: Command, { events }: Applied): void {
    if (command.kind === 'leaseExpire') this.#ownersExpired(events);
    if (command.kind !== 'leaseRevoke' || command.isLost !== true || command.wasBlocked === true) return;
    if (this.#returned.size < RETURNED_MAX) this.#returned.add(command.id);
  }

  /** Call it periodically. */
  check(): void {
    if (this.#returned.size > 0) this.#deps.failing.excuse(this.#returned);
    this.#returned.clear();
  }

  #ownersExpired(events: readonly Event[]): void {
    const { failing, clock, ageOf } = this.#deps;
    const now = clock.now();
    const keys = events.flatMap(({ prevKv: kv }) => {
      if (kv === undefined || kv.key.length > OUTCOME_NAME_BYTES_MAX || !kv.key.includes(PARTITIONS_LAYOUT.directory))
        return [];
      const [, prefix, , directory, item] = SET_KEY.exec(kv.key) ?? [];
      return prefix === undefined || item === undefined ? [] : [{ kv, name: prefix.slice(0, -1), directory, item }];
    });
    const holders = new Map<bigint, NonNullable<Run['holder']>>();
    for (const { kv } of keys.filter(({ directory }) => directory === WORKERS)) {
      const client = shortened(decodeWorker(recordOf(kv))?.name);
      holders.set(kv.lease, { lease: kv.lease, client, since: now - ageOf(kv.createRevision) });
    }
    for (const { kv, name, item } of keys.filter(({ directory }) => directory === OWNERS)) {
      const { lease, modRevision: token } = kv;
      const holder = holders.get(lease);
      if (holder === undefined) continue;
      const run: Run = { token, end: 'expiry', startedAt: now - ageOf(token), endedAt: now, holder };
      failing.addLast({ kind: 'partition', name, item }, run);
    }
  }
}
