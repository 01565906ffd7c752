/**
 * A model of three members for exhaustive enumeration. Every decision comes from the real `decide`. A member polls its
 * peers in one step and founds or votes in a later one, so peers can change, and the member can crash, in between. Raft is reduced
 * to its result: a cluster accepts writes while a majority of its voters runs.
 */
import { descriptionOf, withMembersOfFlags } from '../../../../server/bootstrap/restored-cluster.ts';
import type { decide as realDecide, Decision as AnyDecision } from '../../../../server/bootstrap/rules/decide.ts';
import { joinedAs } from '../../../../server/bootstrap/rules/join-rules.ts';
import type { StartDecision } from '../../../../server/bootstrap/rules/removal-rules.ts';
import { createConfig } from '../../../../server/config/config.ts';
import type { MemberRecord } from '../../../../server/state/model/result.ts';
import type { Description } from '../../../../server/storage/codec/description.ts';
import type { BootstrapDisks } from '../../../../server/storage/data-dir/bootstrap-disks.ts';
import type { PendingRestore, StoredIdentity } from '../../../../server/storage/data-dir/identity.ts';

export type Decide = typeof realDecide;
/** Removal and forced recovery have their own model, in lifetime.ts. */
type Decision = Exclude<AnyDecision, StartDecision>;

/** How each restored disk differs from one that `quorate restore --initial-cluster=a,b,c --wait-for-majority=false` wrote. */
const RESTORES = {
  restored: {},
  'restored for a majority': { waitsFor: 'majority' },
  'restored from another backup': { restoreId: 'restore-other' },
  'restored alone': { waitsFor: 'none', others: [], restoreId: 'restore-alone' },
  'restored and started alone': { waitsFor: 'none', others: [], restoreId: 'restore-alone' },
  'restored alone for a majority': { waitsFor: 'majority', others: [], restoreId: 'restore-alone' },
  'imported for a majority': { isImport: true, waitsFor: 'majority', restoreId: 'restore-import' },
  imported: { isImport: true, restoreId: 'restore-import' },
  'imported alone': { isImport: true, waitsFor: 'none', others: [], restoreId: 'restore-alone' },
} satisfies Record<string, Partial<PendingRestore>>;

/** A `gone` member never starts. The flags of a member that is "started alone" name no other member. */
export type Disk =
  keyof typeof RESTORES | 'empty' | 'empty and started alone' | 'added again and started alone' | 'intact' | 'gone';

export interface Setup {
  readonly disks: readonly Disk[];
  readonly crashes: boolean;
  /** Whether any poll may get no response. */
  readonly partitions: boolean;
  /** The result of a connection to a member that does not run. */
  readonly stopped: 'refused' | 'silent';
}

export interface Member {
  readonly stored: StoredIdentity;
  readonly process: 'down' | 'exited' | 'bootstrapping' | 'joining' | 'restoring' | 'loading' | 'running';
  readonly reported?: BootstrapDisks;
  /** A decision that the member has yet to carry out. */
  readonly decided?: Decision;
}

export interface World {
  readonly members: readonly Member[];
  /** The members of each cluster, by cluster ID. A member without a name was added, and does not vote yet. */
  readonly clusters: Readonly<Record<string, readonly MemberRecord[]>>;
  /** The IDs of the clusters that have ever accepted writes. */
  readonly histories: readonly string[];
}

export type Step = readonly [label: string, next: World];

export const ORIGINAL = 1n;
export const NAMES = ['a', 'b', 'c'];
const PEERS = NAMES.map((name) => ({ name, peerUrls: [`http://${name}:2380`] }));
const INITIAL = PEERS.map((peer, at) => ({ ...peer, id: BigInt(at + 1), clientUrls: [] }));
const configs = (isAlone: boolean) =>
  PEERS.map(({ name, peerUrls }) =>
    createConfig({
      name,
      'initial-advertise-peer-urls': peerUrls.join(),
      ...(!isAlone && { 'initial-cluster': NAMES.map((each) => `${each}=http://${each}:2380`).join() }),
    }),
  );
const [ALONE, TOGETHER] = [configs(true), configs(false)];

/** The decisions that could create a second cluster if the peers change before the member carries them out. */
const DELAYED: readonly Decision['kind'][] = ['ready', 'bootstrapped', 'vote', 'found'];
/** No rule reads the details of a conflict, so they need not multiply the states. */
const ANY_CONFLICT = { clusterId: 0n, peerUrls: [] };

