/**
 * A lock drill: the subject's call waits behind a predecessor, and a successor waits behind it. One fault hits the subject
 * at one step of that call.
 */
import type { Lease } from '../../../../client/index.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import { between, pick } from '../../../../testing/virtual/draws.ts';
import { cut } from '../failover/failures.ts';
import { drawScenario, type Form, type Scenario, TAKEOVER_SEEDS_FROM } from '../plan/draw-lock-drill.ts';
import { Tally } from '../workload/tally.ts';
import type { Finding, Workload, WorkloadDeps } from '../world/workload-deps.ts';
import type { World } from '../world/world.ts';
import { Application, type Call, LOCK, TTL_MS } from './application.ts';
import { CallChecks, REACTION_MS, SAMPLE_MS } from './call-checks.ts';
import { NOWHERE } from './tap.ts';

/** A lock without a lock-delay, which shares the subject's own lease. */
const OTHER_LOCK = 'other';
const LOCK_DELAY_MS = 1_000;
const BRIEF_MS = 40;
const STOP_TIMEOUT_MS = 300;
/** Short enough that the lagging member still counts as serving. */
const LAG_MS = 280;
/** The SDK's default. Only retries carry a request through a longer outage. */
const CALL_TIMEOUT_MS = 5_000;
const DRILL_MS_MAX = 30_000;
/** A fault follows its step after up to this many microtasks, so that it falls between any two `await`s of the SDK. */
const MICROTASKS_MAX = 40;
/** The client renews after a third of the TTL, so only the grace period can end a lease this soon after a disconnect. */
const EARLY_EXPIRY_MS = TTL_MS / 2;
/** These faults can last about one TTL or longer. */
const LONG_FAULTS: readonly Scenario['fault'][] = [
  'pause',
  'isolation',
  'lost renewal replies',
  'outage',
  'steal and pause',
  'disconnect',
  'disconnect and pause',
  'disconnect and isolation',
];

export class LockDrill implements Workload {
  readonly #world: World;
  readonly #deps: WorkloadDeps;
  readonly #scenario: Scenario;
  readonly #checks: CallChecks;
  readonly #subject: Application;
  readonly #rival: Application;
  readonly #stop = new AbortController();
  readonly #tally = new Tally();
  #ownLease: Lease | undefined;
  /** A follower with which no client starts. */
  #spare: NodeId = 0n;
  #fault: 'ahead' | 'active' | 'over' = 'ahead';
  #disconnectedMs = -Infinity;

