/**
 * Schedules the faults of a run. Each kind has its own random stream and recurs, at a rate set by its strength, until
 * the fault phase ends. Partitions, pauses and full disks are undone after a while.
 */
import type { Random } from '../../../../server/lib/random.ts';
import type { NodeId } from '../../../../server/raft/types.ts';
import { areMemberClocksSynchronized, drawWrongClock, HOUR_MS } from '../plan/draw-member-clocks.ts';
import { hasRequestPauses } from '../plan/draw-request-pauses.ts';
import { between, chance, longTail, pick, shuffled, streamOf } from '../../../../testing/virtual/draws.ts';
import type { CrashMoment, Incarnation, Host } from './host.ts';
import { Operator } from './operator.ts';
import type { FaultKind } from '../plan/plan-types.ts';
import { Repairs } from './repairs.ts';
import { drawCut } from '../../../../testing/virtual/disk.ts';
import type { World } from './world.ts';

/** Mean interval between two faults of a kind, over the whole cluster, at full strength, in true ms. */
const EVERY_MS = {
  partitionSymmetric: 1500,
  partitionOneWay: 1500,
  partitionRing: 3000,
  partitionFlapping: 4000,
  slowLink: 2000,
  crash: 700,
  crashAll: 8000,
  gracefulStop: 2500,
  pause: 2000,
  diskWriteError: 4000,
  diskSyncError: 4000,
  diskFull: 5000,
  wallClockJump: 1000,
  leaderTransfer: 1000,
  membershipChange: 1000,
  diskLoss: 5000,
} as const satisfies Partial<Record<FaultKind, number>>;

const CRASH_MOMENTS: readonly CrashMoment[] = [
  'beforeWrite',
  'beforeSync',
  'afterSync',
  'beforeSend',
  'afterSend',
  'beforeAnswer',
  'atChunk',
  'anywhere',
];
/** If a member does not reach its scheduled crash point within this time, it crashes anyway. */
const MOMENT_WAIT_MS = 500;
const DOWN_MS_MAX = [200, 2000, 10_000, 60_000] as const;
const PARTITION_MS_MAX = [1000, 5000, 15_000] as const;
const PAUSE_MS_MAX = [500, 3000, 30_000] as const;
/** The probability that a follower is paused after it sends a lease request, in runs that have such pauses. */
const REQUEST_PAUSE_SHARE = 0.2;
/** Limits the fault rate, so that one kind of fault keeps at most this fraction of the members down on average. */
const OUT_SHARE_MAX = 0.3;
const LONG_TAIL_MEAN = 0.2;
/** Duration of an outage that triggers an election, in election timeouts. */
const ELECTIONS_MISSED = { from: 1, to: 4 } as const;
/** Shortest outage. */
const MS_MIN = 10;
const DAY_MS = 86_400_000;

type Action = (random: Random, strength: number) => void;

export class Faults {
  readonly #world: World;
  readonly #operator: Operator;
  readonly #repairs: Repairs;
  /** Random stream for the delays before members restart. */
  readonly #restarts: Random;
  /** The longest downtime and the longest pause of a member in this run. */
  readonly #downMsMax: number;
  readonly #pauseMsMax: number;
  /** Callbacks that undo the faults currently in effect. */
  readonly #undo = new Set<() => void>();

  constructor(world: World) {
    this.#world = world;
    this.#operator = new Operator(world);
    this.#repairs = new Repairs(world);
    this.#restarts = streamOf(world.plan.seed, 'restarts');
    this.#downMsMax = pick(this.#restarts, DOWN_MS_MAX);
    this.#pauseMsMax = pick(this.#restarts, PAUSE_MS_MAX);
  }

