/**
 * A deterministic in-memory cluster of real Raft cores. Disks lose unsynced writes in a crash, and the test decides
 * when each message is delivered, dropped or duplicated. The checks of invariants.ts and cluster-checks.ts run after
 * every step of a member.
 */
import { assert } from '../../../common/assert.ts';
import type { Random } from '../../../server/lib/random.ts';
import type { RaftConfig } from '../../../server/raft/config.ts';
import { describeMessage, describeReady } from './describe.ts';
import { checkState, checkStep } from '../../../server/raft/invariants.ts';
import type { ConfChange } from '../../../server/raft/membership.ts';
import { type ProposeResult, Raft, type RaftStatus } from '../../../server/raft/raft.ts';
import type { Ready } from '../../../server/raft/ready.ts';
import type { Entry, LogIndex, Message, NodeId, SnapshotMeta } from '../../../server/raft/types.ts';
import { ClusterChecks } from './cluster-checks.ts';
import { type DiskImage, FakeDisk } from './fake-disk.ts';

/** Small limits, so that a test reaches them with few entries. */
export const TEST_SETTINGS: Omit<RaftConfig, 'id' | 'boot'> = {
  electionTicks: 10,
  heartbeatTicks: 1,
  appendBytesMax: 1024,
  inflightMessagesMax: 8,
  inflightBytesMax: 8 * 1024,
  uncommittedBytesMax: 64 * 1024,
  applyPageEntriesMax: 16,
  applyPageBytesMax: 4 * 1024,
  pendingReadsMax: 16,
};

export interface ClusterOptions {
  readonly settings?: Partial<RaftConfig>;
  /** Creates the random source for a member's election timeouts, on each start of that member. */
  readonly random: (id: NodeId, boot: number) => Random;
  /** Receives one line per event. */
  readonly trace?: (line: string) => void;
}

interface Member {
  readonly id: NodeId;
  readonly disk: FakeDisk;
  boot: number;
  /** Undefined while the member is crashed. */
  raft: Raft | undefined;
  status: RaftStatus | undefined;
  /** Readys whose disk write is in progress, oldest first. */
  saving: Ready[];
  isSaveHeld: boolean;
  isApplyHeld: boolean;
  /** Committed entries that were handed out but are not applied yet. */
  applying: readonly Entry[];
  /** The entries that this member has applied since its last start. */
  applied: Entry[];
  reads: { readonly token: number; readonly index: LogIndex }[];
}

export class RaftCluster {
  readonly checks: ClusterChecks;
  /** Messages in flight, oldest first. */
  network: Message[] = [];
  /** If set, leaders leave commit index updates to the next append, as they do in production. */
  deferCommitUpdates = false;
  /** Partitioned links, as "from->to". Their messages are dropped on delivery. */
  readonly cuts = new Set<string>();
  readonly #members = new Map<NodeId, Member>();
  readonly #options: ClusterOptions;

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.checks = new ClusterChecks((id) => this.#members.get(id)?.disk.durable);
  }

