/** A sequential worker in an SDK process. It acquires a grant, works under it, and releases it. */
import type { Lease } from '../../../../client/api/lease.ts';
import { type Op, put, type Txn } from '../../../../client/api/txn.ts';
import { isQuorateError } from '../../../../client/core/quorate-error.ts';
import type { AcquireOptions } from '../../../../client/recipes/locks/acquire.ts';
import type { Term } from '../../../../client/recipes/elections/term.ts';
import type { Grant } from '../../../../client/recipes/locks/grant.ts';
import type { Mutex } from '../../../../client/recipes/locks/mutex.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { AccessRequest } from '../world/workload-deps.ts';
import { between, chance, pick } from './draw.ts';
import type { GuardedCall } from './guarded-write-checker.ts';
import type { SdkGrantProcess, SdkHolding } from './sdk-grant-process.ts';

/** The prefix of the guarded writes' keys, which no other workload writes or deletes. */
const KEY = 'c';
const keyOf = (names: readonly string[]): Buffer => Buffer.from(`${KEY}.${names[0]}`, 'latin1');
const ROUNDS_MAX = 3;
const CALL_MS = [300, 5000] as const;
const CANCELED_AFTER_MS = 2000;
/** How long after its timeout a call may return, to allow for scheduling delays. */
const SLACK_MS = 200;
const LOSS_POLL_MS = 500;

type AnyTxn = Txn<readonly Op<unknown>[], readonly Op<unknown>[]>;

/** A grant to acquire, and the SDK call that acquires it. */
export interface Wanted {
  readonly what: string;
  readonly names: readonly string[];
  readonly room: AccessRequest;
  readonly acquire: (options: AcquireOptions) => Promise<Grant | null>;
  /** Further error codes with which `acquire` may reject. */
  readonly alsoExpected?: readonly string[];
  /** Whether the holder of an expiring lock omits the release. Its handle is checked until the process ends. */
  readonly isLeftToExpire?: boolean;
}

export class SdkGrantWorker {
  readonly instance: SdkGrantProcess;
  readonly random: Random;
  readonly #who: string;
  readonly #client: number;
  /** Mutexes with `keepFor`, which must be reused for their lock caching to have an effect. */
  readonly #mutexes = new Map<string, Mutex>();

  constructor(instance: SdkGrantProcess, random: Random) {
    this.instance = instance;
    this.random = random;
    this.#client = instance.args.nextClient();
    this.#who = `c${this.#client} of ${instance.process.name}`;
  }

  get isOver(): boolean {
    return this.instance.isOver || this.instance.quieted.aborted;
  }

  get who(): string {
    return this.#who;
  }

  mutex(name: string): Mutex {
    const { client, args } = this.instance;
    const { keepForMs: keepFor } = args.mix;
    if (keepFor === 0) return client.mutex(name);
    const mutex = this.#mutexes.get(name) ?? client.mutex(name, { keepFor });
    this.#mutexes.set(name, mutex);
    return mutex;
  }

