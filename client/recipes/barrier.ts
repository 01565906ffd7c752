/**
 * So many meet before any goes on, and none is done before all are (a double barrier). Who is there has a key that hangs on
 * its lease; whoever sees that enough are there writes `ready`, so the death of the last one to come strands nobody.
 */
import type { Kv } from '../api/kv.js';
import { cmp, del, get, put, type Txn } from '../api/txn.js';
import type { CallOptions } from '../calls/caller.js';
import type { Revision } from '../core/ids.js';
import { checkInteger, deadlineAfter } from '../core/numbers.js';
import { CALL_OPTIONS, checkOptions } from '../core/option-names.js';
import { QuorateError } from '../core/quorate-error.js';
import type { KeyRange } from '../wire/key-range.js';
import type { KeyValue } from '../wire/key-value.js';
import type { LeaseUse } from '../grant/lease-pool.js';
import { randomId } from '../grant/random-id.js';
import { isLoss, type SharedLeasePorts, underLease, underSharedLease } from '../grant/under-lease.js';
import { untilAnswered } from '../grant/retry.js';
import { type RangeWait, untilRange } from '../grant/until-range.js';

export interface BarrierPorts extends Pick<RangeWait, 'watch'>, SharedLeasePorts {
  readonly kv: Kv;
  readonly txn: () => Txn;
}

export interface EnterOptions {
  /** How many must be there; the same for all. */
  readonly count: number;
  /** How long one that dies is still counted, in milliseconds. Default: 10,000. */
  readonly ttl?: number;
  /** How long to wait for the others, in milliseconds. Default: Infinity. */
  readonly timeout?: number;
  readonly signal?: AbortSignal;
}

const TTL_MS = 10_000;
/** The last segment of a participant's key. */
const PARTICIPANT_ID = /^[0-9a-f]{16}$/;

/** One that has entered. */
export class Presence implements AsyncDisposable {
  readonly #leave: (options: CallOptions) => Promise<void>;
  #hasLeft = false;

  /** @internal */
  constructor(leave: (options: CallOptions) => Promise<void>) {
    this.#leave = leave;
  }

  /**
   * Is done, and waits until all others are, or have died. Safe to call again: after one that ran out of time or was aborted it
   * waits anew.
   */
  async leave(options: CallOptions = {}): Promise<void> {
    checkOptions('presence.leave', options, CALL_OPTIONS);
    if (this.#hasLeft) return;
    await this.#leave(options);
    this.#hasLeft = true;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave();
  }
}

/** One that enters or has entered. */
interface Visit {
  /** Its key: the same under whichever lease, so that it is never counted twice. */
  readonly own: string;
  readonly use: LeaseUse;
  readonly deadlineAt: number;
}

export class Barrier {
  readonly #ports: BarrierPorts;
  readonly #members: string;
  readonly #ready: string;

  /** @internal */
  constructor(ports: BarrierPorts, name: string) {
    this.#ports = ports;
    this.#members = `barrier/${name}/member/`;
    this.#ready = `barrier/${name}/ready`;
  }

  /**
   * Waits until `count` are there. Rejects with BARRIER_FULL when as many are there already, or have met and not all left; with
   * DEADLINE_EXCEEDED, CANCELED. Then it is not there.
   */
  async enter(options: EnterOptions): Promise<Presence> {
    checkOptions('barrier.enter', options, { count: true, ttl: true, ...CALL_OPTIONS });
    const { count, ttl = TTL_MS, timeout = Infinity, signal } = options;
    checkInteger('count', count, 1);
    const own = `${this.#members}${randomId(this.#ports.random, 2)}`;
    return underSharedLease(this.#ports, { ttl, timeout, signal }, async (use, deadlineAt) => {
      const visit = { own, use, deadlineAt };
      try {
        const meeting = await underLease(use.lease, signal, async (either) => {
          await this.#register(visit, either);
          return this.#meet(visit, count, either);
        });
        return new Presence((leaving) => this.#leave(visit, meeting, leaving));
      } catch (error) {
        if (isLoss(error)) use.end(false);
        else void this.#withdraw(own, use);
        throw error;
      }
    });
  }