  get ids(): readonly NodeId[] {
    return [...this.#members.keys()];
  }
  get running(): readonly NodeId[] {
    return this.ids.filter((id) => this.isRunning(id));
  }

  /** Adds a member with the given disk image and starts it. */
  start(id: NodeId, image: DiskImage): void {
    this.checks.assumeCommitted(image, Math.max(image.hardState.commit, image.appliedIndex));
    const member: Member = {
      id,
      disk: new FakeDisk(image),
      boot: 0,
      raft: undefined,
      status: undefined,
      saving: [],
      isSaveHeld: false,
      isApplyHeld: false,
      applying: [],
      applied: [],
      reads: [],
    };
    this.#members.set(id, member);
    this.#boot(member);
  }

  isRunning(id: NodeId): boolean {
    return this.#members.get(id)?.raft !== undefined;
  }

  /** Returns how many times the member has been started. */
  boot(id: NodeId): number {
    return this.#member(id).boot;
  }

  raft(id: NodeId): Raft {
    const { raft } = this.#member(id);
    assert(raft !== undefined, 'this member is down', { id });
    return raft;
  }

  status(id: NodeId): RaftStatus {
    return this.raft(id).status();
  }

  disk(id: NodeId): FakeDisk {
    return this.#member(id).disk;
  }

  /** Returns the entries that the member has applied since its last start. */
  applied(id: NodeId): readonly Entry[] {
    return this.#member(id).applied;
  }

  answeredReads(id: NodeId): readonly { readonly token: number; readonly index: LogIndex }[] {
    return this.#member(id).reads;
  }

  pendingSaves(id: NodeId): number {
    return this.#member(id).saving.length;
  }
  isApplying(id: NodeId): boolean {
    return this.#member(id).applying.length > 0;
  }

  tick(id: NodeId): void {
    this.#act(id, (raft) => raft.tick());
  }

  campaign(id: NodeId): void {
    this.#act(id, (raft) => raft.campaign());
  }

  propose(id: NodeId, data: Uint8Array): ProposeResult {
    return this.#act(id, (raft) => raft.propose(data));
  }

  proposeOwn(id: NodeId, data: Uint8Array): ProposeResult {
    return this.#act(id, (raft) => raft.proposeOwn(data));
  }

  changeConf(id: NodeId, change: ConfChange): ProposeResult {
    return this.#act(id, (raft) => raft.proposeConfChange(change, new Uint8Array(0)));
  }

  requestRead(id: NodeId): number | undefined {
    const token = this.#act(id, (raft) => raft.requestRead());
    if (token !== undefined) this.checks.readRequested(id, token);
    return token;
  }

  /** Abandons the member's outstanding reads. */
  forgetReads(id: NodeId): void {
    for (const token of this.checks.forgetReads(id)) this.#act(id, (raft) => raft.forgetRead(token));
  }

  transfer(id: NodeId, to: NodeId): boolean {
    return this.#act(id, (raft) => raft.transferLeadership(to));
  }

  stepDown(id: NodeId): void {
    this.#act(id, (raft) => raft.stepDown());
  }

  reportUnreachable(id: NodeId, peer: NodeId): void {
    this.#act(id, (raft) => raft.reportUnreachable(peer));
  }

  reportExited(id: NodeId, peer: NodeId): void {
    this.#act(id, (raft) => raft.reportExited(peer));
  }

  reportSnapshot(id: NodeId, peer: NodeId, index: LogIndex | undefined): void {
    this.#act(id, (raft) => raft.reportSnapshot(peer, index));
  }

  /** Delivers `message` unless its receiver is down or partitioned. Returns whether it was delivered. */
  deliver(message: Message): boolean {
    const receiver = this.#members.get(message.to);
    if (receiver?.raft === undefined || this.cuts.has(`${message.from}->${message.to}`)) return false;
    this.#act(message.to, (raft) => raft.step(message));
    return true;
  }

  /** Processes the member's Readys until there are none. */
  pump(id: NodeId): void {
    const member = this.#member(id);
    while (member.raft !== undefined) {
      const canApply = member.applying.length === 0;
      const ready = this.#act(id, (raft) => raft.ready({ canApply, deferCommitUpdates: this.deferCommitUpdates }));
      if (ready !== undefined) this.#handle(member, ready);
      else if (member.isSaveHeld || !this.completeSave(id)) return;
    }
  }

  pumpAll(): void {
    for (const id of this.running) this.pump(id);
  }

  /** Completes the member's oldest pending disk write. Returns false if there is none. */
  completeSave(id: NodeId): boolean {
    const member = this.#member(id);
    const ready = member.saving.shift();
    if (ready === undefined) return false;
    if (!isNothingToSave(ready)) member.disk.save(ready);
    this.checks.saved(ready.entries);
    if (member.isSaveHeld) this.#trace(id, `saved ${ready.saveId}`);
    this.#act(id, (raft) => raft.saved(ready.saveId));
    for (const message of ready.afterSave) this.#send(message);
    return true;
  }

  /** Finishes applying the member's current batch of committed entries. */
  completeApply(id: NodeId): void {
    const member = this.#member(id);
    const entries = member.applying;
    const last = entries.at(-1);
    if (last === undefined) return;
    member.applying = [];
    const first = this.raft(id).appliedIndex + 1;
    for (const [place, entry] of entries.entries()) {
      // A snapshot may have superseded the batch. The real node still finishes applying it.
      const isOvertaken = last.index < first;
      assert(isOvertaken || entry.index === first + place, 'applied out of order', { id, index: entry.index, first });
      this.checks.applied(id, entry);
    }
    member.applied.push(...entries);
    member.disk.markApplied(Math.max(last.index, member.disk.written.appliedIndex));
    this.#act(id, (raft) => raft.applied(last.index));
  }

  holdSaves(id: NodeId, isHeld: boolean): void {
    this.#member(id).isSaveHeld = isHeld;
  }

  holdApply(id: NodeId, isHeld: boolean): void {
    this.#member(id).isApplyHeld = isHeld;
  }

  /** Compacts the log up to `index`, which must be durably applied. */
  trim(id: NodeId, index: LogIndex): void {
    const meta = this.#act(id, (raft) => raft.trimLog(index));
    this.#member(id).disk.trim(meta);
  }

  /**
   * Crashes a member. The first `kept.saves` pending saves reach the disk unacknowledged. If that is 0, the first
   * `kept.writes` unsynced writes survive.
   */
  crash(id: NodeId, kept: { readonly saves?: number; readonly writes?: number } = {}): void {
    const member = this.#member(id);
    let keptWrites = kept.writes ?? 0;
    for (const ready of member.saving.slice(0, kept.saves ?? 0)) {
      if (isNothingToSave(ready)) continue;
      member.disk.save(ready);
      this.checks.saved(ready.entries);
      keptWrites = Infinity;
    }
    member.disk.crash(keptWrites);
    member.raft = undefined;
    member.status = undefined;
    member.saving = [];
    member.applying = [];
    member.reads = [];
    this.checks.forgetReads(id);
  }

  /** Restarts a crashed member from its durable disk image. */
  restart(id: NodeId): void {
    this.#boot(this.#member(id));
  }

  #boot(member: Member): void {
    assert(member.raft === undefined, 'this member runs already', { id: member.id });
    member.boot += 1;
    member.applied = [];
    const { durable } = member.disk;
    const config = { ...TEST_SETTINGS, ...this.#options.settings, id: member.id, boot: member.boot };
    member.raft = new Raft(config, durable, this.#options.random(member.id, member.boot));
    member.status = checkState(member.raft);
    this.checks.observe(member.raft, undefined, member.status);
  }

  #handle(member: Member, ready: Ready): void {
    if (this.#options.trace !== undefined) {
      for (const line of describeReady(ready)) this.#trace(member.id, line);
    }
    if (ready.snapshot !== undefined) this.checks.installed(member.id, ready.snapshot);
    for (const message of ready.messages) this.#send(message);
    if (!isNothingToSave(ready) || ready.afterSave.length > 0) member.saving.push(ready);
    for (const read of ready.reads) {
      this.checks.readAnswered(member.id, read);
      member.reads.push(read);
    }
    for (const token of ready.droppedReads) this.checks.readDropped(member.id, token);
    if (ready.committed.length === 0) return;
    member.applying = ready.committed;
    if (!member.isApplyHeld) this.completeApply(member.id);
  }

  #send(message: Message): void {
    this.checks.sent(message);
    this.network.push(
      message.type === 'installSnapshot' ? { ...message, meta: this.#openSnapshot(message.from) } : message,
    );
  }

  /** Returns the position of a snapshot of the member's applied state. */
  #openSnapshot(id: NodeId): SnapshotMeta {
    const raft = this.raft(id);
    const index = this.#member(id).disk.written.appliedIndex;
    const term = raft.termAt(index);
    assert(term !== undefined, 'the applied index lies in the log', { id, index });
    return { index, term, conf: raft.confAt(index) };
  }

