/**
 * One `run` call with a real Grant and Lease, whose cluster is a model that a test moves one event at a time. It knows
 * the lock's actual state in the cluster, and checks the application's results against that state.
 */
import assert from 'node:assert/strict';
import { Lease } from '../../../../client/api/lease.ts';
import type { ReleaseOutcome } from '../../../../client/api/txn-releases.ts';
import type { CallOptions } from '../../../../client/calls/caller.ts';
import { withTimeout } from '../../../../client/calls/waiting.ts';
import { QuorateError } from '../../../../client/core/quorate-error.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { Grant, type GrantArgs } from '../../../../client/recipes/locks/grant.ts';
import { LockLeaseUse } from '../../../../client/recipes/locks/release.ts';
import { runUnder } from '../../../../client/recipes/locks/run-under.ts';
import { RunningTasks } from '../../../../client/recipes/supervision/running-tasks.ts';
import type { Request } from '../../../../client/wire/request.ts';
import { VirtualClock } from '../../../server/node/virtual-clock.ts';

export interface Variant {
  /** Whether the lease has `releaseOnDisconnect`. */
  readonly isBound: boolean;
  readonly isCacheable: boolean;
}

const TTL_MS = 1_000_000;
const CALL_MS = 5_000;
const DELAY_MS = 100_000;
const STOP_MS = 10;
const ignore = (): void => undefined;

export class GrantWorld {
  /** The cluster's state, and the responses that the client has received. With the lock's fate, they identify a state. */
  readonly facts = {
    /** The cluster has the request, and its lease. */
    isPresent: true,
    hasLease: true,
    isLeaseEnded: false,
    /** The release that the application has begun. A refused handover or transaction resets it. */
    leaving: undefined as 'release' | 'handover' | 'commit' | undefined,
    hasReturned: false,
    /** The lock ended in the cluster or the client, before the holder began to give it up. */
    wasLostEarly: false,
    isExpiredInTxn: false,
    isGoneReported: false,
    isSuspect: false,
    wasFenced: false,
    /** The last renewal is within the grace period of `releaseOnDisconnect`. */
    isFresh: false,
    /** The lease proved the lock when the holder began to give it up. */
    wasProved: false,
    isStopped: false,
    isCached: false,
    mustCache: false,
    /** The response to the pending release or transaction, once the cluster has executed that. */
    response: undefined as boolean | undefined,
    isTxnPending: false,
    ending: undefined as 'confirmed' | 'unanswered' | 'unknown transaction' | undefined,
    /** The first reason for which the client must report a loss. */
    loss: undefined as 'evicted' | 'lost' | undefined,
    result: undefined as 'success' | 'failure' | undefined,
  };
  readonly #variant: Variant;
  readonly #clock = new VirtualClock();
  readonly #kept = { id: '1', state: 'held', ttlMs: TTL_MS, remainingMs: TTL_MS, isDisconnected: false };
  readonly #caller = { call: (request: Request<unknown>, options: CallOptions) => this.#call(request, options) };
  readonly #lease: Lease;
  readonly #grant: Grant;
  readonly #stop = new AbortController();
  readonly #callback = Promise.withResolvers<void>();
  readonly #losses: string[] = [];
  readonly #releases = new Set<{ readonly isHandover: boolean; readonly reply: PromiseWithResolvers<boolean> }>();
  #subscription: PromiseWithResolvers<unknown> | undefined;
  #isUseEnded = false;
  /** The earliest time for a release of a lock whose holder may still be working. */
  #releasableAt = 0;
  #violation: string | undefined;

