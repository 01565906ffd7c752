/** Compares what the applications of a lock drill observe with the committed log, in true time. */
import { isQuorateError } from '../../../../client/index.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import type { GrantEntry } from '../../../../server/state/model/grant-entry.ts';
import type { Report } from '../checks/check-report.ts';
import type { World } from '../world/world.ts';
import { type Call, type CallEvents, type Held } from './application.ts';

export const SAMPLE_MS = 20;
/** How long a connected client may take to act on a change of its lock. It is far below the TTL, which would hide a bug. */
export const REACTION_MS = { normal: 700, afterFailover: 1_500 } as const;
/** Covers the clock drift of a client. */
const DELAY_SHARE_MIN = 0.98;

export class CallChecks implements CallEvents {
  readonly calls: Call[] = [];
  /** The holders, without those in their lock-delay, and the waiters of the lock. */
  holders: readonly GrantEntry[] = [];
  waiters: readonly GrantEntry[] = [];
  /** Whether the drill's fault keeps this call's client from reacting now. */
  isHindered: (call: Call) => boolean = () => false;
  /** Whether the drill's fault can end the lease of a call. */
  mayLoseLeases = true;
  /** Called when a command in the log ends the lock of a running callback. */
  onLossInCallback: (command: Command) => void = () => undefined;
  reactionMs: number = REACTION_MS.normal;
  readonly #world: World;
  readonly #report: Report;
  /** When the log removed each holder or began its lock-delay, by the ID of its acquire request. */
  readonly #endedMs = new Map<string, number>();
  readonly #evicted = new Set<string>();
  /** The ID of each call's first acquire request. */
  readonly #firstAttempts = new Map<string, string>();
  readonly #overdueMs = new Map<string, number>();