function item<T>(list: readonly T[], at: number): T {
  return list[at] as T;
}

export function initialWorld({ disks }: Setup): World {
  const members = disks.map(
    (disk, at): Member => ({ stored: storedOf(disk, at), process: disk === 'gone' ? 'exited' : 'down' }),
  );
  const original = INITIAL.flatMap((member, at) =>
    disks[at] === 'added again and started alone'
      ? [removed(member), { ...member, id: BigInt(20 + at), name: '' }]
      : [member],
  );
  return { members, clusters: { [`${ORIGINAL}`]: original }, histories: [] };
}

function removed({ id }: MemberRecord): MemberRecord {
  return { id, name: '', peerUrls: [], clientUrls: [], isRemoved: true };
}

function storedOf(disk: Disk, at: number): StoredIdentity {
  const base = { clusterId: ORIGINAL, memberId: item(INITIAL, at).id, engine: 'memory', isAlone: false } as const;
  if (disk === 'intact')
    return { ...base, phase: 'ready', bootstrapDisks: new Map(INITIAL.map(({ id }) => [id, 'old'])) };
  if (!(disk in RESTORES)) return { ...base, phase: 'founding', bootstrapDisks: new Map([[base.memberId, 'new']]) };
  const pendingRestore: PendingRestore = {
    ...item(PEERS, at),
    restoreId: 'restore-backup',
    others: PEERS.toSpliced(at, 1),
    waitsFor: 'earlier',
    isImport: false,
    ...RESTORES[disk as keyof typeof RESTORES],
  };
  const id = BigInt(10 + at);
  const bootstrapDisks = new Map([[id, pendingRestore.restoreId]]);
  return { ...base, clusterId: id, memberId: id, phase: 'ready', bootstrapDisks, pendingRestore };
}

export function servingClusters({ members, clusters }: World): readonly string[] {
  return Object.keys(clusters).filter((cluster) => {
    const voters = (clusters[cluster] ?? []).filter(({ name, isRemoved }) => name !== '' && isRemoved !== true);
    const running = members.filter(
      ({ process, stored }) =>
        process === 'running' && `${stored.clusterId}` === cluster && voters.some(({ id }) => id === stored.memberId),
    );
    return running.length > voters.length / 2;
  });
}

/** The steps that one member can take in one state of the world. */
export class MemberSteps {
  readonly #member: Member;
  readonly #own;
  readonly #config;
  readonly #serving;
  readonly decide: Decide;
  readonly setup: Setup;
  readonly world: World;
  readonly at: number;

  constructor(decide: Decide, setup: Setup, world: World, at: number) {
    this.decide = decide;
    this.setup = setup;
    this.world = world;
    this.at = at;
    this.#member = item(world.members, at);
    this.#own = item(PEERS, at);
    this.#config = item(item(setup.disks, at).endsWith('started alone') ? ALONE : TOGETHER, at);
    this.#serving = servingClusters(world);
  }

