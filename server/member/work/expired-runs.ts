/**
 * Derives the runs that have ended with the expiry of their holder's lease, which no client can report. A client that
 * was only cut off by an outage revokes its lost lease when it returns, and its expiry then no longer counts.
 */
import { layoutPattern } from '../../../common/recipes/layouts.ts';
import { decodeFailure, decodeWorker, FAILURES, OWNERS, WORKERS } from '../../../common/recipes/sets.ts';
import { OUTCOME_NAME_BYTES_MAX } from '../../../common/work-outcomes.ts';
import type { ByteString } from '../../lib/bytes.ts';
import type { Clock } from '../../lib/clock.ts';
import type { Command, LeaseExpireCommand } from '../../state/model/command.ts';
import type { GrantEntry } from '../../state/model/grant-entry.ts';
import type { Applied, Event } from '../../state/model/result.ts';
import { recipeOfLock } from '../../stats/lock-recipes.ts';
import type { FailingWork } from './failing-work.ts';
import { objectOf, type Piece, SET_LAYOUTS } from './piece.ts';
import type { Run } from './run-history.ts';
import { itemKeysOf } from './work-set.ts';
import { clientOf, recordOf, shortened } from './work-state.ts';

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
const SET_KEY = `(${WORKERS}|${OWNERS}|${FAILURES})([^/]+)`;
const SET_KEYS = {
  partition: layoutPattern({ ...SET_LAYOUTS.partition, keys: SET_KEY }),
  item: layoutPattern({ ...SET_LAYOUTS.item, keys: SET_KEY }),
};

export class ExpiredRuns {
  readonly #deps: ExpiredRunsDeps;
  readonly #returned = new Set<bigint>();

  constructor(deps: ExpiredRunsDeps) {
    this.#deps = deps;
  }

  /**
   * When all candidates are cut off or killed together, each gets the term shortly before its own lease expires. Such a
   * term never ran. An expiry whose log entry lacks the time for which the client was silent does not count.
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
    if (command.kind === 'leaseExpire')
      for (const kind of ['partition', 'item'] as const) this.#ownersExpired(kind, events);
    if (command.kind !== 'leaseRevoke' || command.isLost !== true || command.wasBlocked === true) return;
    if (this.#returned.size < RETURNED_MAX) this.#returned.add(command.id);
  }

  /** Call it periodically. */
  check(): void {
    if (this.#returned.size > 0) this.#deps.failing.excuse(this.#returned);
    this.#returned.clear();
  }

  #ownersExpired(kind: keyof typeof SET_KEYS, events: readonly Event[]): void {
    const { failing, clock, ageOf } = this.#deps;
    const now = clock.now();
    const keys = events.flatMap(({ prevKv: kv }) => {
      if (kv === undefined || kv.key.length > OUTCOME_NAME_BYTES_MAX || !kv.key.includes(SET_LAYOUTS[kind].directory))
        return [];
      const [, prefix, , directory, item] = SET_KEYS[kind].exec(kv.key) ?? [];
      return prefix === undefined || item === undefined ? [] : [{ kv, name: prefix.slice(0, -1), directory, item }];
    });
    const workers = new Map<string, Pick<Piece, 'itemKeys'> & Required<Pick<Run, 'holder'>>>();
    // An item with an invalid value had no run.
    const invalid = new Set<ByteString>();
    for (const { kv, name, directory, item } of keys) {
      if (directory === FAILURES && decodeFailure(recordOf(kv))?.kind === 'invalid') invalid.add(`${name}/${item}`);
      if (directory !== WORKERS) continue;
      const client = shortened(decodeWorker(recordOf(kv))?.name);
      const holder = { lease: kv.lease, client, since: now - ageOf(kv.createRevision) };
      workers.set(`${name}/${kv.lease}`, { holder, itemKeys: itemKeysOf(objectOf({ kind, name }), kv) });
    }
    for (const { kv, name, item } of keys.filter(({ directory }) => directory === OWNERS)) {
      const { lease, modRevision: token } = kv;
      const { holder, itemKeys } = workers.get(`${name}/${lease}`) ?? {};
      if (holder === undefined || invalid.has(`${name}/${item}`)) continue;
      const run: Run = { token, end: 'expiry', startedAt: now - ageOf(token), endedAt: now, holder };
      failing.addLast({ kind, name, item, itemKeys }, run);
    }
  }
}