  constructor(world: World, storedName: string, report: Report) {
    this.#world = world;
    this.#report = report;
    world.checks.reference.follow(({ atMs, command, machine: { grants }, applied }) => {
      for (const { attempt } of this.holders) {
        if (grants.find(attempt)?.barsUntilMs === 0) continue;
        this.#endedMs.set(attempt, atMs);
        if (this.calls.some(({ grant, isRunning }) => isRunning && grant?.attempt === attempt))
          this.onLossInCallback(command);
      }
      for (const { metadata } of applied.lostGrants ?? []) this.#evicted.add(metadata);
      const queue = grants.queue(storedName);
      this.holders = queue?.granted.filter(({ barsUntilMs }) => barsUntilMs === 0) ?? [];
      this.waiters = [...(queue?.waiting ?? [])];
      for (const { metadata, attempt } of [...this.holders, ...this.waiters])
        if (!this.#firstAttempts.has(metadata)) this.#firstAttempts.set(metadata, attempt);
    });
  }

  /** The calls that have not ended, and the requests that are still in the cluster. */
  get unfinished(): readonly string[] {
    const calls = this.calls.filter(({ app, isSettled }) => !isSettled && app.state !== 'crashed');
    const requests = [...this.holders, ...this.waiters].map(({ metadata }) => `the request of ${metadata}`);
    return [...calls.map(({ id }) => id), ...requests];
  }

  called(call: Call): void {
    this.calls.push(call);
  }

  started(call: Call, grant: Held): void {
    const { id, app, form } = call;
    // The microtasks of a simulated process outlive its crash.
    if (app.state === 'crashed') return;
    if (call.grant !== undefined && form !== 'election') this.#report('start', `${id} starts twice`);
    if (isStopped(call) || call.isSettled) this.#report('start', `${id} starts after it was stopped`);
    if (grant.state === 'lost' || app.tap.reportedLost.has(grant.attempt))
      this.#report('start', `${id} starts with a lock that its client knows to be lost`);
    if (this.#firstAttempts.get(id) !== grant.attempt && !this.#mayHaveLost(id))
      this.#report('failure', `${id} has given up its place in the queue without a cause`);
    for (const other of this.calls) {
      if (!other.isRunning || other.app.state === 'crashed' || (form === 'shared' && other.form === 'shared')) continue;
      if (other.grant === undefined || other.grant.token > grant.token) continue;
      if (other.grant.state !== 'lost' && !this.#evicted.has(other.id))
        this.#report('exclusion', `${id} starts while ${other.id} holds the lock`);
      const lostMs = Math.min(other.abortedMs ?? Infinity, this.#endedMs.get(other.grant.attempt) ?? Infinity);
      const passedMs = Math.round(this.#world.time.nowMs - lostMs);
      if (passedMs < (other.options.lockDelay ?? 0) * DELAY_SHARE_MIN)
        this.#report('delay', `${id} starts ${passedMs} ms after the loss of ${other.id}, which is still running`);
    }
  }

  read({ id, form }: Call, token: number, revision: number): void {
    for (const other of this.calls) {
      const isEarlier = (other.grant?.token ?? 0) < token && (form !== 'shared' || other.form !== form);
      if (isEarlier && (other.writtenRevision ?? 0) > revision)
        this.#report('read', `${id} does not see the write of the earlier holder ${other.id}`);
    }
  }

  settled(call: Call, error: unknown): void {
    const { id, app, grant, options } = call;
    if (error === undefined) {
      const isKnownLost = call.wasFenced === true || app.tap.reportedLost.has(grant?.attempt ?? '');
      if (isKnownLost || call.abortedMs !== undefined) this.#report('success', `${id} succeeds after a known loss`);
      this.#checkHeldUntilReturn(call);
      return;
    }
    // A steal can evict the holders before its callback starts.
    const mayHaveEvicted = call.form === 'steal' && grant === undefined;
    if (isQuorateError(error) && !mayHaveEvicted && (error.outcome === 'notApplied') !== (grant === undefined))
      this.#report('outcome', `${id} rejects with the wrong outcome ${error.outcome}: ${error.message}`);
    // A call that has not started queues again after a loss, unless the lease is the application's.
    const mayFail = grant === undefined ? options.lease !== undefined : this.#mayHaveLost(id);
    if (!mayFail && !isStopped(call)) this.#report('failure', `${id} rejects without a cause`);
  }

  /** Checks the deadlines. Call it every SAMPLE_MS. */
  sample(): void {
    for (const call of this.calls) {
      const { id, app, grant, isRunning, abortedMs, options } = call;
      if (app.state === 'crashed' || this.isHindered(call)) continue;
      if (app.state === 'closed' && !isRunning && app.timers.size > 0)
        this.#report('closed', `the closed client of ${id} still has a timer`);
      const isWorking = grant !== undefined && isRunning && abortedMs === undefined;
      // A client keeps a lost lock for its lock-delay. A closed client cannot, so it lets the lease expire.
      const delayMs = abortedMs === undefined && options.lease?.state !== 'lost' ? 0 : (options.lockDelay ?? 0);
      const isLeftToExpire = delayMs > 0 && app.state !== 'open';
      for (const { attempt, metadata, token } of this.holders) {
        if (metadata !== id || isLeftToExpire || (isWorking && attempt === grant.attempt)) continue;
        this.#overdue('unused', `${id} neither uses nor releases token ${token}`, delayMs);
      }
      if (!isWorking || call.callback === 'brief') continue;
      // A long poll reports a waiter for the later names of a `multiLock` only at its deadline.
      const seesWaiters = 'wantedSignal' in grant && (call.form !== 'multiLock' || app.tap.notices !== 'unsupported');
      if (this.#endedMs.has(grant.attempt)) this.#overdue('loss', `${id} does not notice its loss`);
      else if (seesWaiters && !grant.wantedSignal.aborted && this.waiters.length > 0)
        this.#overdue('wanted', `${id} does not notice a waiter`);
    }
  }

  /** The callbacks of a drill never release their locks, so any end before the return is a loss. */
  #checkHeldUntilReturn({ id, grant, returnedMs = Infinity }: Call): void {
    this.#world.checks.reference.catchUp();
    const earlyMs = returnedMs - (this.#endedMs.get(grant?.attempt ?? '') ?? Infinity);
    if (earlyMs > 0)
      this.#report('held', `${id} succeeds, but the log ended its lock ${Math.ceil(earlyMs)} ms before its return`);
  }

  #mayHaveLost(id: string): boolean {
    return this.mayLoseLeases || this.#evicted.has(id);
  }

  #overdue(check: string, message: string, extraMs = 0): void {
    const ms = (this.#overdueMs.get(message) ?? 0) + SAMPLE_MS;
    this.#overdueMs.set(message, ms);
    if (ms > this.reactionMs + extraMs) this.#report(check, `${message} for ${ms} ms`);
  }
}

function isStopped({ app, options }: Call): boolean {
  return app.state !== 'open' || options.signal?.aborted === true;
}