  /** Runs one input on a member and then all checks. Every input goes through this method. */
  #act<T>(id: NodeId, action: (raft: Raft) => T): T {
    const member = this.#member(id);
    const raft = this.raft(id);
    const before = member.status;
    const result = action(raft);
    const now = checkState(raft);
    if (before !== undefined) checkStep(before, now);
    member.status = now;
    if (before !== undefined) this.#traceRole(before, now);
    this.checks.observe(raft, before, now);
    return result;
  }

  #traceRole(before: RaftStatus, now: RaftStatus): void {
    if (before.role === now.role && before.term === now.term && before.leader === now.leader) return;
    const leader = now.leader === 0n || now.role === 'leader' ? '' : ` of ${now.leader}`;
    this.#trace(now.id, `becomes ${now.role}${leader} in term ${now.term}`);
  }

  #trace(id: NodeId, line: string): void {
    this.#options.trace?.(`${id}| ${line}`);
  }

  #member(id: NodeId): Member {
    const member = this.#members.get(id);
    assert(member !== undefined, 'no such member', { id });
    return member;
  }
}

function isNothingToSave(ready: Ready): boolean {
  return ready.hardState === undefined && ready.entries.length === 0 && ready.snapshot === undefined;
}

/** Delivers messages in order, including the ones that they cause, until the network is empty. */
export function settle(cluster: RaftCluster, messagesMax: number): void {
  cluster.pumpAll();
  for (let delivered = 0; ; delivered += 1) {
    const message = cluster.network.shift();
    if (message === undefined) return;
    assert(delivered < messagesMax, 'the cluster never comes to rest', { message: describeMessage(message) });
    cluster.deliver(message);
    if (cluster.isRunning(message.to)) cluster.pump(message.to);
  }
}
