/**
 * The liveness check that follows the fault phase. All faults end for a random majority of the members, while the
 * others stay dead or partitioned. The majority must then elect a leader, acknowledge new writes through every member,
 * converge to the same state, and have no pending work. A step that does not finish in time is a `liveness` violation.
 */
import type { Random } from '../../../../server/lib/random.ts';
import { describeConf } from '../../../server/raft/describe.ts';
import { membersOf } from '../../../../server/raft/membership.ts';
import { quorumSize } from '../../../../server/raft/quorum.ts';
import type { ConfState, NodeId } from '../../../../server/raft/types.ts';
import { pick, shuffled, streamOf } from '../../../../testing/virtual/draws.ts';
import type { Faults } from './faults.ts';
import type { Incarnation, Running } from './host.ts';
import { DURATIONS_MS, hasExpiringLocks } from '../plan/draw-expiring-locks.ts';
import { possibleConfs } from '../checks/possible-confs.ts';
import { describeMembers } from '../checks/reference-state.ts';
import { drawCut } from '../../../../testing/virtual/disk.ts';
import { describeError, type World } from './world.ts';
import type { Target, Workload } from './workload-deps.ts';

const ELECTIONS_MAX = 20;
/** The slowest member clock runs at 90% of true time. */
const SLOWEST_CLOCK = 0.9;
const BOOT_MS_MAX = 10_000;
/** Time allowed for new writes to succeed. It covers snapshots, catching up and the timeouts of earlier requests. */
const PROOF_MS_MAX = 60_000;
const IDLE_MS_MAX = 60_000;
/** Every lease with a TTL up to this must have expired by the end of the run. */
const LEASE_MS_MAX = 10_000;
/** The longest lock-delay that the workload requests. */
const LOCK_DELAY_MS_MAX = 3000;
/** The leader waits one minute before it clears the alarm of an unreachable member. */
const ALARM_MS_MAX = 65_000;
/** How late a lease may expire under a stable leader. */
const LEASE_LATE_MS_MAX = 3000;

export class QuietPhase {
  readonly #world: World;
  readonly #random: Random;
  readonly #core: ReadonlySet<NodeId>;

  constructor(world: World) {
    this.#world = world;
    this.#random = streamOf(world.plan.seed, 'quiet');
    this.#core = this.#drawCore();
  }

  /** Runs the steps in order and reports the first one that does not finish in time. */
  async run(faults: Faults, workload: Workload): Promise<void> {
    const world = this.#world;
    this.#heal(faults);
    workload.quiet();
    const steps: readonly (() => Promise<string | undefined>)[] = [
      () => this.#allStarted(),
      () => this.#leaderElected(),
      () => this.#changesEnd(),
      () => this.#alarmsEnd(workload),
      () => this.#allAnswer(workload),
      () => this.#leasesEnd(),
      () => this.#durationsEnd(),
      () => this.#lockDelaysEnd(),
      () => this.#allIdle(),
      () => this.#allEqual(),
      () => this.#judge(workload),
      () => this.#allCallsEnd(),
    ];
    for (const step of steps) {
      const problem = await step();
      if (world.violation !== undefined) return;
      if (problem !== undefined) {
        world.report('liveness', `${problem}\n${this.#describe()}`);
        return;
      }
    }
  }

