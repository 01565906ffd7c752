/** An outage drill: holders with and without `outageGrace` meet an outage, and one of them has a fault of its own. */
import { CLOCK_DRIFT } from '../../../../client/core/lease-deadline.ts';
import type { Random } from '../../../../server/lib/random.ts';
import { between, chance, pick, shuffled, streamOf } from '../../../../testing/virtual/draws.ts';
import { drawOutages, type OutageScenario } from '../plan/draw-outages.ts';
import { Tally } from '../workload/tally.ts';
import type { World } from '../world/world.ts';
import { Application, ELECTION } from './application.ts';
import { OutageCluster } from './cluster.ts';
import { describeHold, type Hold, Holds, passes } from './holds.ts';

const APPLICATIONS = 3;
/** This lock changes its holder constantly. The holders of the other names never release them. */
const BUSY = 'busy lock';
const BUSY_HOLD_MS = 1_000;
const NAMES = ['lock 1', 'lock 2', ELECTION, BUSY];
/** The cluster grants this lock at the moment of its holder's fault, so that the response is lost or late. */
const LATE = 'late lock';
const GRACE_SHARE = 0.75;
/** The time that a successor may need in addition to the TTL. */
const HANDOVER_MS = 2_000;
/** The time from the end of an outage until there is a leader and all healthy clients are connected. */
const RETURN_MS_MAX = 10_000;
/** The lock of a client that is the only one in its cluster. */
const LONE = 'lone lock';
/** Longer than the TTL of a session. */
const LONG_OUTAGE_MS = 330_000;
/** The longest time between the disconnects of two clients in the restart of a load balancer. */
const STAGGER_MS_MAX = 900;
const POLL_MS = 50;

export class OutageDrill {
  readonly #world: World;
  readonly #scenario: OutageScenario;
  readonly #random: Random;
  readonly #cluster: OutageCluster;
  readonly #holds: Holds;
  readonly #tally = new Tally();
  /** The applications without a fault of their own. */
  #healthy: Application[] = [];

  constructor(world: World) {
    this.#world = world;
    this.#scenario = drawOutages(world.plan.seed);
    this.#random = streamOf(world.plan.seed, 'outage steps');
    this.#cluster = new OutageCluster(world);
    this.#holds = new Holds(this.#scenario, () => world.time.nowMs, this.#report);
  }

  get counts(): Readonly<Record<string, number>> {
    return this.#tally.counts;
  }