  /** Returns the member's next step on a working network, if it has one. */
  progress(): Step | undefined {
    const { process, decided } = this.#member;
    if (process === 'down' || process === 'exited') return undefined;
    if (decided !== undefined) return [`carries out "${decided.kind}"`, this.#act(decided)];
    return this.#poll([]) ?? this.#promotion();
  }

  /** Returns the next step of an operator: a start, or `member add` for a member that waits for it. */
  operation(): Step | undefined {
    const { process, stored } = this.#member;
    if (process === 'down') {
      const fresh = stored.phase === 'ready' ? 'loading' : 'bootstrapping';
      return ['starts', this.#with({ stored, process: stored.pendingRestore === undefined ? fresh : 'restoring' })];
    }
    const cluster = this.#serving.find((id) => !this.world.clusters[id]?.some((one) => one.id === this.#addedId));
    const waits = process === 'joining' || (process === 'bootstrapping' && cluster !== `${ORIGINAL}`);
    if (!waits || cluster === undefined) return undefined;
    return ['is added', this.#with(this.#member, { [cluster]: this.#withAdded(cluster, '') })];
  }

  faults(): readonly Step[] {
    const { process, stored, decided } = this.#member;
    if (process === 'down' || this.setup.disks[this.at] === 'gone') return [];
    const steps: (Step | undefined)[] = [];
    if (this.setup.crashes) steps.push(['crashes', this.#with({ stored, process: 'down' })]);
    if (this.setup.partitions && decided === undefined && process !== 'exited') {
      const others = NAMES.toSpliced(this.at, 1);
      steps.push(this.#poll(others), ...others.map((name) => this.#poll([name])), this.#promotion());
    }
    return steps.filter((step) => step !== undefined);
  }

  get #addedId(): bigint {
    return BigInt(20 + this.at);
  }

  #with(member: Member, changed: World['clusters'] = {}): World {
    const { members, clusters, histories } = this.world;
    const next = { members: members.with(this.at, member), clusters: { ...clusters, ...changed }, histories };
    return { ...next, histories: [...new Set([...histories, ...servingClusters(next)])].sort() };
  }

  #withAdded(cluster: string, name: string): readonly MemberRecord[] {
    const others = (this.world.clusters[cluster] ?? []).filter(({ peerUrls }) => peerUrls !== this.#own.peerUrls);
    return [...others, { ...this.#own, name, id: this.#addedId, clientUrls: [] }].sort((a, b) => Number(a.id - b.id));
  }

  #promotion(): Step | undefined {
    const { process, stored } = this.#member;
    const cluster = `${stored.clusterId}`;
    const isLearner = this.world.clusters[cluster]?.some(({ id, name }) => id === stored.memberId && name === '');
    if (process !== 'running' || isLearner !== true || !this.#serving.includes(cluster)) return undefined;
    return ['becomes a voter', this.#with(this.#member, { [cluster]: this.#withAdded(cluster, this.#own.name) })];
  }

  /** Returns the description with which `peer` responds to this member. */
  #describe({ process, stored, reported }: Member): Description | undefined {
    const { clusterId, bootstrapDisks, guard } = stored;
    if (process === 'restoring') return descriptionOf(stored);
    if (process === 'bootstrapping') return { clusterId, members: [], bootstrapDisks: reported ?? bootstrapDisks };
    if (process === 'joining' && this.#member.process === 'restoring')
      return { clusterId, members: [], bootstrapDisks: new Map() };
    if (process !== 'running') return undefined;
    const members = this.world.clusters[`${clusterId}`] ?? [];
    const hasLeader = this.#serving.includes(`${clusterId}`);
    return { clusterId, members, bootstrapDisks, hasLeader, awaitedMembers: guard?.members ?? [] };
  }

  #poll(silent: readonly string[]): Step | undefined {
    const decided = this.#decision(silent);
    const label = silent.length === 0 ? 'polls' : `polls without a response from ${silent.join()}`;
    const { process, stored, reported = stored.bootstrapDisks } = this.#member;
    if (decided.kind === 'serve' && process === 'running') return undefined;
    if (DELAYED.includes(decided.kind)) return [label, this.#with({ ...this.#member, decided })];
    if (decided.kind !== 'wait') return [`${label} and carries out "${decided.kind}"`, this.#act(decided)];
    if (!('reported' in decided) || decided.reported.size === reported.size) return undefined;
    return [label, this.#with({ stored, process, ...(decided.reported.size > 1 && { reported: decided.reported }) })];
  }

  #decision(silent: readonly string[]): Decision {
    const { process, stored, reported = stored.bootstrapDisks } = this.#member;
    const { clusterId, memberId, pendingRestore, guard } = stored;
    const { initialCluster } = this.#config;
    const { name, peerUrls } = this.#own;
    const isAlone = initialCluster.length === 1;
    const responding = PEERS.flatMap((peer, at) => {
      const isReached = at !== this.at && !silent.includes(peer.name);
      const description = isReached ? this.#describe(item(this.world.members, at)) : undefined;
      return description === undefined ? [] : [{ ...peer, description }];
    });
    if (process === 'bootstrapping') {
      const others = isAlone ? [] : INITIAL.toSpliced(this.at, 1);
      const question = { clusterId, memberId, name, peerUrls, disk: 'new', others };
      const responses = new Map(responding.map((peer) => [peer.name, peer.description]));
      return this.decide({ kind: 'empty', question, reported, responses, survey: { holders: [], pending: [] } });
    }
    if (process === 'joining') {
      const descriptions = responding.map(({ description }) => description);
      const flags = { peerUrls, descriptions, isOnlyInitialMember: isAlone, mayBootstrap: true };
      const decisions = [undefined, ...descriptions].map((offer) => this.decide({ kind: 'joining', ...flags, offer }));
      return decisions.find(({ kind }) => kind === 'joined') ?? item(decisions, 0);
    }
    if (pendingRestore !== undefined) {
      const restore = withMembersOfFlags(pendingRestore, this.#config);
      const described = responding.filter((peer) => restore.others.some((other) => other.name === peer.name));
      const absent = restore.others
        .filter((other) => !described.some((peer) => peer.name === other.name))
        .map((other) => {
          const connection = silent.includes(other.name) ? 'silent' : this.setup.stopped;
          return { ...other, connection, isLasting: true, error: connection };
        });
      const isJoining = stored.phase === 'joining';
      const decision = this.decide({
        kind: 'restored',
        restore,
        clusterId,
        isJoining,
        initialCluster,
        initialClusterState: 'new',
        described,
        absent,
      });
      const isStuck = decision.kind === 'join' && isJoining && this.#admitting(decision.peerUrls) === undefined;
      return isStuck ? { kind: 'wait', reasons: [] } : decision;
    }
    if (guard === undefined) return { kind: 'serve' };
    const members = (this.world.clusters[`${clusterId}`] ?? []).filter(({ isRemoved }) => isRemoved !== true);
    const dialing = responding.filter(({ description }) =>
      description.members.some((one) => one.peerUrls === peerUrls),
    );
    const [named, callers] = guard.members.length > 0 ? [responding, []] : [[], process === 'running' ? dialing : []];
    return this.decide({
      kind: 'guarded',
      guard,
      clusterId,
      initialId: item(INITIAL, this.at).id,
      peerUrls,
      members,
      isConfirmed: false,
      named,
      callers,
    });
  }

  /** Returns the description of the first peer at `urls` whose cluster can commit a new member. */
  #admitting(urls: readonly string[]): Description | undefined {
    const peers = this.world.members.filter((_, at) => urls.includes(item(PEERS, at).peerUrls.join()));
    return peers.map((peer) => this.#describe(peer)).find((description) => description?.hasLeader === true);
  }

  #act(decided: Decision): World {
    const { stored, process } = this.#member;
    const next = (to: Member['process'], changes: Partial<StoredIdentity> = {}, clusters = {}): World =>
      this.#with({ stored: { ...stored, ...changes }, process: to }, clusters);
    const founder = { ...this.#own, id: stored.memberId, clientUrls: [] };
    switch (decided.kind) {
      case 'ready':
      case 'bootstrapped': {
        if (this.#config.initialCluster.length > 1)
          return next('loading', { phase: 'ready', bootstrapDisks: decided.bootstrapDisks });
        const [clusterId, guard] = [BigInt(10 + this.at), { origin: 'bootstrap', members: [] } as const];
        return next('loading', { phase: 'ready', clusterId, guard }, { [`${clusterId}`]: [founder] });
      }
      case 'lost':
        return next('joining');
      case 'bootstrap':
        return next('bootstrapping');
      case 'joined':
        return next('loading', {
          ...decided.joined.identity,
          guard: decided.joined.guard,
          phase: 'ready',
          bootstrapDisks: new Map(),
        });
      case 'vote':
        return next(process, {
          pendingRestore: stored.pendingRestore && { ...stored.pendingRestore, vote: decided.vote },
        });
      case 'found': {
        const restore = stored.pendingRestore as PendingRestore;
        const isNamed = withMembersOfFlags(restore, this.#config).others.length > 0;
        const former = restore.others.length === 0 ? [] : INITIAL.toSpliced(this.at, 1);
        const members = [...former.map(removed), founder];
        // The founder keeps its peer port open while it loads the data, so it stays in this state.
        const guard = { origin: 'restore', members: isNamed ? PEERS : [] } as const;
        return next('restoring', { pendingRestore: undefined, guard }, { [`${stored.clusterId}`]: members });
      }
      case 'join': {
        const peer = this.#admitting(decided.peerUrls);
        if (stored.phase !== 'joining' || peer === undefined) return next(process, { phase: 'joining' });
        const joined = joinedAs(this.#own.peerUrls, peer);
        if (joined === undefined)
          return next(process, {}, { [`${peer.clusterId}`]: this.#withAdded(`${peer.clusterId}`, '') });
        return next('loading', { ...joined.identity, guard: joined.guard, phase: 'ready', pendingRestore: undefined });
      }
      case 'confirm':
        return next('running', { guard: undefined });
      case 'stop':
        return next('exited', { guard: stored.guard && { ...stored.guard, conflict: ANY_CONFLICT } });
      case 'refuse':
        return next('exited');
      case 'report':
      case 'serve':
        return next('running');
      case 'wait':
        return next(process);
    }
  }
}