  constructor(variant: Variant) {
    this.#variant = variant;
    const clock = this.#clock;
    const log = (message: string): unknown => message.startsWith('lost the lock "x": ') && this.#losses.push(message);
    const deps = {
      clock,
      random: { below: () => 0 },
      logger: { ...silentLogger, info: log, warn: log },
      caller: this.#caller,
      leaseKeeper: { release: ignore },
      tasks: new RunningTasks(),
      state: () => 'connected' as const,
      timeoutMs: CALL_MS,
    };
    const reconnectMs = variant.isBound ? 100 : undefined;
    this.#lease = new Lease({ deps, kept: this.#kept, reconnectMs } as never);
    const use = new LockLeaseUse({ lease: this.#lease, isRetired: false, end: () => (this.#isUseEnded = true) }, 'a');
    const keep = variant.isCacheable ? () => (this.facts.isCached = true) : undefined;
    const args = { deps, use, keep, names: [Buffer.from('x')], attempt: 'a', token: 1, change: 1, lockDelay: DELAY_MS };
    this.#grant = new Grant(args as unknown as GrantArgs);
    const options = { signal: this.#stop.signal, stopTimeout: STOP_MS };
    runUnder(deps, { keys: [], body: () => this.#callback.promise, options }, async () => this.#grant).then(
      () => (this.facts.result = 'success'),
      (error: QuorateError) => {
        this.facts.result = 'failure';
        if (error.code !== 'GRANT_LOST' || error.outcome !== 'unknown') this.#violation = `the call threw ${error}`;
      },
    );
  }

  get signature(): string {
    return JSON.stringify([this.facts, [...this.#releases].map(({ isHandover }) => isHandover), !this.#subscription]);
  }

  /** Lets the callback start, and subscribe to its loss. */
  async start(): Promise<this> {
    await this.#clock.advance(200);
    return this;
  }

  /** Returns the events that can happen now. */
  events(): Record<string, (() => unknown) | false> {
    const { facts } = this;
    const [release] = this.#releases;
    const isPending = release !== undefined || facts.isTxnPending;
    const isWorking = !facts.hasReturned;
    const mayLeave = isWorking && facts.leaving === undefined && facts.loss === undefined;
    const isUnexecuted = isPending && facts.response === undefined;
    return {
      'steal or forced release': facts.isPresent && (() => this.#remove()),
      'disconnect or revocation': facts.hasLease && (() => this.#removeLease()),
      'notice of the loss': !facts.isPresent && this.#subscription !== undefined && (() => this.#notice()),
      'report of the end of the lease': !facts.hasLease && !facts.isLeaseEnded && (() => this.#endLease(0)),
      expiry: !facts.isLeaseEnded && (() => this.#endLease(TTL_MS)),
      close: !facts.isLeaseEnded && isWorking && (() => this.#endLease(undefined)),
      'stop and stopTimeout': isWorking && !facts.isStopped && (() => this.#forfeit()),
      'a transaction with several guards is fenced': mayLeave && (() => this.#fence(undefined)),
      'a transaction is fenced by this lock': mayLeave && !facts.isPresent && (() => this.#fence(this.#grant.guards)),
      'the lease is renewed':
        mayLeave && this.#variant.isBound && facts.hasLease && !facts.isFresh && (() => this.#renew()),
      release: isWorking && facts.leaving !== 'release' && facts.leaving !== 'handover' && (() => this.#release()),
      handover: mayLeave && (() => this.#handOver()),
      releaseOp: mayLeave && (() => this.#commit()),
      'the callback returns': isWorking && (() => this.#return()),
      'the cluster executes the request': isUnexecuted && release?.isHandover !== true && (() => this.#execute()),
      'the response arrives': isPending && facts.response !== undefined && (() => this.#respond()),
      'the handover is refused': release?.isHandover === true && (() => this.#refuseHandover()),
      'the other branch runs': facts.isTxnPending && isUnexecuted && (() => this.#endTxn('notReleased')),
      'the transaction is split':
        facts.isTxnPending && isUnexecuted && !facts.wasLostEarly && (() => this.#endTxn('split')),
      'the transaction times out': facts.isTxnPending && (() => this.#endTxn('unknown')),
      'the release times out': facts.hasReturned && facts.result === undefined && (() => this.#timeOut()),
    };
  }

  /** Lets an event happen, and checks the rules that hold at every moment. */
  async step(name: string): Promise<void> {
    const event = this.events()[name];
    assert(event, `${name} cannot happen`);
    await event();
    await this.#clock.settle();
    const { facts } = this;
    const { state, signal, stopSignal, wasRemoved } = this.#grant;
    assert.equal(this.#violation, undefined);
    const isGivenUp = facts.leaving !== undefined || facts.hasReturned;
    assert.equal(state, facts.loss !== undefined ? 'lost' : isGivenUp ? 'released' : 'held');
    assert.equal(wasRemoved, facts.loss === 'evicted');
    assert.equal(this.#losses.length, Number(facts.loss !== undefined), 'a loss is logged once');
    assert.equal(
      signal.aborted,
      facts.loss !== undefined || facts.ending === 'unknown transaction' || facts.isExpiredInTxn,
    );
    assert(stopSignal.aborted || !signal.aborted);
    assert.equal(facts.isCached, facts.mustCache);
    if (facts.result !== undefined) assert.equal(facts.result, this.#mustSucceed ? 'success' : 'failure');
    // Only a steal or revocation that no response has reported can hide behind the lease.
    const isHidden = facts.ending !== 'confirmed' && !facts.isGoneReported && (!this.#variant.isBound || facts.isFresh);
    if (facts.result === 'success') assert(!facts.wasLostEarly || isHidden, 'a call succeeds only with its lock');
  }

  /** Ends the call in a healthy cluster, and checks that nothing is left. */
  async finish(): Promise<void> {
    const order = ['the handover is refused', 'the cluster executes the request', 'the response arrives'];
    for (const waits of [false, true]) {
      for (let next; (next = [...order, 'the callback returns'].find((name) => this.events()[name]));)
        await this.step(next);
      if (!waits) await this.#clock.advance(2 * DELAY_MS);
    }
    const { isPresent, isLeaseEnded, isCached, result } = this.facts;
    assert.equal(this.#violation, undefined);
    assert.notEqual(result, undefined, 'the call ends');
    assert(!isPresent || isLeaseEnded || isCached, 'nothing stays held');
    assert.equal(this.#isUseEnded, !isCached, 'only a cached lock keeps its lease');
    assert.equal(this.#subscription, undefined, 'nothing waits');
    assert.equal(this.#clock.pendingTimers, 0);
  }

  get #mustSucceed(): boolean {
    const { loss, ending, isCached } = this.facts;
    return loss === undefined && (isCached || ending === 'confirmed' || this.facts.wasProved);
  }

  #call({ kind, body }: Request<unknown>, options: CallOptions): Promise<unknown> {
    if (kind === 'grantAwait') {
      this.#subscription = Promise.withResolvers();
      const waiting = withTimeout(this.#clock, { signal: options.signal }, this.#subscription.promise);
      return waiting.finally(() => (this.#subscription = undefined));
    }
    const { facts } = this;
    if (this.#clock.now() < this.#releasableAt) this.#violation = 'a release skips the lock-delay';
    const isKnownGone = facts.loss === 'evicted' || facts.ending === 'confirmed' || facts.isCached;
    const isOver = facts.loss !== undefined || facts.ending === 'unanswered';
    if (isKnownGone || (facts.isGoneReported && isOver)) this.#violation = 'a needless release';
    const release = { isHandover: body.includes('successor'), reply: Promise.withResolvers<boolean>() };
    this.#releases.add(release);
    return withTimeout(this.#clock, options, release.reply.promise).finally(() => this.#releases.delete(release));
  }

  get #isPending(): boolean {
    const { leaving, hasReturned, ending, isCached, loss } = this.facts;
    return (leaving !== undefined || hasReturned) && ending === undefined && !isCached && loss === undefined;
  }

  get #isHeld(): boolean {
    return this.facts.leaving === undefined && !this.facts.hasReturned && this.facts.loss === undefined;
  }

  #remove(): void {
    this.facts.wasLostEarly ||= this.#isHeld;
    this.facts.isPresent = false;
  }

  #removeLease(): void {
    this.#remove();
    this.facts.hasLease = false;
  }

  #renew(): void {
    this.#lease.onRenewed();
    this.facts.isFresh = true;
  }

  #notice(): void {
    this.facts.isGoneReported = true;
    if (this.#isHeld) this.facts.loss = 'evicted';
    this.#subscription?.reject(new QuorateError('GRANT_NOT_FOUND'));
  }

  /** `afterMs` is undefined if the client ends the lease itself. */
  #endLease(afterMs: number | undefined): void {
    const { facts } = this;
    const isOutlasted = this.facts.wasProved && afterMs !== 0;
    if (this.#isPending && facts.isTxnPending) facts.isExpiredInTxn = true;
    else if (this.#isHeld || (this.#isPending && !isOutlasted)) facts.loss = 'lost';
    else if (this.#isPending) this.#endWithoutResponse('unanswered');
    this.#removeLease();
    facts.isLeaseEnded = true;
    this.#kept.state = 'lost';
    if (afterMs === undefined) return void this.#lease.end('the client was closed');
    // The keeper would have reported an expiry after the TTL. Skipping that time keeps the other timeouts apart.
    this.#kept.ttlMs -= afterMs;
    this.#lease.onLost();
  }

  async #forfeit(): Promise<void> {
    if (this.#isHeld || (this.#isPending && this.facts.isTxnPending && !this.facts.isExpiredInTxn)) {
      this.facts.loss = 'lost';
      this.#releasableAt = this.#clock.now() + DELAY_MS;
    }
    this.facts.isStopped = true;
    this.#stop.abort();
    await this.#clock.advance(STOP_MS);
  }

  #fence(guards: Grant['guards'] | undefined): void {
    if (guards === undefined) this.facts.isSuspect = this.facts.wasFenced = true;
    else this.facts.loss = 'evicted';
    this.#grant.onFenced(guards, this.#caller as never);
  }

  #beginLeaving(mayCache: boolean): void {
    if (!this.#isHeld) return;
    this.facts.wasProved = !this.facts.wasFenced && (!this.#variant.isBound || this.facts.isFresh);
    if (mayCache) this.#expectCache();
  }

  #expectCache(): void {
    this.facts.mustCache = this.#variant.isCacheable && this.facts.wasProved && !this.facts.isSuspect;
  }

  #release(): void {
    this.#beginLeaving(true);
    this.facts.leaving = 'release';
    void this.#grant.release();
  }

  #handOver(): void {
    this.#beginLeaving(false);
    this.facts.leaving = 'handover';
    this.#grant.handOver('successor', {}).catch(ignore);
  }

  #commit(): void {
    this.#beginLeaving(false);
    Object.assign(this.facts, { leaving: 'commit', isTxnPending: true });
    this.#grant.beginTxn();
  }

  #return(): void {
    this.#beginLeaving(true);
    this.facts.hasReturned = true;
    this.#callback.resolve();
  }

  #execute(): void {
    this.facts.response = this.facts.isPresent;
    this.facts.isPresent = false;
  }

  #respond(): void {
    const { facts } = this;
    const wasHeld = facts.response === true;
    facts.response = undefined;
    if (this.#isPending && wasHeld) facts.ending = 'confirmed';
    if (facts.isTxnPending) {
      this.#endTxn(wasHeld ? 'released' : 'notReleased');
      if (!wasHeld && this.#isHeld) this.#fence(this.#grant.guards);
      return;
    }
    if (this.#isPending && !wasHeld) facts.loss = 'evicted';
    [...this.#releases][0]?.reply.resolve(wasHeld);
  }

  #refuseHandover(): void {
    this.#resume();
    [...this.#releases][0]?.reply.reject(new QuorateError('GRANT_NOT_FOUND'));
  }

  #resume(): void {
    const { facts } = this;
    if (!this.#isPending) return;
    if (facts.isGoneReported) facts.loss = 'evicted';
    facts.isSuspect = true;
    facts.wasLostEarly ||= !facts.isPresent;
    if (facts.leaving !== 'release') facts.leaving = undefined;
  }

  #endTxn(outcome: ReleaseOutcome): void {
    const { facts } = this;
    if (this.#isPending && facts.isExpiredInTxn) facts.loss = 'lost';
    if (outcome === 'notReleased') this.#resume();
    if (outcome === 'unknown' && this.#isPending) this.#endWithoutResponse('unknown transaction');
    if (outcome === 'split' && this.#isPending) {
      facts.isSuspect = false;
      facts.leaving = 'release';
      if (facts.isGoneReported) facts.loss = 'evicted';
      else this.#expectCache();
    }
    Object.assign(facts, { isTxnPending: false, response: undefined });
    void this.#grant.endTxn(outcome, {});
  }

  #endWithoutResponse(ending: 'unanswered' | 'unknown transaction'): void {
    const { facts } = this;
    if (facts.isExpiredInTxn) facts.loss = 'lost';
    else facts.ending = ending;
    // The holder's own release may have removed the lock, or a steal before it.
    if (facts.isGoneReported) facts.wasProved = false;
    if (ending === 'unknown transaction') this.#releasableAt = this.#clock.now() + DELAY_MS;
  }

  async #timeOut(): Promise<void> {
    this.#endWithoutResponse(this.facts.isTxnPending ? 'unknown transaction' : 'unanswered');
    await this.#clock.advance(CALL_MS);
  }
}