  options(): AcquireOptions {
    const { mix } = this.instance.args;
    const { random } = this;
    // A cached lock is reused only for a request with the same options.
    const isUsual = mix.keepForMs > 0 && chance(random, 70);
    return {
      ttl: isUsual ? (mix.ttlsMs[0] ?? 1000) : pick(random, mix.ttlsMs),
      timeout: pick(random, mix.timeoutsMs),
      priority: pick(random, mix.priorities),
      lockDelay: isUsual ? 0 : pick(random, mix.lockDelaysMs),
      ...(chance(random, mix.canceledPercent) ? { signal: this.#soon() } : {}),
    };
  }

  /** Returns the `read` option of a request for these names. */
  reading(names: readonly string[]): AcquireOptions {
    return this.instance.args.hasGrantReads ? { read: [keyOf(names)] } : {};
  }

  /** Acquires, uses and releases a grant. Returns false if it was not acquired within `timeout`. */
  async canAcquire(wanted: Wanted, timeout: number): Promise<boolean> {
    const grant = await this.#asked(wanted, { ttl: 5000, timeout });
    if (grant === undefined) return false;
    const holding = this.instance.hold(this.#who, wanted.names, grant, wanted.room.mode === 'exclusive');
    await this.#write(holding, grant);
    holding.isBusy = false;
    await this.#release(holding, grant);
    this.instance.args.deps.held.untrack(holding);
    return true;
  }

  /** Acquires a grant with random options, works under it, and then releases it or revokes its lease. */
  async take(wanted: Wanted): Promise<void> {
    const options = await this.#withLease(this.options());
    const grant = await this.#asked(wanted, options);
    if (grant === undefined) return;
    const holding = this.instance.hold(this.#who, wanted.names, grant, wanted.room.mode === 'exclusive');
    await this.work(holding, grant);
    holding.isBusy = false;
    if (wanted.isLeftToExpire === true) return;
    if (options.lease !== undefined && chance(this.random, 30)) await this.#revoke(holding, options.lease);
    else await this.#release(holding, grant);
    this.instance.args.deps.held.untrack(holding);
  }

  /** Simulates a holder's work for a few rounds. It usually stops early when the grant's signal reports a loss. */
  async work(holding: SdkHolding, holder: Grant | Term): Promise<void> {
    const { instance, random } = this;
    const { mix, deps, hasGrantReads, tally } = instance.args;
    if (hasGrantReads) {
      const key = keyOf(holding.names);
      deps.held.checkValue(holding, key.toString('latin1'), holder.entry(key)?.modRevision ?? 0);
      tally.add('sdk grant values checked');
    }
    const isStubborn = chance(random, mix.stubbornPercent);
    for (let rounds = between(random, 1, ROUNDS_MAX); rounds > 0 && !instance.isOver; rounds -= 1) {
      await instance.pause(random.below(2 * mix.holdMs));
      instance.see(holding);
      if (holding.grant.signal.aborted && !isStubborn) return;
      if (chance(random, 60)) await this.#write(holding, holder);
      else if ('proclaim' in holder && 'resign' in holder) await this.#proclaim(holder);
    }
    if (instance.args.hasReleaseOps && !instance.isOver && chance(random, 70)) await this.#writeLast(holding, holder);
    else await this.#untilLossReported(holding);
  }

  /** Commits a put with a `releaseOp`: with or without `require`, repeated, or in the branch that does not run. */
  async #writeLast(holding: SdkHolding, holder: Grant | Term): Promise<void> {
    const { client, args } = this.instance;
    const form = pick(this.random, ['required', 'plain', 'twice', 'skipped'] as const);
    const release = holder.releaseOp();
    holding.isBusy = false;
    const outcome = await this.#write(holding, holder, (write) => {
      if (form === 'required') return client.txn().require(holder).then(write, release);
      if (form === 'skipped') return client.txn().require(holder).then(write).else(release);
      return form === 'plain' ? client.txn().then(write, release) : client.txn().then(release, write, release);
    });
    this.instance.see(holding);
    if (outcome?.kind === 'rejected' && outcome.error.outcome !== 'notApplied' && holder.remainingMs > 0)
      args.findings.add('sdk-release', `${holding.who}: the grant is held after a release operation that may apply`);
    if (outcome?.kind !== 'ok') return;
    args.tally.add(`sdk release operations, ${form}`);
    // After a split transaction, the lock can be lost before its separate release.
    const end = args.deps.held.endOf(holding.grant.attempt);
    if (holder.state === 'lost' && end !== 'released') return;
    if ((holder.state === 'released') === (form !== 'skipped')) return;
    args.findings.add('sdk-release', `${holding.who}: the grant is ${holder.state} after a ${form} release operation`);
  }

  /** If the grant was force-released, waits until its signal aborts, which must eventually happen. */
  async #untilLossReported({ grant }: SdkHolding): Promise<void> {
    const { deps } = this.instance.args;
    while (deps.held.endOf(grant.attempt) === 'forced' && !grant.signal.aborted && !this.instance.isOver) {
      await this.instance.pause(LOSS_POLL_MS);
    }
  }