  start(): void {
    const world = this.#world;
    world.onEnded = (host) => this.#restartLater(host);
    if (hasRequestPauses(world.plan)) this.#pauseAfterLeaseRequests();
    const members = world.plan.faults.diskLoss === undefined ? this.#operator : this.#repairs;
    const actions: Readonly<Record<keyof typeof EVERY_MS, Action>> = {
      partitionSymmetric: (random) => this.#partition('partitionSymmetric', random, splitIn(this.#sides(random))),
      partitionOneWay: (random) => this.#partition('partitionOneWay', random, oneWay(this.#sides(random))),
      partitionRing: (random) => this.#partition('partitionRing', random, ring(shuffled(random, this.#ids))),
      partitionFlapping: (random) => this.#flap(random),
      slowLink: (random, strength) => this.#slowLink(random, strength),
      crash: (random) => this.#crash(random),
      crashAll: (random) => this.#crashAll(random),
      gracefulStop: (random) => this.#withRandomMember(random, (incarnation) => world.stop(incarnation)),
      pause: (random) => this.#withRandomMember(random, (incarnation) => this.#pause(incarnation, random)),
      diskWriteError: (random) => world.conditions.failNextWrite(pick(random, this.#ids)),
      diskSyncError: (random) => world.conditions.failNextSync(pick(random, this.#ids)),
      diskFull: (random) => this.#fillDisk(random),
      wallClockJump: (random) => this.#jumpClock(random),
      leaderTransfer: (random) => this.#operator.transferLeadership(random),
      membershipChange: (random) => members.changeMembers(random),
      diskLoss: (random) => this.#repairs.loseDisk(random),
    };
    for (const [kind, everyMs] of Object.entries(EVERY_MS)) {
      const known = kind as keyof typeof EVERY_MS;
      this.#repeat(known, everyMs, actions[known]);
    }
  }

  /** Undoes all faults that are still in effect. */
  stop(): void {
    for (const undo of this.#undo) undo();
    this.#undo.clear();
  }

  #repeat(kind: FaultKind, everyMs: number, action: Action): void {
    const strength = this.#world.plan.faults[kind];
    if (strength === undefined) return;
    const random = streamOf(this.#world.plan.seed, kind);
    const meanMs = Math.max(everyMs, this.#outageMs(kind) / (OUT_SHARE_MAX * this.#world.plan.voters)) / strength;
    const next = (): void => {
      this.#world.time.after(between(random, 0, 2 * meanMs), () => {
        if (!this.#world.isFaulty) return;
        action(random, strength);
        next();
      });
    };
    next();
  }

  /** Returns roughly how long this kind of fault makes a member unavailable, or 0 if it does not. */
  #outageMs(kind: FaultKind): number {
    switch (kind) {
      case 'crash':
      case 'gracefulStop':
      case 'diskWriteError':
      case 'diskSyncError':
        return LONG_TAIL_MEAN * this.#downMsMax;
      case 'pause':
        return (LONG_TAIL_MEAN * this.#pauseMsMax + this.#electionsMissedMs) / 2;
      case 'partitionSymmetric':
      case 'partitionOneWay':
        return this.#electionsMissedMs / 2;
      default:
        return 0;
    }
  }

  get #electionsMissedMs(): number {
    return ((ELECTIONS_MISSED.from + ELECTIONS_MISSED.to) / 2) * this.#world.plan.electionMs;
  }

  get #ids(): readonly NodeId[] {
    return [...this.#world.hosts.keys()];
  }

  /**
   * Applies `act` to a random live member. It picks the leader half of the time, because most bugs involve the leader.
   */
  #withRandomMember(random: Random, act: (incarnation: Incarnation) => void): void {
    const { leader, hosts } = this.#world;
    const incarnations = [...hosts.values()].flatMap(({ incarnation }) =>
      incarnation === undefined ? [] : [incarnation],
    );
    if (incarnations.length === 0) return;
    const drawn = pick(random, incarnations);
    act(leader !== undefined && random.below(2) === 0 ? leader : drawn);
  }

  /**
   * Draws the duration of an outage. Half of the outages are long enough for an election, yet end while the old leader
   * still has pending requests.
   */
  #outageOf(random: Random, longest: number): number {
    if (random.below(2) === 0) return longTail(random, MS_MIN, longest);
    return between(random, ELECTIONS_MISSED.from, ELECTIONS_MISSED.to) * this.#world.plan.electionMs;
  }

  #restartLater(host: Host): void {
    if (host.isGone) return;
    const ms = this.#world.isFaulty ? longTail(this.#restarts, 0, this.#downMsMax) : 1;
    this.#world.time.after(ms, () => this.#world.start(host));
  }

  // Network faults

  #sides(random: Random): readonly [readonly NodeId[], readonly NodeId[]] {
    const { leader } = this.#world;
    const drawn = shuffled(random, this.#ids);
    const first = leader !== undefined && random.below(2) === 0 ? [leader.host.id] : [];
    const order = [...first, ...drawn.filter((id) => !first.includes(id))];
    const size = random.below(2) === 0 ? 1 : 1 + random.below(Math.max(1, order.length - 1));
    return [order.slice(0, size), order.slice(size)];
  }

  #partition(kind: FaultKind, random: Random, links: readonly (readonly [NodeId, NodeId])[]): void {
    this.#cut(kind, links, this.#outageOf(random, pick(random, PARTITION_MS_MAX)), random);
  }