  get #members(): readonly (Incarnation & { readonly running: Running })[] {
    return this.#world.running.filter(({ host }) => this.#core.has(host.id));
  }

  /**
   * Picks the members that recover: a majority of every configuration that may still take effect, plus up to two more.
   */
  #drawCore(): ReadonlySet<NodeId> {
    const order = shuffled(
      this.#random,
      [...this.#world.hosts.values()].filter(({ isGone }) => !isGone),
    ).map(({ id }) => id);
    // In runs with disk loss, the members being replaced are already missing, so all others must recover.
    if (this.#world.plan.faults.diskLoss !== undefined) return new Set(order);
    const confs = possibleConfs(this.#world);
    const extra = this.#random.below(3);
    const core = new Set<NodeId>();
    const isEnough = ({ voters }: ConfState): boolean =>
      voters.filter((id) => core.has(id)).length >= quorumSize(voters.length);
    for (const id of order) {
      if (!confs.every(isEnough) && confs.some((conf) => !isEnough(conf) && conf.voters.includes(id))) core.add(id);
    }
    for (const id of order.filter((one) => !core.has(one)).slice(0, extra)) {
      if (confs.some(({ voters, learners }) => voters.includes(id) || learners.includes(id))) core.add(id);
    }
    return core;
  }

  #heal(faults: Faults): void {
    const world = this.#world;
    world.isFaulty = false;
    world.network.isFaulty = false;
    world.conditions.heal();
    world.clients.heal();
    faults.stop();
    world.trace.event(() => `faults end for members ${[...this.#core].join(' ')}`, ...[...this.#core].map(Number));
    const ids = [...world.hosts.keys()];
    for (const host of world.hosts.values()) {
      host.crashAt = undefined;
      if (this.#core.has(host.id)) {
        // Every member ends up on the newer release.
        if (host.incarnation !== undefined && world.releases.isOld(host.incarnation))
          world.end(host.incarnation, undefined, 'is upgraded');
        world.start(host);
        continue;
      }
      if (this.#random.below(2) === 0) {
        host.isGone = true;
        if (host.incarnation !== undefined) world.end(host.incarnation, drawCut(this.#random), 'is permanently dead');
        continue;
      }
      for (const id of ids) {
        if (!this.#core.has(id)) continue;
        for (const [from, to] of [[id, host.id] as const, [host.id, id] as const]) {
          world.network.cut(from, to);
          world.streams.linkCut(from, to);
        }
      }
    }
  }

  async #allStarted(): Promise<string | undefined> {
    const isUp = (): boolean => this.#members.filter(({ stage }) => stage === 'running').length === this.#core.size;
    return (await this.#world.until(isUp, BOOT_MS_MAX + this.#electionsMs(3)))
      ? undefined
      : 'not every member has started';
  }

  async #leaderElected(): Promise<string | undefined> {
    const isLed = await this.#world.until(() => this.#isLed, this.#electionsMs(ELECTIONS_MAX));
    return isLed ? undefined : `no leader after ${ELECTIONS_MAX} election timeouts`;
  }

  /** Waits for the request timeout, because an earlier membership request may still take effect until then. */
  async #changesEnd(): Promise<undefined> {
    if (this.#world.plan.faults.diskLoss === undefined) return;
    await this.#world.sleep((this.#members[0]?.running.node.requestTimeoutMs ?? 0) / SLOWEST_CLOCK);
  }

  /** Waits until all space alarms are cleared. The quota is lifted by now, and alarms of missing members expire. */
  async #alarmsEnd({ drainMs }: Workload): Promise<string | undefined> {
    if (drainMs !== undefined) return undefined;
    const { reference } = this.#world.checks;
    const isOver = await this.#world.until(() => reference.now.alarms === '', ALARM_MS_MAX / SLOWEST_CLOCK, 50);
    return isOver ? undefined : `alarms were not cleared: ${reference.now.alarms}`;
  }

  /**
   * Whether there is exactly one leader, it has committed an entry of its term and all membership changes, and all
   * recovered members of its configuration follow it.
   */
  get #isLed(): boolean {
    const leader = this.#leader;
    if (leader === undefined) return false;
    const { core } = leader.running.node;
    if (core.termAt(core.commitIndex) !== core.term || !core.conf.voters.includes(leader.host.id)) return false;
    if (describeConf(core.conf) !== describeConf(this.#world.checks.reference.now.conf)) return false;
    return this.#members.every(({ running: { node } }) => {
      const counts = core.conf.voters.includes(node.id) || core.conf.learners.includes(node.id);
      return !counts || node.core.leader === leader.host.id;
    });
  }

  get #leader(): (Incarnation & { readonly running: Running }) | undefined {
    const leaders = this.#members.filter(({ running }) => running.node.core.role === 'leader');
    return leaders.length === 1 ? leaders[0] : undefined;
  }

  async #allAnswer(workload: Workload): Promise<string | undefined> {
    let isProven = false;
    workload.proveLive(this.#targets).then(() => {
      isProven = true;
    }, this.#onError);
    const maxMs = PROOF_MS_MAX + this.#electionsMs(ELECTIONS_MAX) + (workload.drainMs ?? 0);
    const isInTime = await this.#world.until(() => isProven, maxMs);
    return isInTime ? undefined : 'new writes and reads do not succeed through every member';
  }

  /** The recovered members that are in the configuration. Removed members and unused spares serve no requests. */
  get #targets(): readonly Target[] {
    return this.#configured.map(({ host, running: { kvEndpoint, leaseEndpoint, grantEndpoint, watches, node } }) => ({
      id: host.id,
      quorumClock: node.quorumClock,
      /** Looked up on each use, because the member may only now notice an earlier disk failure and restart. */
      get kv() {
        return host.incarnation?.running?.kvEndpoint ?? kvEndpoint;
      },
      get watches() {
        return host.incarnation?.running?.watches ?? watches;
      },
      get leases() {
        return host.incarnation?.running?.leaseEndpoint ?? leaseEndpoint;
      },
      get grants() {
        return host.incarnation?.running?.grantEndpoint ?? grantEndpoint;
      },
    }));
  }

  get #configured(): readonly (Incarnation & { readonly running: Running })[] {
    const { conf } = this.#world.checks.reference.now;
    return this.#members.filter(({ host: { id } }) => conf.voters.includes(id) || conf.learners.includes(id));
  }

  /** Waits until all short leases expire. Keepalives have stopped and the leader is stable, so none may be late. */
  async #leasesEnd(): Promise<string | undefined> {
    const { checks, plan } = this.#world;
    const isLeft = (): boolean =>
      checks.leases?.lives.some(({ ended, ttlMs }) => ended === undefined && ttlMs <= LEASE_MS_MAX) === true;
    // An earlier keepalive can still renew a lease for as long as a member retries it.
    const renewMs = this.#members[0]?.running.node.requestTimeoutMs ?? 0;
    const maxMs = (renewMs + plan.electionMs + LEASE_MS_MAX + LEASE_LATE_MS_MAX) / SLOWEST_CLOCK;
    return (await this.#world.until(() => !isLeft(), maxMs, 20))
      ? undefined
      : 'some leases are past their TTL and have not expired';
  }

  /** Waits until all expiring locks end. A waiter with a long lease can get such a lock, also after a lock-delay. */
  async #durationsEnd(): Promise<string | undefined> {
    const { durations, grants } = this.#world.checks;
    const maxMs = (Math.max(...DURATIONS_MS) + LEASE_LATE_MS_MAX) / SLOWEST_CLOCK;
    if (durations === undefined || !hasExpiringLocks(this.#world.plan.seed)) return undefined;
    while (durations.tokens.length + grants.bars > 0) {
      const held = durations.tokens;
      const haveEnded = (): boolean => !durations.tokens.some((token) => held.includes(token));
      if (!(await this.#world.until(haveEnded, maxMs, 20))) return 'expiring locks do not end';
      const problem = await this.#lockDelaysEnd();
      if (problem !== undefined) return problem;
    }
    return undefined;
  }

  /** Waits until all lock-delays end. The leader must keep advancing cluster time while one is active. */
  async #lockDelaysEnd(): Promise<string | undefined> {
    const { grants } = this.#world.checks;
    const maxMs = (LOCK_DELAY_MS_MAX + LEASE_LATE_MS_MAX) / SLOWEST_CLOCK;
    const isOver = await this.#world.until(() => grants.bars === 0, maxMs, 20);
    return isOver ? undefined : 'lock delays do not end';
  }

  async #allIdle(): Promise<string | undefined> {
    const areAllIdle = (): boolean =>
      this.#configured.every(({ host, running }) => isIdle(running) && host.disk.state.openIterators === 0);
    const { requestTimeoutMs } = this.#members[0]?.running.node ?? { requestTimeoutMs: 0 };
    const maxMs = IDLE_MS_MAX + (2 * requestTimeoutMs) / SLOWEST_CLOCK;
    return (await this.#world.until(areAllIdle, maxMs, 20)) ? undefined : 'a member still has pending work';
  }

  async #allEqual(): Promise<string | undefined> {
    const world = this.#world;
    const isEqual = (): boolean => {
      const last = world.checks.committed.index;
      return this.#configured.every(({ running: { node } }) => {
        const { appliedIndex, commitIndex, lastIndex } = node.status();
        return node.isServing && appliedIndex === last && commitIndex === last && lastIndex === last;
      });
    };
    if (!(await world.until(isEqual, IDLE_MS_MAX, 20))) return 'the members do not converge';
    world.thorough();
    for (const { host } of this.#configured) {
      if (host.disk.isBroken)
        world.report('failed-disk-stops', `m${host.id} keeps running although its disk has failed`);
    }
    this.#checkMembers();
    return this.#historiesEqual();
  }

  /** Checks that each member's list of members matches the reference state and the Raft configuration. */
  #checkMembers(): void {
    const { checks, plan } = this.#world;
    const { members, now } = checks.reference;
    for (const { host, running } of this.#configured) {
      const { machine } = running.node;
      if (describeMembers(machine) !== members) {
        this.#world.report('members-equal', `m${host.id} lists ${describeMembers(machine)}, not ${members}`);
      }
      const listed = machine.members().map(({ id }) => id);
      if (plan.faults.diskLoss === undefined || listed.join() === membersOf(now.conf).join()) continue;
      this.#world.report('members-equal', `m${host.id} lists ${listed.join()}: ${describeConf(now.conf)}`);
    }
  }

  async #historiesEqual(): Promise<string | undefined> {
    // Hash at a fixed revision, because leases may still expire in the meantime.
    const { revision } = this.#world.checks.reference.now;
    const hashes = new Map<string, NodeId>();
    let open = 0;
    let problem: string | undefined;
    for (const { id, kv } of this.#targets) {
      open += 1;
      kv.admin.hashKv(revision).then(
        ({ hash, hashRevision, compactRevision }) => {
          open -= 1;
          hashes.set(`${hash} at ${hashRevision}, compacted ${compactRevision}`, id);
        },
        (error: unknown) => {
          open -= 1;
          problem ??= `m${id} cannot hash its history: ${String(error)}`;
        },
      );
    }
    if (!(await this.#world.until(() => open === 0, IDLE_MS_MAX))) return 'the histories cannot be hashed';
    if (hashes.size > 1) this.#world.report('history-equal', [...hashes.keys()].join('; '));
    return problem;
  }

  async #judge(workload: Workload): Promise<string | undefined> {
    const target = pick(this.#random, this.#targets);
    let isOver = false;
    workload.judge(target).then((findings) => {
      isOver = true;
      for (const { checker, message } of findings) this.#world.report(checker, message);
    }, this.#onError);
    return (await this.#world.until(() => isOver, PROOF_MS_MAX + IDLE_MS_MAX))
      ? undefined
      : 'the final reads and history checks did not finish';
  }

  /** Checks that no member has dropped a request. The clients cannot detect that, because they time out and move on. */
  async #allCallsEnd(): Promise<string | undefined> {
    const isDone = (): boolean => this.#configured.every(({ running }) => running.kvEndpoint.pendingCalls === 0);
    return (await this.#world.until(isDone, IDLE_MS_MAX, 20)) ? undefined : 'a member never responded to a request';
  }

  readonly #onError = (error: unknown): void => this.#world.report('exception', describeError(error));

  #electionsMs(times: number): number {
    return (times * this.#world.plan.electionMs) / SLOWEST_CLOCK;
  }

  #describe(): string {
    const lines = [...this.#world.hosts.values()].map(({ id, incarnation, isGone }) => {
      const role = this.#core.has(id) ? 'core' : isGone ? 'gone' : 'cut off';
      if (incarnation?.running === undefined)
        return `m${id} (${role}) ${incarnation === undefined ? 'is down' : 'boots'}`;
      const { node } = incarnation.running;
      const { peers, conf, ...status } = node.status();
      const members = `${conf.voters.join(' ')}; ${conf.learners.join(' ')}`;
      const rest = JSON.stringify(
        { ...status, ...node.queues(), isServing: node.isServing, peers },
        (_, value: unknown) => (typeof value === 'bigint' ? Number(value) : value),
      );
      return `m${id} (${role}) of (${members}) ${rest}`;
    });
    return lines.join('\n');
  }
}

function isIdle({ node }: Running): boolean {
  const { proposals, reads, leases, writes } = node.queues();
  const { uncommittedBytes, waitingReads } = node.status();
  // A pending history read blocks compaction.
  const { removedRevision, compactedRevision } = node.machine;
  const isCompacted = removedRevision >= compactedRevision;
  return isCompacted && proposals + reads + leases + writes + uncommittedBytes + waitingReads === 0;
}
