/**
 * Each participant of a barrier has a key on its lease. Any participant that sees `count` such keys writes the `ready`
 * key, so the others proceed even if the last one to arrive dies. The last participant to leave deletes that key, or else
 * the first of the next group. Every transaction is idempotent, and so is retried.
 */
import type { LoggerDeps } from '../../lib/logger.ts';
import { assert } from '../../../common/assert.ts';
import { cmp, del, get, put } from '../../api/txn.ts';
import type { CallOptions } from '../../calls/caller.ts';
import { timeLeft, type TimeLeft } from '../../calls/waiting.ts';
import { checkTtl } from '../../core/durations.ts';
import type { Revision } from '../../core/ids.ts';
import { describeWaits, type FailureSource } from '../../calls/timeout-errors.ts';
import { checkInteger } from '../../core/numbers.ts';
import { CALL_OPTIONS, checkOptions, usableOptions } from '../../core/option-names.ts';
import { invalidArgument, isQuorateError, isUnavailable, QuorateError } from '../../core/quorate-error.ts';
import type { KeyValue } from '../../wire/key-value.ts';
import { cleanUp } from '../runtime/cleanup.ts';
import type { LeaseUse } from '../runtime/lease-pool.ts';
import { randomId } from '../../lib/random.ts';
import { isLoss, underLease, underSharedLease } from '../runtime/under-lease.ts';
import { commitWithRetries, isUnavailableOrBusy, type RetryOptions } from '../runtime/retry.ts';
import { untilRange } from '../runtime/range-mirror.ts';
import type { RecipeDeps } from '../runtime/recipe-deps.ts';
import { checkStringName } from '../runtime/arguments.ts';

/** Options of {@link Barrier.enter}. */
export interface EnterOptions {
  /** The number of participants to wait for. All participants must pass the same number. */
  readonly count: number;
  /** The TTL of the participant's lease in ms, at least 1,000: a dead participant counts for this long. Default: 10,000. */
  readonly ttl?: number;
  /** How long to wait for the other participants, in milliseconds. Default: Infinity. */
  readonly timeout?: number;
  /** Cancels the wait with CANCELED. */
  readonly signal?: AbortSignal;
}

const TTL_MS = 10_000;
/** The last segment of a participant's key. */
const PARTICIPANT_ID = /^[0-9a-f]{16}$/;