  async #asked(wanted: Wanted, options: AcquireOptions): Promise<Grant | undefined> {
    const { what, names, room, acquire, alsoExpected = [] } = wanted;
    const { instance } = this;
    const { deps, findings, tally } = instance.args;
    const { clock } = instance.process;
    const startMs = deps.clock.now();
    const dueMs = clock.now() + (options.timeout ?? Infinity);
    const pausedBefore = instance.pauses;
    deps.trace(`${this.#who} ${what} ${names.join()} for ${options.timeout} ms`);
    const checkTimeout = (): void => {
      const lateMs = Math.round(clock.now() - dueMs);
      if (lateMs <= SLACK_MS || instance.pauses > pausedBefore) return;
      findings.add('sdk-patience', `${this.#who} ${what} ${names.join()}: returned ${lateMs} ms after its timeout`);
    };
    try {
      const grant = await acquire({ ...options, ...this.reading(names) });
      checkTimeout();
      if (grant !== null) return grant;
      tally.add('sdk grants not free');
      if (deps.held.wasTaken(names, room, startMs)) return undefined;
      findings.add(
        'sdk-not-free',
        `${this.#who} ${what} ${names.join()}: reported as taken, but it was free throughout`,
      );
    } catch (error) {
      checkTimeout();
      instance.rejected(`${this.#who} ${what}`, error, ...alsoExpected);
      tally.add('sdk grants not acquired');
    }
    return undefined;
  }

  async #release(holding: SdkHolding, grant: Grant): Promise<void> {
    const { instance } = this;
    const { deps, findings, tally, mix } = instance.args;
    if (grant.state === 'released') return;
    try {
      const wasHeld = await (chance(this.random, 80)
        ? grant.release()
        : grant.release({ timeout: pick(this.random, CALL_MS) }));
      const end = deps.held.endOf(grant.attempt);
      tally.add(wasHeld ? 'sdk grants released' : 'sdk grants found lost at their release');
      deps.trace(`${holding.who} has released token ${grant.token}: ${wasHeld}`);
      // The client has cached the lock, and may not know yet that an operator force-released it.
      if (wasHeld && mix.keepForMs > 0 && (end === undefined || end === 'forced')) {
        tally.add('sdk grants kept');
        return;
      }
      if (wasHeld === (end === 'released')) return;
      // The lease expired locally, or the closing client revoked it, before the cluster's response arrived.
      const hasLeaseEnded = instance.isOver || instance.process.clock.now() >= holding.goodUntilMs - 1;
      // During a suspend, the lease can end in the cluster while the process's clock stands still.
      if (!wasHeld && (grant.signal.aborted || hasLeaseEnded || deps.held.isLeaseOver(grant.attempt))) return;
      // A call by owner can end the handle of an expiring lock before `goodUntilMs`.
      if (!wasHeld && grant.owner !== undefined && grant.heldOn.endCause !== 'it was released') return;
      findings.add(
        'sdk-release',
        `${holding.who}: the release of token ${grant.token} says ${wasHeld}, the log ${end}`,
      );
    } catch (error) {
      instance.rejected(`${holding.who} release`, error);
    }
  }

  /** Commits a put in a transaction that requires the grant. Returns the outcome that the SDK reported. */
  async #write(
    holding: SdkHolding,
    holder: Grant | Term,
    txnOf = (write: Op<unknown>): AnyTxn => this.instance.client.txn().require(holder).then(write),
  ): Promise<GuardedCall['reported']> {
    const { instance, random } = this;
    const { deps, reported, tally, values } = instance.args;
    const value = values.token(this.#client);
    const who = holding.who;
    const ask: GuardedCall = {
      who,
      client: this.#client,
      process: holding.process,
      value,
      startMs: deps.clock.now(),
      reported: undefined,
    };
    reported.add(ask);
    const txn = txnOf(put(keyOf(holding.names), Buffer.from(value, 'latin1')));
    try {
      const { revision } = await txn.commit({ timeout: pick(random, CALL_MS) });
      ask.reported = { kind: 'ok', endMs: deps.clock.now(), revision };
      deps.trace(`${who} has written ${value} at revision ${revision}`);
      tally.add('sdk guarded writes');
    } catch (error) {
      const code = instance.rejected(`${who} write of ${value}`, error, 'FENCED', 'REPLY_TOO_OLD');
      if (code === 'FENCED') tally.add('sdk guarded writes fenced');
      if (isQuorateError(error)) ask.reported = { kind: 'rejected', error };
    }
    return ask.reported;
  }

  async #proclaim(term: Term): Promise<void> {
    try {
      await term.proclaim(`v${this.random.below(100)}`, { timeout: pick(this.random, CALL_MS) });
      this.instance.args.tally.add('sdk proclamations');
    } catch (error) {
      this.instance.rejected(`${this.#who} proclaim`, error, 'GRANT_NOT_FOUND');
    }
  }

  /** Sometimes adds a lease that the caller manages itself. */
  async #withLease(options: AcquireOptions): Promise<AcquireOptions> {
    const { instance, random } = this;
    if (!chance(random, instance.args.mix.ownLeasePercent)) return options;
    try {
      const { ttl = 1000, ...others } = options;
      return { ...others, lease: await instance.client.lease.grant({ ttl }) };
    } catch (error) {
      instance.rejected(`${this.#who} lease`, error);
      return options;
    }
  }

  async #revoke(holding: SdkHolding, lease: Lease): Promise<void> {
    holding.goodUntilMs = -Infinity;
    try {
      await lease.revoke();
      this.instance.args.tally.add('sdk leases revoked under a grant');
    } catch (error) {
      this.instance.rejected(`${this.#who} revoke`, error);
    }
  }

  #soon(): AbortSignal {
    const controller = new AbortController();
    this.instance.process.clock.setTimer(() => controller.abort(), this.random.below(CANCELED_AFTER_MS));
    return controller.signal;
  }
}