  constructor(world: World, deps: WorkloadDeps) {
    this.#world = world;
    this.#deps = deps;
    this.#scenario = drawScenario(world.plan.seed);
    this.#checks = new CallChecks(world, this.#storedName, (check, message) => this.#report(check, message));
    this.#subject = new Application(deps, this.#checks);
    this.#rival = new Application(deps, this.#checks);
    const { fault } = this.#scenario;
    const isLong = LONG_FAULTS.includes(fault);
    this.#checks.mayLoseLeases = isLong || fault === 'own revocation' || fault === 'revocation';
    if (fault === 'outage') this.#checks.reactionMs = REACTION_MS.afterFailover;
    this.#checks.onLossInCallback = (command) => this.#countLoss(command);
    this.#checks.isHindered = ({ app }) =>
      isLong &&
      (app === this.#subject || fault === 'outage') &&
      (this.#fault === 'active' || world.leader === undefined || app.client.state !== 'connected');
  }

  get counts(): Readonly<Record<string, number>> {
    return { ...this.#deps.grantRecords.counts, ...this.#tally.counts };
  }

  /** Takes the place of the fault phase. */
  async run(): Promise<void> {
    const world = this.#world;
    const { random, sdk } = this.#deps;
    await world.until(() => world.leader !== undefined, 20 * world.plan.electionMs);
    const ids = [...world.hosts.keys()];
    this.#spare = ids.find((id) => id !== world.leader?.host.id) ?? 0n;
    const addresses = ids.filter((id) => id !== this.#spare).map((id) => sdk.addressOf(id));
    for (const app of [this.#subject, this.#rival]) await app.start(pick(random, addresses));
    if (this.#scenario.fault === 'own revocation') {
      this.#ownLease = await this.#subject.client.lease.grant({ ttl: TTL_MS });
      await this.#subject.client.mutex(OTHER_LOCK).acquire({ lease: this.#ownLease });
    }
    // The cluster cannot raise its feature level while a member is disconnected.
    if (this.#scenario.fault === 'outage')
      await this.#rival.client.locks.request(OTHER_LOCK, { steal: true, ttl: TTL_MS }, () => 0);
    const predecessor = this.#callRival('the predecessor', pick(random, ['mutex', 'exclusive', 'shared']));
    await world.until(() => predecessor.isRunning, TTL_MS, 1);
    this.#callSubject();
    await world.sleep(pick(random, [BRIEF_MS, 5 * BRIEF_MS]));
    this.#callRival('the successor', pick(random, ['mutex', 'exclusive']));
    for (let ms = 0; this.#checks.unfinished.length > 0 || this.#fault === 'active'; ms += SAMPLE_MS) {
      if (ms > DRILL_MS_MAX) this.#report('progress', `not finished: ${this.#checks.unfinished.join(', ')}`);
      this.#checks.sample();
      await world.sleep(SAMPLE_MS);
    }
    this.#subject.tap.onStep = () => undefined;
    for (const app of [this.#subject, this.#rival]) if (app.state === 'open') await app.close(TTL_MS);
    await world.sleep(SAMPLE_MS);
    this.#checks.sample();
  }

  start(): void {}

  quiet(): void {
    for (const app of [this.#subject, this.#rival]) if (app.state !== 'crashed') app.crash();
  }

  async proveLive(): Promise<void> {}

  async judge(): Promise<readonly Finding[]> {
    return [];
  }

  get #storedName(): string {
    return `${this.#scenario.form === 'election' ? 'election' : 'mutex'}/${LOCK}`;
  }

  #report(check: string, message: string): void {
    this.#world.report(`locks-${check}`, `${message}, in ${JSON.stringify(this.#scenario)}`);
  }

  #countLoss({ kind }: Command): void {
    if (kind === 'grantAcquire') this.#tally.add('lock drill steals during a callback');
    if (kind === 'leaseExpire' && this.#world.time.nowMs - this.#disconnectedMs < EARLY_EXPIRY_MS)
      this.#tally.add('lock drill disconnect releases during a callback');
  }

  #callRival(id: string, lockForm: Form): Call {
    const form = this.#scenario.form === 'election' ? 'election' : lockForm;
    const options = { lockDelay: pick(this.#deps.random, [0, LOCK_DELAY_MS]) };
    return this.#rival.call({ id, form, callback: 'brief', workMs: BRIEF_MS, writes: true, options });
  }

  #callSubject(): void {
    const { step, fault, form, notices, hasLockDelay, callback, graceMs } = this.#scenario;
    const { random } = this.#deps;
    const { tap } = this.#subject;
    tap.notices = notices;
    // The promise keeps the fault out of the callback's async context, in which `close` behaves differently.
    void new Promise<void>((resolve) => {
      tap.onStep = (reached) => {
        if (reached !== step || this.#fault !== 'ahead') return;
        this.#fault = 'active';
        tap.hold(pick(random, [0, BRIEF_MS]));
        resolve();
      };
    }).then(() => this.#endure());
    const { time, conditions } = this.#world;
    const lagEndMs = time.nowMs + LAG_MS;
    if (fault === 'lagging member') conditions.delaySyncs(this.#spare, () => Math.max(0, lagEndMs - time.nowMs));
    const longMs = LOCK_DELAY_MS + (LONG_FAULTS.includes(fault) && /grant|start|loss/.test(step) ? TTL_MS : 0);
    const maxMs = longMs + STOP_TIMEOUT_MS;
    // In a takeover, the callback may return at any time before or after the client learns of the loss.
    const workMs = this.#world.plan.seed >= TAKEOVER_SEEDS_FROM ? between(random, STOP_TIMEOUT_MS, maxMs) : maxMs;
    this.#subject.call({
      id: 'the subject',
      form,
      callback,
      workMs: callback === 'brief' ? BRIEF_MS : workMs,
      writes: random.below(2) === 0,
      options: {
        lockDelay: hasLockDelay ? LOCK_DELAY_MS : 0,
        ...(fault === 'abort' && { signal: this.#stop.signal, stopTimeout: STOP_TIMEOUT_MS }),
        ...(graceMs !== undefined && { releaseOnDisconnect: { grace: graceMs } }),
        ...(this.#ownLease !== undefined && { lease: this.#ownLease }),
      },
    });
  }

  async #endure(): Promise<void> {
    const { step, fault } = this.#scenario;
    for (let left = this.#deps.random.below(MICROTASKS_MAX); left > 0; left -= 1) await Promise.resolve();
    this.#deps.trace(`the fault begins: ${fault} at the ${step}`);
    this.#tally.add('lock drill faults');
    this.#tally.add(`lock drill faults at the ${step}`);
    await this.#inject(between(this.#deps.random, 0.8 * TTL_MS, 1.3 * TTL_MS));
    this.#deps.trace('the fault is over');
    this.#fault = 'over';
  }

  async #inject(ms: number): Promise<unknown> {
    const world = this.#world;
    const { tap } = this.#subject;
    switch (this.#scenario.fault) {
      case 'close':
        return this.#subject.close(STOP_TIMEOUT_MS);
      case 'abort':
        return this.#stop.abort();
      case 'crash':
        return this.#subject.crash();
      case 'pause':
        return this.#pause(ms);
      case 'broken stream':
        return tap.breakStreams();
      case 'lagging member':
        return this.#reroute(this.#deps.sdk.addressOf(this.#spare), LAG_MS);
      case 'isolation':
        return this.#reroute(NOWHERE, ms);
      case 'lost renewal replies':
        tap.dropsRenewalReplies = true;
        await world.sleep(ms);
        tap.dropsRenewalReplies = false;
        return;
      case 'outage':
        return cut(world, () => true, ms + pick(this.#deps.random, [0, CALL_TIMEOUT_MS]));
      case 'own revocation':
        await this.#ownLease?.revoke();
        if (this.#deps.held.left.includes(`mutex/${OTHER_LOCK}`))
          this.#report('unused', 'a lock without a lock-delay outlives the revocation of its lease');
        return;
      case 'revocation':
      case 'forced release':
        return this.#actAsOperator();
      case 'steal':
        return this.#callRival('the thief', 'steal');
      case 'steal and broken stream':
        this.#callRival('the thief', 'steal');
        await world.sleep(between(this.#deps.random, 0, 2 * BRIEF_MS));
        return tap.breakStreams();
      case 'steal and pause':
        this.#callRival('the thief', 'steal');
        return this.#pause(pick(this.#deps.random, [ms / 4, ms]));
      case 'disconnect':
      case 'disconnect and pause':
      case 'disconnect and isolation':
        return this.#disconnect(pick(this.#deps.random, [BRIEF_MS, ms / 4, ms, ms]));
    }
  }

  async #pause(ms: number): Promise<void> {
    const process = this.#world.clients.all[0]?.process;
    process?.pause();
    await this.#world.sleep(ms);
    process?.resume();
  }

  /** The members see the subject's connections close. For `ms`, only the client's own timeouts can detect that. */
  async #disconnect(ms: number): Promise<void> {
    const { fault } = this.#scenario;
    const { tap } = this.#subject;
    const notifyClient = tap.disconnect();
    this.#disconnectedMs = this.#world.time.nowMs;
    if (fault === 'disconnect and isolation') tap.route = NOWHERE;
    await (fault === 'disconnect and pause' ? this.#pause(ms) : this.#world.sleep(ms));
    tap.route = undefined;
    notifyClient();
  }

  async #reroute(address: string, ms: number): Promise<void> {
    const { tap } = this.#subject;
    tap.route = address;
    tap.breakStreams();
    await this.#world.sleep(ms);
    tap.route = undefined;
  }

  /** Evicts the current holder, or revokes the subject's lease. Until the subject is queued, the newest lease stands in. */
  async #actAsOperator(): Promise<void> {
    const { holders, waiters } = this.#checks;
    const own = [...holders, ...waiters].find(({ metadata }) => metadata === 'the subject');
    const lease = own?.lease ?? BigInt(this.#deps.leaseRecords?.lives.at(-1)?.id ?? 1);
    const { leases, grants } = pick(this.#deps.random, this.#deps.targets());
    const request =
      this.#scenario.fault === 'revocation'
        ? leases.revoke(lease, {}, 'operator')
        : grants.force({ kind: 'grantForce', name: this.#storedName, token: holders.at(-1)?.token ?? 1 });
    // The lease or the holder may be gone already.
    await request.catch(() => undefined);
  }
}