  async run(): Promise<void> {
    const world = this.#world;
    const { outage, outageMs, outageGrace, ttl, returnsEarly, hasSteal, fault, releaseOnDisconnect } = this.#scenario;
    const { hasUnseenClose } = this.#scenario;
    await this.#start();
    const before = [...this.#holds.all];
    const restore = outage === 'restore' ? await this.#copyDisks() : undefined;
    const victim = await this.#injectFault();
    const faultAtMs = world.time.nowMs;
    if (releaseOnDisconnect && fault === 'killed' && outage === 'none')
      await this.#expectHolders(faultAtMs + HANDOVER_MS, victim);
    await this.#injectOutage(restore);
    await this.#awaitReturn();
    const backAtMs = world.time.nowMs;
    const stolen = hasSteal ? await this.#stealFrom(victim) : [];
    if (returnsEarly) {
      const lapseMs = hasSteal ? faultAtMs + ttl - world.time.nowMs : 0;
      await world.sleep(Math.max(lapseMs, between(this.#random, 0, pick(this.#random, [100, ttl]))));
    } else if (outage !== 'restore') await this.#expectHolders(backAtMs + ttl + HANDOVER_MS, victim);
    if (hasUnseenClose && fault === 'isolated' && outage === 'none' && !returnsEarly && !hasSteal)
      await this.#expectEndWithinGrace(victim);
    world.trace.line('all faults have ended');
    victim?.heal();
    await world.sleep(ttl + HANDOVER_MS);
    // With `releaseOnDisconnect`, the outage grace starts up to a TTL earlier.
    const survivedMs = outageGrace - (releaseOnDisconnect ? ttl : 0);
    // A client gives up its leases if a restore has lost one of its writes.
    for (const hold of outage === 'restore' ? [] : before) {
      if (hold.holder === victim || hold.untilMs < Infinity || stolen.includes(hold.name)) continue;
      if (outage === 'none' || (hold.hasGrace && outageMs + HANDOVER_MS < survivedMs)) this.#expectKept(hold);
    }
    await this.#expectHolders(world.time.nowMs + ttl + HANDOVER_MS);
    if (fault === 'killed' && outage === 'clients cut off') await this.#commitInLongOutage();
  }

  readonly #report = (check: string, message: string): void =>
    this.#world.report(`outage-${check}`, `${message}, in ${JSON.stringify(this.#scenario)}`);

  async #start(): Promise<void> {
    const world = this.#world;
    const { ttl, isSecondOutage } = this.#scenario;
    await this.#cluster.start();
    await this.#awaitReturn();
    while (this.#healthy.length < APPLICATIONS) this.#healthy.push(await this.#connect());
    for (const name of NAMES)
      for (const application of shuffled(this.#random, this.#healthy)) {
        void application.contend(name, this.#drawGrace(), name === BUSY ? BUSY_HOLD_MS : Infinity);
        await world.sleep(POLL_MS);
      }
    if (isSecondOutage) {
      await this.#cluster.stopFor(ttl);
      await this.#awaitReturn();
      await world.sleep(ttl);
    }
    await this.#expectHolders(world.time.nowMs + ttl);
    await world.sleep(between(this.#random, 0, ttl / 2));
  }

  /** Call it when successors have replaced `victim`. */
  async #expectEndWithinGrace(victim: Application | undefined): Promise<void> {
    await this.#world.sleep(this.#scenario.outageGrace * (1 + CLOCK_DRIFT));
    for (const hold of this.#holds.all)
      if (hold.holder === victim && !hold.lock.signal.aborted)
        this.#report('overlap', `${describeHold(hold)} runs beside its successor for longer than its outageGrace`);
  }

  #connect(): Promise<Application> {
    const { clients } = this.#cluster;
    return Application.start({ world: this.#world, clients, holds: this.#holds, scenario: this.#scenario });
  }

  /** Without the option, a holder that wakes from a suspend relies on its next renewal, and can miss a steal. */
  #drawGrace(): boolean {
    const { fault, releaseOnDisconnect } = this.#scenario;
    return releaseOnDisconnect || fault === 'suspended' || chance(this.#random, GRACE_SHARE);
  }

  /** Copies the disks, and lets some locks change their holders afterward. Returns the function that restores them. */
  async #copyDisks(): Promise<() => void> {
    const restore = this.#cluster.copy();
    for (const hold of this.#holds.all) if (chance(this.#random, 0.5)) hold.untilMs = 0;
    await this.#world.sleep(between(this.#random, 200, 2 * BUSY_HOLD_MS));
    return restore;
  }

  /** Returns the holder that has the fault. */
  async #injectFault(): Promise<Application | undefined> {
    const { fault } = this.#scenario;
    if (fault === 'none') return undefined;
    const victim = pick(this.#random, [...this.#holds.all]).holder as Application;
    this.#healthy = this.#healthy.filter((one) => one !== victim);
    const requests = (): number => this.#cluster.leader?.machine.grants.size ?? 0;
    const known = requests();
    void victim.contend(LATE, true);
    await this.#world.until(() => requests() > known, POLL_MS, 0.1);
    this.#world.trace.line(`${victim.name} is ${fault}`);
    victim.inject(fault);
    return victim;
  }

  /** Resolves when the outage has ended. */
  async #injectOutage(restore: (() => void) | undefined): Promise<void> {
    const { outage, outageMs } = this.#scenario;
    this.#world.trace.line(`an outage of ${outageMs} ms begins: ${outage}`);
    if (outage === 'members down' || outage === 'restore') await this.#cluster.stopFor(outageMs, restore);
    if (outage === 'no quorum') await this.#cluster.splitFor(outageMs);
    if (outage === 'clients cut off') for (const application of this.#healthy) application.cutOff();
    else if (outage === 'balancer restart') await this.#disconnectInTurn();
    else return;
    await this.#world.sleep(outageMs);
    for (const application of this.#healthy) application.heal();
  }

  async #disconnectInTurn(): Promise<void> {
    const gapMs = pick(this.#random, [0, between(this.#random, 0, STAGGER_MS_MAX)]);
    for (const [at, application] of shuffled(this.#random, this.#healthy).entries()) {
      if (at > 0) await this.#world.sleep(gapMs);
      application.disconnect();
    }
  }

  async #awaitReturn(): Promise<void> {
    const isBack = (): boolean => this.#cluster.leader !== undefined && this.#healthy.every((one) => one.isConnected);
    if (!(await this.#world.until(isBack, RETURN_MS_MAX, POLL_MS)))
      this.#world.report(
        'liveness',
        `the clients are not connected to a cluster with a leader after ${RETURN_MS_MAX} ms`,
      );
    this.#world.trace.line('the healthy clients are connected');
  }

  /** Returns the names of the stolen locks. */
  async #stealFrom(victim: Application | undefined): Promise<readonly string[]> {
    const held = [...this.#holds.all].filter(({ holder, name }) => holder === victim && name !== ELECTION);
    const names = [...new Set([LATE, ...held.map(({ name }) => name)])];
    const thief = pick(this.#random, this.#healthy);
    const timer = this.#world.time.after(RETURN_MS_MAX, () =>
      this.#world.report('liveness', 'a steal does not succeed'),
    );
    await Promise.all(names.map((name) => thief.steal(name, this.#drawGrace())));
    timer.cancel();
    this.#tally.add('outage steals', names.length);
    return names;
  }

  /** Cuts the only client off while its write or the response is in flight. */
  async #commitInLongOutage(): Promise<void> {
    for (const application of this.#healthy) application.inject('killed');
    const holder = await this.#connect();
    const commit = await holder.prepareCommit(LONE);
    const committing = commit().catch(String);
    await this.#world.sleep(between(this.#random, 0, 2));
    holder.cutOff();
    await this.#world.sleep(LONG_OUTAGE_MS);
    holder.heal();
    const result = await committing;
    if (result !== 1) this.#report('commit', `a commit in a long outage has not written version 1: ${result}`);
  }

  /** Waits until each name has had a holder other than `absent`. */
  async #expectHolders(deadlineMs: number, absent?: Application): Promise<void> {
    let vacant = NAMES;
    const areAllHeld = (): boolean => {
      vacant = vacant.filter((name) => this.#holds.passing(name).every(({ holder }) => holder === absent));
      return vacant.length === 0;
    };
    if (!(await this.#world.until(areAllHeld, deadlineMs - this.#world.time.nowMs, POLL_MS)))
      this.#report('replaced', `no live client holds ${vacant.join(' or ')} in time`);
    if (absent !== undefined) this.#tally.add('outage holders replaced');
  }

  #expectKept(hold: Hold): void {
    if (!passes(hold)) this.#report('kept', `${describeHold(hold)} has not kept its lock`);
    if (this.#scenario.outageMs > this.#scenario.ttl) this.#tally.add('outage locks kept beyond their TTL');
  }
}