  async #withdraw(own: string, use: LeaseUse): Promise<void> {
    const isGone = await this.#ports.kv.delete(own).then(
      () => true,
      () => false,
    );
    // In doubt the lease ends, and the key with it.
    use.end(isGone);
  }

  async #register({ own, use, deadlineAt }: Visit, signal: AbortSignal): Promise<void> {
    const present = put(own, '', { lease: use.lease });
    const begun = this.#ports.txn().if(cmp(this.#ready).absent()).then(present).else(get(this.#ready));
    const first = await this.#commit(begun, deadlineAt, signal);
    if (first.ok) return;
    checkMarker(first.results[0]);
    // It may be one of those who have met: the answer to its registration was lost, or its lease.
    const again = this.#ports.txn().if(cmp(own).exists()).then(present);
    if (!(await this.#commit(again, deadlineAt, signal)).ok) throw full();
  }

  /** Answers the revision at which those who are here have met. */
  async #meet({ own, deadlineAt }: Visit, count: number, signal: AbortSignal): Promise<Revision> {
    const range = { prefix: this.#members.slice(0, -'member/'.length) };
    const seen = await this.#until(range, deadlineAt, signal, (keys) => this.#look(keys, own, count));
    if (seen !== 'enough') return seen;
    // Only one of them writes it; that all have seen enough is what counts.
    const met = this.#ports
      .txn()
      .if(cmp(this.#ready).absent(), cmp(own).exists())
      .then(put(this.#ready, ''))
      .else(get(this.#ready));
    const { ok, revision, results } = await this.#commit(met, deadlineAt, signal);
    if (ok) return revision;
    const [ready] = results;
    if (ready === null) throw gone();
    checkMarker(ready);
    return ready.createRevision;
  }

  #look(keys: ReadonlyMap<string, KeyValue>, own: string, count: number): Revision | 'enough' | undefined {
    const mine = keys.get(own);
    if (mine === undefined) throw gone();
    const members = this.#participants(keys);
    checkMarker(keys.get(this.#ready));
    const before = members.filter((kv) => kv.createRevision < mine.createRevision).length;
    if (before >= count) throw full();
    return keys.get(this.#ready)?.createRevision ?? (members.length >= count ? 'enough' : undefined);
  }

  /** The last one to leave takes `ready` away, and the next ones may meet. */
  async #leave({ own, use }: Visit, meeting: Revision, { timeout = Infinity, signal }: CallOptions): Promise<void> {
    const deadlineAt = deadlineAfter(this.#ports.clock.now(), timeout);
    try {
      await this.#commit(this.#ports.txn().then(del(own)), deadlineAt, signal);
      use.end(true);
    } catch (error) {
      // In doubt the lease ends, and its key with it.
      use.end(false);
      throw error;
    }
    // Those of the next meeting may be there already.
    const isOver = (keys: ReadonlyMap<string, KeyValue>): true | undefined =>
      this.#participants(keys).every(({ createRevision }) => createRevision > meeting) || undefined;
    await this.#until({ prefix: this.#members }, deadlineAt, signal, isOver);
    const over = this.#ports
      .txn()
      .if(cmp(this.#ready).createRevision.equals(meeting), cmp(this.#ready).value.equals(''))
      .then(del(this.#ready));
    await this.#commit(over, deadlineAt, signal);
  }

  /** Leaves out application keys, and the keys of barriers whose names extend this one. */
  #participants(keys: ReadonlyMap<string, KeyValue>): readonly KeyValue[] {
    return [...keys.values()].filter(
      ({ key, lease }) =>
        lease !== undefined && key.startsWith(this.#members) && PARTICIPANT_ID.test(key.slice(this.#members.length)),
    );
  }

  #until<Result>(
    range: KeyRange,
    deadlineAt: number,
    signal: AbortSignal | undefined,
    look: (keys: ReadonlyMap<string, KeyValue>) => Result | undefined,
  ): Promise<Result> {
    const timeout = deadlineAt - this.#ports.clock.now();
    return untilRange({ ...this.#ports, range, timeout, signal }, look);
  }

  /** Each of these transactions comes to the same when it is made again. */
  #commit<Result>(
    txn: { commit(options: CallOptions): Promise<Result> },
    deadlineAt: number,
    signal: AbortSignal | undefined,
  ): Promise<Result> {
    const timeout = deadlineAt - this.#ports.clock.now();
    return untilAnswered(this.#ports, { timeout, signal }, (options) => txn.commit(options));
  }
}

/** Throws if the `ready` key belongs to the application. The barrier's own marker is empty. */
function checkMarker(ready: KeyValue | null | undefined): void {
  if (!ready || ready.value.length === 0) return;
  const detail = `the key ${JSON.stringify(ready.key)} is not a barrier record: move it, or rename the barrier`;
  throw new QuorateError('INVALID_ARGUMENT', { detail });
}

function full(): QuorateError {
  return new QuorateError('BARRIER_FULL', { detail: 'as many as the barrier takes are there, or have not all left' });
}

function gone(): QuorateError {
  return new QuorateError('LEASE_LOST', { detail: 'while it waited for the others' });
}