  #cut(kind: FaultKind, links: readonly (readonly [NodeId, NodeId])[], ms: number, random: Random): void {
    if (links.length === 0) return;
    const { network, trace, streams, faults } = this.#world;
    faults.add(kind);
    trace.event(
      () => `${kind} for ${Math.round(ms)} ms: ${links.map((link) => link.join('->')).join(' ')}`,
      links.length,
    );
    for (const [from, to] of links) {
      network.cut(from, to);
      streams.linkCut(from, to);
      if (random.below(4) === 0) this.#notifyBroken(from, to);
    }
    this.#undoAfter(ms, () => {
      trace.event(() => `${kind} is over`, links.length);
      for (const [from, to] of links) network.reconnect(from, to);
    });
  }

  /** Resets the connection, so that the sender learns that the peer is unreachable. */
  #notifyBroken(from: NodeId, to: NodeId): void {
    const { time, hosts } = this.#world;
    time.after(1, () => {
      const incarnation = hosts.get(from)?.incarnation;
      incarnation?.process.run(() => incarnation.receiver?.unreachable(to));
    });
  }

  #flap(random: Random): void {
    const [a, b] = shuffled(random, this.#ids);
    if (a === undefined || b === undefined) return;
    const links = random.below(3) === 0 ? splitIn(this.#sides(random)) : splitIn([[a], [b]]);
    const periodMs = between(random, 200, 2000);
    for (let times = 2 + random.below(8); times > 0; times -= 1) {
      this.#world.time.after(2 * times * periodMs, () => {
        if (this.#world.isFaulty) this.#cut('partitionFlapping', links, periodMs, random);
      });
    }
  }

  #slowLink(random: Random, strength: number): void {
    const [from, to] = shuffled(random, this.#ids);
    if (from === undefined || to === undefined) return;
    const { network } = this.#world;
    const slowMs = longTail(random, 5, 5 + 2000 * strength);
    network.slow(from, to, slowMs);
    this.#undoAfter(longTail(random, 100, 10_000), () => network.slow(from, to, -slowMs));
  }

  // Process faults

  #crash(random: Random): void {
    this.#withRandomMember(random, (incarnation) => {
      const { host } = incarnation;
      const moment = pick(random, CRASH_MOMENTS);
      if (moment === 'anywhere') {
        this.#world.crash(incarnation);
        return;
      }
      host.crashAt = moment;
      this.#world.time.after(MOMENT_WAIT_MS, () => {
        if (host.incarnation === incarnation && host.crashAt === moment && this.#world.isFaulty)
          this.#world.crash(incarnation);
      });
    });
  }

  /** Cuts the power of all members. That includes members that are down, whose disks may still hold unsynced writes. */
  #crashAll(random: Random): void {
    this.#world.faults.add('crashAll');
    for (const host of this.#world.hosts.values()) {
      if (host.incarnation !== undefined) this.#world.end(host.incarnation, drawCut(random), 'loses power');
      // bit-rot.ts may still be reading the disk of a member that is gone.
      else if (!host.disk.state.isLocked) host.disk.crash(drawCut(random));
    }
    const downMsMax = pick(random, [100, 1000, 5000]);
    for (const host of this.#world.hosts.values()) {
      this.#world.time.after(between(random, 0, downMsMax), () => {
        if (this.#world.isFaulty) this.#world.start(host);
      });
    }
  }

  #pause({ host, process }: Incarnation, random: Random): void {
    if (process.isPaused) return;
    const { faults, trace } = this.#world;
    const ms = this.#outageOf(random, this.#pauseMsMax);
    faults.add('pause');
    trace.event(() => `m${host.id} is paused for ${Math.round(ms)} ms`, Number(host.id), 6);
    process.pause();
    this.#undoAfter(ms, () => {
      trace.event(() => `m${host.id} resumes`, Number(host.id), 7);
      process.resume();
    });
  }

  /** Makes the leader's response wait in a paused follower. A pause at a random time rarely hits that round trip. */
  #pauseAfterLeaseRequests(): void {
    const random = streamOf(this.#world.plan.seed, 'request pauses');
    this.#world.onLeaseRequest = (incarnation) => {
      if (this.#world.isFaulty && chance(random, REQUEST_PAUSE_SHARE)) this.#pause(incarnation, random);
    };
  }

  // Disk and clock faults

  #fillDisk(random: Random): void {
    const id = pick(random, this.#ids);
    const { conditions, trace } = this.#world;
    conditions.setFull(id, true);
    trace.event(() => `the disk of m${id} is full`, Number(id), 8);
    this.#undoAfter(longTail(random, 50, 10_000), () => conditions.setFull(id, false));
  }

  #jumpClock(random: Random): void {
    const wrong = this.#world.hosts.get(drawWrongClock(this.#world.plan.seed)?.id ?? 0n)?.incarnation;
    if (wrong !== undefined) {
      this.#world.faults.add('wallClockJump');
      wrong.process.jumpWallClock(pick(random, [HOUR_MS, -HOUR_MS]));
    }
    if (areMemberClocksSynchronized(this.#world.plan)) return;
    this.#withRandomMember(random, ({ process }) => {
      this.#world.faults.add('wallClockJump');
      process.jumpWallClock(between(random, -DAY_MS, DAY_MS));
    });
  }

  #undoAfter(ms: number, undo: () => void): void {
    const once = (): void => {
      if (this.#undo.delete(once)) undo();
    };
    this.#undo.add(once);
    this.#world.time.after(ms, once);
  }
}

type Link = readonly [NodeId, NodeId];

function oneWay([ones, others]: readonly [readonly NodeId[], readonly NodeId[]]): readonly Link[] {
  return ones.flatMap((from) => others.map((to): Link => [from, to]));
}

function splitIn([ones, others]: readonly [readonly NodeId[], readonly NodeId[]]): readonly Link[] {
  return [...oneWay([ones, others]), ...oneWay([others, ones])];
}

/**
 * Returns the links to cut so that each member reaches only its neighbors on a ring. Each member then sees a different
 * majority.
 */
function ring(order: readonly NodeId[]): readonly Link[] {
  const reach = Math.ceil(Math.floor(order.length / 2) / 2);
  const links: Link[] = [];
  for (const [i, from] of order.entries()) {
    for (const [j, to] of order.entries()) {
      const apart = Math.min((i - j + order.length) % order.length, (j - i + order.length) % order.length);
      if (apart > reach) links.push([from, to]);
    }
  }
  return links;
}
