/**
 * Seeded sequences of operations on three to five members. Empty members follow the real rules. The checks use the
 * model's own record of which disks each process has seen, so they do not depend on how the rules recognize a cluster.
 */
import assert from 'node:assert/strict';
import { bootstrappedId } from '../../../../server/bootstrap/rules/bootstrap-rules.ts';
import {
  type DataHolder,
  WAITING_TO_JOIN,
  withoutSurplusPods,
  withSighting,
} from '../../../../server/bootstrap/rules/data-holders.ts';
import { decide } from '../../../../server/bootstrap/rules/decide.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { MemberRecord } from '../../../../server/state/model/result.ts';
import type { Description } from '../../../../server/storage/codec/description.ts';
import { type BootstrapDisks, SEED_MARK } from '../../../../server/storage/data-dir/bootstrap-disks.ts';
import { chance, pick, shuffled, streamOf } from '../../../../testing/virtual/draws.ts';

export const REAL_RULES = { decide, withSighting, withoutSurplusPods };
const INITIAL_SIZE = 3;
const SIZE_MAX = 5;
const SIZES = [INITIAL_SIZE, 4, SIZE_MAX];
const OPERATIONS = 12;
const SETTLE_ROUNDS = 10;

interface Cluster {
  readonly clusterId: bigint;
  readonly bootstrapDisks: BootstrapDisks;
  members: readonly MemberRecord[];
}

interface Process {
  isJoining: boolean;
  reported: BootstrapDisks;
  holders: readonly DataHolder[];
  /** The disks with data that this process has seen. Only the checks read them. */
  readonly seen: Set<string>;
}

interface Host {
  readonly ordinal: number;
  readonly name: string;
  disk: string;
  data?: Cluster | undefined;
  process?: Process | undefined;
}

export class Sequence {
  readonly #random: Random;
  readonly #arePods: boolean;
  readonly #hosts: readonly Host[];
  readonly #initial: readonly Host[];
  readonly #clusters = new Map<bigint, Cluster>();
  readonly #trace: string[] = [];
  #replicas = INITIAL_SIZE;
  #scheme = 'http';
  #lastId = 0n;
  readonly seed: number;
  readonly rules: typeof REAL_RULES;