/** A participant's membership in a barrier that it has passed. `await using` leaves the barrier. */
export class Presence implements AsyncDisposable {
  static {
    describeWaits(this, 'presence', { leave: 0 }, (self) => self.#deps);
  }

  readonly #leave: (options: CallOptions) => Promise<void>;
  readonly #deps: LoggerDeps & FailureSource;
  #hasLeft = false;

  /** @internal */
  constructor(deps: LoggerDeps & FailureSource, leave: (options: CallOptions) => Promise<void>) {
    this.#deps = deps;
    this.#leave = leave;
  }

  /**
   * Leaves the barrier and waits until all other participants have left or died. There is no default timeout. After
   * DEADLINE_EXCEEDED or CANCELED, call it again to resume waiting.
   */
  async leave(options: CallOptions = {}): Promise<void> {
    const usable = usableOptions(this.#deps.logger, 'presence.leave', options, CALL_OPTIONS);
    if (this.#hasLeft) return;
    await this.#leave(usable);
    this.#hasLeft = true;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave();
  }
}

/**
 * A double barrier: participants wait for each other on entering and again on leaving.
 *
 * @example
 * ```ts
 * const presence = await client.barrier('import').enter({ count: 3 });
 * await importShard();
 * await presence.leave();
 * ```
 */
export class Barrier {
  static {
    describeWaits(this, 'barrier', { enter: 0 }, (self) => self.#deps);
  }

  readonly #deps: RecipeDeps;
  readonly #members: string;
  readonly #ready: string;

  /** @internal */
  constructor(deps: RecipeDeps, name: string) {
    checkStringName('the name of a barrier', name);
    this.#deps = deps;
    this.#members = `barrier/${name}/member/`;
    this.#ready = `barrier/${name}/ready`;
  }

  /**
   * Waits until `count` participants have entered. A rejected call withdraws the participant: with BARRIER_FULL if
   * `count` others entered first or the previous group is still present, or with DEADLINE_EXCEEDED or CANCELED.
   */
  async enter(options: EnterOptions): Promise<Presence> {
    checkOptions('barrier.enter', options, { count: true, ttl: true, ...CALL_OPTIONS });
    checkInteger('count', options?.count, 1);
    const { count, ttl = TTL_MS, timeout = Infinity, signal } = options;
    checkTtl('ttl', ttl);
    // The participant's key stays the same when its lease is replaced, so the participant is never counted twice.
    const own = `${this.#members}${randomId(this.#deps.random, 2)}`;
    return underSharedLease(
      this.#deps,
      { terms: { ttl }, timeout, signal, takesOverKeys: true },
      async (use, deadlineAt) => {
        let mayExist = false;
        const retryIf = (error: QuorateError): boolean => {
          mayExist ||= error.outcome !== 'notApplied';
          return isUnavailable(error);
        };
        try {
          const readyRevision = await underLease(use.lease, signal, async (either) => {
            const { clock } = this.#deps;
            const left = timeLeft(clock, { timeout: deadlineAt - clock.now(), signal: either });
            await this.#register(own, use, () => ({ ...left(), retryIf }));
            mayExist = true;
            return this.#awaitGroup(own, count, left);
          });
          return new Presence(this.#deps, (leaving) => this.#leave(own, use, readyRevision, leaving));
        } catch (error) {
          if (isLoss(error)) use.end(false);
          // A user without the permission has no key, and its deletion would be denied and retried forever.
          else if (!mayExist && isQuorateError(error, 'PERMISSION_DENIED')) use.end(true);
          else void this.#withdraw(own, use);
          throw error;
        }
      },
    );
  }

  /** Deletes the participant's key, retrying through an outage, because others may keep the shared lease alive. */
  #withdraw(own: string, use: LeaseUse): Promise<unknown> {
    const retrying = { signal: use.lease.signal, retryIf: isUnavailableOrBusy };
    return cleanUp(this.#deps, use, () => commitWithRetries(this.#deps, retrying, this.#deps.txn().then(del(own))));
  }

  async #register(own: string, use: LeaseUse, left: () => RetryOptions): Promise<void> {
    const present = put(own, '', { lease: use.lease });
    const begun = this.#deps.txn().if(cmp(this.#ready).absent()).then(present).else(get(this.#ready));
    const again = this.#deps
      .txn()
      .if(cmp(own).exists())
      .then(present)
      .else(get({ prefix: this.#members }));
    for (;;) {
      const first = await commitWithRetries(this.#deps, left(), begun);
      if (first.ok) return;
      const [ready] = first.results;
      assert(ready !== null, 'the condition found the ready key');
      checkMarker(ready);
      // The barrier has already opened. If this participant's key exists, the participant is in the group that passed,
      // and is only registering again after a lost response or a lost lease.
      const second = await commitWithRetries(this.#deps, left(), again);
      if (second.ok) return;
      if (!this.#hasGroupLeft(second.results[0].entries, ready.createRevision)) throw full();
      await this.#reset(ready.createRevision, left);
    }
  }

  /** Waits until `count` participants have arrived. Returns the revision at which the `ready` key was created. */
  async #awaitGroup(own: string, count: number, left: TimeLeft): Promise<Revision> {
    const range = { prefix: this.#members.slice(0, -'member/'.length) };
    const seen = await untilRange(this.#deps, range, left(), (keys) => this.#checkGroup(keys, own, count));
    if (seen !== 'enough') return seen;
    // Every participant that sees that `count` have entered tries to create the `ready` key. Any of them may succeed.
    const met = this.#deps
      .txn()
      .if(cmp(this.#ready).absent(), cmp(own).exists())
      .then(put(this.#ready, ''))
      .else(get(this.#ready));
    const { ok, revision, results } = await commitWithRetries(this.#deps, left(), met);
    if (ok) return revision;
    const [ready] = results;
    if (ready === null) throw gone();
    checkMarker(ready);
    return ready.createRevision;
  }

  #checkGroup(keys: ReadonlyMap<string, KeyValue>, own: string, count: number): Revision | 'enough' | undefined {
    const mine = keys.get(own);
    if (mine === undefined) throw gone();
    const members = this.#participants(keys.values());
    checkMarker(keys.get(this.#ready));
    const before = members.filter((kv) => kv.createRevision < mine.createRevision).length;
    if (before >= count) throw full();
    return keys.get(this.#ready)?.createRevision ?? (members.length >= count ? 'enough' : undefined);
  }

  /**
   * Deletes the participant's key and waits for all participants that passed the barrier with it to leave. Then deletes
   * the `ready` key, which closes the barrier for the next group.
   */
  async #leave(own: string, use: LeaseUse, readyRevision: Revision, options: CallOptions): Promise<void> {
    const left = timeLeft(this.#deps.clock, options);
    try {
      await commitWithRetries(this.#deps, left(), this.#deps.txn().then(del(own)));
      use.end(true);
    } catch (error) {
      void this.#withdraw(own, use);
      throw error;
    }
    const isOver = (keys: ReadonlyMap<string, KeyValue>): true | undefined =>
      this.#hasGroupLeft(keys.values(), readyRevision) || undefined;
    await untilRange(this.#deps, { prefix: this.#members }, left(), isOver);
    await this.#reset(readyRevision, left);
  }

  /** Ignores participants that entered after the barrier opened, because they belong to the next group. */
  #hasGroupLeft(keys: Iterable<KeyValue>, readyRevision: Revision): boolean {
    return this.#participants(keys).every(({ createRevision }) => createRevision > readyRevision);
  }

  /** Deletes the `ready` key, unless a later group has recreated it. */
  async #reset(readyRevision: Revision, left: TimeLeft): Promise<void> {
    const over = this.#deps
      .txn()
      .if(cmp(this.#ready).createRevision.equals(readyRevision), cmp(this.#ready).value.equals(''))
      .then(del(this.#ready));
    await commitWithRetries(this.#deps, left(), over);
  }

  /** Returns the participants' keys, without application keys and those of barriers whose names extend this one. */
  #participants(keys: Iterable<KeyValue>): readonly KeyValue[] {
    return [...keys].filter(
      ({ key, lease }) =>
        lease !== undefined && key.startsWith(this.#members) && PARTICIPANT_ID.test(key.slice(this.#members.length)),
    );
  }
}

/** Throws if the key that marks the barrier as open holds application data. The barrier's own marker is empty. */
function checkMarker(ready: KeyValue | null | undefined): void {
  if (!ready || ready.value.length === 0) return;
  throw invalidArgument(`the key ${JSON.stringify(ready.key)} is not a barrier record: move it, or rename the barrier`);
}

function full(): QuorateError {
  return new QuorateError('BARRIER_FULL', {
    detail: 'the barrier has all its participants, or the last group has not left',
  });
}

function gone(): QuorateError {
  return new QuorateError('LEASE_LOST', { detail: 'the lease ended while waiting for the other participants' });
}