  constructor(seed: number, rules = REAL_RULES) {
    this.seed = seed;
    this.rules = rules;
    this.#random = streamOf(seed, 'bootstrap sequences');
    this.#arePods = chance(this.#random, 0.6);
    this.#hosts = Array.from({ length: SIZE_MAX }, (_, ordinal) => ({
      ordinal,
      name: `q-${ordinal}`,
      disk: this.#newDisk(),
    }));
    this.#initial = this.#hosts.slice(0, INITIAL_SIZE);
  }

  /** Throws at the first violation of safety or progress. */
  run(): void {
    const operations = Object.entries({
      scale: () => this.#scale(),
      'lose a volume': () => this.#wipe([pick(this.#random, this.#wanted)]),
      'lose the initial volumes': () => this.#wipe(this.#initial),
      stop: () => this.#stop([pick(this.#random, this.#wanted)]),
      'change the peer URLs': () => this.#changeUrls(),
      restore: () => this.#restore(),
      force: () => this.#force(),
      reinstall: () => this.#reinstall(),
    });
    this.#expectOneCluster();
    for (let count = 0; count < OPERATIONS; count += 1) {
      const [name, operation] = pick(this.#random, operations);
      this.#trace.push(name);
      operation();
      this.#start(this.#wanted.filter(() => chance(this.#random, 0.8)));
      this.#rounds(this.#random.below(SETTLE_ROUNDS));
    }
    this.#start(this.#wanted);
    this.#rounds(SETTLE_ROUNDS);
    // Only a lost quorum, or stale data that was stopped during a bootstrap, may need an operator.
    const [cluster, second] = new Set(this.#wanted.flatMap(({ data }) => data ?? []));
    if (cluster !== undefined && (second !== undefined || !this.#hasQuorum(cluster))) this.#force();
    this.#expectOneCluster();
  }

  get #wanted(): readonly Host[] {
    return this.#hosts.slice(0, this.#replicas);
  }

  /** The IDs that follow from the flags change with the peer URLs. */
  get #configuredId(): bigint {
    return this.#scheme === 'http' ? 1_000_000n : 2_000_000n;
  }

  #scale(): void {
    const cluster = this.#hosts[0]?.data;
    if (cluster === undefined || this.#wanted.some(({ data }) => data !== cluster)) return;
    this.#replicas = pick(this.#random, SIZES);
    const surplus = this.#hosts.slice(this.#replicas);
    cluster.members = removing(cluster.members, surplus);
    this.#wipe(surplus);
  }

  #changeUrls(): void {
    this.#stop(this.#hosts);
    this.#scheme = this.#scheme === 'http' ? 'https' : 'http';
  }

  /** Empty members keep running, with all that they remember. */
  #restore(): void {
    this.#wipe(this.#hosts.filter(({ data }) => data !== undefined));
    const founder = pick(this.#random, this.#initial);
    this.#found(founder, [this.#added(founder)]);
    this.#expectOneCluster();
  }

  /** Empty members keep running while the survivor is stopped. */
  #force(): void {
    const holders = this.#wanted.filter(({ data }) => data !== undefined);
    if (holders.length === 0) return;
    const survivor = pick(this.#random, holders);
    const others = this.#hosts.filter((host) => host !== survivor);
    this.#stop(holders);
    this.#rounds(SETTLE_ROUNDS);
    this.#wipe(others.filter(({ data }) => data !== undefined));
    this.#found(survivor, removing(survivor.data?.members ?? [], others));
    if (this.#arePods) return;
    // The operator adds the first static member, which the survivor then dials.
    const [first] = others;
    assert(first !== undefined && survivor.data !== undefined);
    survivor.data.members = [...survivor.data.members, { ...this.#added(first), name: '' }];
  }

  /** The new initial members start while the old later members are still terminating. */
  #reinstall(): void {
    this.#wipe(this.#initial);
    this.#start(this.#initial);
    this.#rounds(this.#random.below(SETTLE_ROUNDS));
    // If the old members still had a quorum, the new ones have joined them, and the operator must begin again.
    const haveJoined = this.#initial.some(({ data }) => data !== undefined);
    this.#wipe(this.#hosts.slice(haveJoined ? 0 : INITIAL_SIZE));
    const before = this.#replicas;
    this.#replicas = pick(this.#random, SIZES);
    // Only static members need a restart, and only if an old member never returns.
    if (!this.#arePods && this.#replicas < before) this.#stop(this.#initial);
    this.#expectOneCluster();
  }

  #found(host: Host, members: readonly MemberRecord[]): void {
    host.data = { clusterId: (this.#lastId += 1n), bootstrapDisks: new Map(), members };
    this.#start([host]);
  }

  #newDisk(): string {
    return `${SEED_MARK}${(this.#lastId += 1n)}`;
  }

  #stop(hosts: readonly Host[]): void {
    for (const host of hosts) host.process = undefined;
  }

  #wipe(hosts: readonly Host[]): void {
    for (const host of hosts) Object.assign(host, { process: undefined, data: undefined, disk: this.#newDisk() });
  }

  #start(hosts: readonly Host[]): void {
    for (const host of hosts) {
      const reported = new Map([[this.#configured(host).id, host.disk]]);
      host.process ??= { isJoining: host.ordinal >= INITIAL_SIZE, reported, holders: [], seen: new Set() };
    }
  }

  #urls({ name }: Host): readonly string[] {
    return [`${this.#scheme}://${name}.svc:2380`];
  }

  #configured(host: Host): MemberRecord {
    const peerUrls = this.#urls(host);
    return { id: this.#configuredId + BigInt(host.ordinal), name: host.name, peerUrls, clientUrls: [] };
  }

  #added(host: Host): MemberRecord {
    return { ...this.#configured(host), id: (this.#lastId += 1n) };
  }

  #hasQuorum(cluster: Cluster): boolean {
    const running = this.#hosts.filter(({ data, process }) => data === cluster && process !== undefined);
    return running.length > cluster.members.filter(({ name }) => name !== '').length / 2;
  }

  #describe({ ordinal, data, process }: Host, clusterId: bigint): Description | string {
    if (process === undefined) return 'connection refused';
    if (data !== undefined) return data;
    if (!process.isJoining) return { clusterId, members: [], bootstrapDisks: process.reported };
    return this.#arePods && ordinal >= INITIAL_SIZE
      ? { clusterId, members: [], bootstrapDisks: new Map() }
      : WAITING_TO_JOIN;
  }

  #rounds(count: number): void {
    for (let round = 0; round < count; round += 1)
      for (const host of shuffled(this.#random, this.#wanted))
        if (host.process !== undefined && host.data === undefined) this.#step(host, host.process);
  }

  /** Polls the peers that the host can find, and returns them. */
  #survey(host: Host, process: Process, clusterId: bigint): readonly Host[] {
    const laterUrls = this.#arePods ? this.#hosts.slice(INITIAL_SIZE).flatMap((pod) => this.#urls(pod)) : [];
    const observer = { name: host.name, peerUrls: this.#urls(host), laterUrls };
    const found = this.#hosts.filter((peer) => {
      const dials = peer.data?.members.some((member) => isAt(member, host)) === true;
      return this.#arePods || peer.ordinal < INITIAL_SIZE || dials || process.holders.some((one) => isAt(one, peer));
    });
    for (const peer of found.filter(({ ordinal }) => ordinal >= INITIAL_SIZE)) {
      const sighting = { peerUrls: this.#urls(peer), response: this.#describe(peer, clusterId) };
      process.holders = this.rules.withSighting(process.holders, observer, sighting);
      if (peer.process !== undefined && peer.data !== undefined) process.seen.add(peer.disk);
    }
    const scale = { firstNumber: 0, replicas: this.#replicas, isDeleted: false };
    if (this.#arePods) process.holders = this.rules.withoutSurplusPods(process.holders, observer, scale);
    return found;
  }

  #step(host: Host, process: Process): void {
    const members = this.#initial.map((each) => this.#configured(each));
    const clusterId = this.#configuredId;
    const found = this.#survey(host, process, clusterId);
    if (process.isJoining) return this.#join(host, process, found);
    const { id: memberId, name, peerUrls } = this.#configured(host);
    const others = members.toSpliced(host.ordinal, 1);
    const decision = this.rules.decide({
      kind: 'empty',
      question: { clusterId, memberId, name, peerUrls, disk: host.disk, others, joinsByItself: this.#arePods },
      reported: process.reported,
      responses: new Map(this.#initial.map((peer) => [peer.name, this.#describe(peer, clusterId)])),
      survey: { holders: process.holders, pending: [] },
    });
    process.reported = decision.reported;
    process.isJoining = decision.kind === 'lost';
    if (decision.kind === 'lost') return;
    if (decision.kind === 'wait') return this.#addStaticMember(host);
    const isHiding = decision.kind === 'ready' && this.#hosts.some(({ disk }) => process.seen.has(disk));
    this.#check(!isHiding, `${name} bootstraps beside data that it has seen`);
    const { bootstrapDisks } = decision;
    const id = bootstrappedId(clusterId, bootstrapDisks);
    host.data = this.#clusters.get(id) ?? { clusterId: id, bootstrapDisks, members };
    this.#clusters.set(id, host.data);
  }

  /** The operator runs `member add` for a static member that a serving cluster does not list. */
  #addStaticMember(host: Host): void {
    const cluster = this.#initial.find(({ data }) => data !== undefined && this.#hasQuorum(data))?.data;
    if (this.#arePods || cluster === undefined || cluster.members.some((member) => isAt(member, host))) return;
    cluster.members = [...cluster.members, { ...this.#added(host), name: '' }];
  }

  /** A cluster with a quorum admits the host, at its own request or at the operator's. */
  #join(host: Host, process: Process, found: readonly Host[]): void {
    const descriptions = found.flatMap((peer) => (peer.process && peer.data) ?? []);
    const offer = descriptions.find((cluster) => this.#hasQuorum(cluster));
    if (offer !== undefined) offer.members = [...removing(offer.members, [host]), { ...this.#added(host), name: '' }];
    const flags = { peerUrls: this.#urls(host), isOnlyInitialMember: false, mayBootstrap: host.ordinal < INITIAL_SIZE };
    const { kind } = this.rules.decide({ kind: 'joining', ...flags, offer, descriptions });
    process.isJoining = kind !== 'bootstrap';
    if (kind !== 'joined' || offer === undefined) return;
    offer.members = offer.members.map((member) => (isAt(member, host) ? { ...member, name: host.name } : member));
    host.data = offer;
  }

  #expectOneCluster(): void {
    this.#start(this.#wanted);
    this.#rounds(SETTLE_ROUNDS);
    const cluster = this.#hosts[0]?.data;
    const isComplete = cluster !== undefined && this.#wanted.every(({ data }) => data === cluster);
    this.#check(isComplete && this.#hasQuorum(cluster), 'the members do not end in one serving cluster');
  }

  #check(isTrue: boolean, violation: string): void {
    assert(isTrue, `${violation} (seed ${this.seed}, ${this.#arePods ? 'pods' : 'static'}: ${this.#trace.join(', ')})`);
  }
}

function isAt({ peerUrls }: Pick<MemberRecord, 'peerUrls'>, { name }: Host): boolean {
  return peerUrls.some((url) => url.includes(`//${name}.`));
}

/** A cluster keeps only the ID of a removed member. */
function removing(members: readonly MemberRecord[], hosts: readonly Host[]): readonly MemberRecord[] {
  return members.map((member) =>
    hosts.some((host) => isAt(member, host)) ? { ...member, name: '', peerUrls: [], isRemoved: true } : member,
  );
}
