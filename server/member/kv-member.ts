/**
 * The member as the doors see it: turns requests into proposals and reads, results into answers.
 */
import type { Clock } from '../lib/clock.js';
import type { MeasuredHeap } from '../lib/heap-room.js';
import { memberName } from '../lib/member-name.js';
import { QuorateError } from '../lib/quorate-error.js';
import { isLearner, isVoter } from '../raft/membership.js';
import type { Caller } from '../state/model/caller.js';
import type {
  Command,
  CompactCommand,
  DeleteRangeCommand,
  PutCommand,
  RangeQuery,
  TxnCommand,
} from '../state/model/command.js';
import type { HashCursor } from '../state/mvcc/hash-cursor.js';
import { isReadOnlyTxn, isSerializableTxn } from '../state/read-only-txn.js';
import type { MemberInfo } from '../state/model/result.js';
import type { MemberStore } from '../storage/member-store.js';
import type { WatchLoad } from '../watch/watch-hub.js';
import type { WatchLimits } from '../watch/watch-limits.js';
import { Answers, map } from './answers.js';
import { type Consistency, LINEARIZABLE, SERIALIZABLE } from './consistency.js';
import { LIMITS } from '../node/limits.js';
import type {
  AlarmChange,
  AlarmsAnswer,
  DeleteRangeAnswer,
  Backup,
  HashAnswer,
  Header,
  ListedMember,
  Member,
  MemberChange,
  MemberStatus,
  PutAnswer,
  RangeAnswer,
  RequestOptions,
  StreamReader,
  TxnAnswer,
  WatchSource,
  WatchStream,
} from './member.js';
import { RangeReader } from './range-reader.js';
import type { RaftNode } from '../node/raft-node.js';
import { BusyFolders, type FolderLoad } from '../stats/hot-prefixes.js';
import { firstKeyOf } from './first-key.js';
import { cursorOf, errorOf, Requests, resultOf } from './requests.js';
import { WatchFeeder } from './watch/watch-feeder.js';

/** It reads all history. Whoever asks may lose patience sooner. */
const HASH_MS_MAX = 3_600_000;

export interface KvMemberOptions {
  /** Overrides. */
  readonly watchLimits?: Partial<WatchLimits>;
  /** What stays in memory. Undefined: not known yet. */
  readonly heap?: MeasuredHeap;
  /** Settles when the others say that this member has none any more: the leader may not get to answer it. */
  readonly removed?: Promise<void>;
}

export class KvMember implements Member, WatchSource {
  readonly #node: RaftNode;
  readonly #store: MemberStore;
  #defragmenting: Promise<void> | undefined;
  /** Hashes that are being made. */
  #hashing = 0;
  readonly #clock: Clock;
  /** Of sessions too: what reads may fetch counts for all of them together. */
  readonly ranges: RangeReader;
  readonly #folders: BusyFolders;
  readonly #answers: Answers;
  readonly #watches: WatchFeeder;
  readonly #requests: Requests;
  readonly #removed: Promise<void>;

  /** To be made before the node starts. */
  constructor(
    node: RaftNode,
    store: MemberStore,
    clock: Clock,
    clusterId: bigint,
    { watchLimits = {}, heap, removed = new Promise(() => undefined) }: KvMemberOptions = {},
  ) {
    this.#removed = removed;
    this.#node = node;
    this.#store = store;
    this.#clock = clock;
    this.ranges = new RangeReader(node, store, clock, heap);
    this.#folders = new BusyFolders(clock);
    this.#watches = new WatchFeeder(node, store, clock, { limits: watchLimits, heap });
    this.#requests = new Requests(node, clock, clusterId);
    this.#answers = new Answers(node, this.ranges, (revision) => this.header(revision));
  }

  put(command: PutCommand, options?: RequestOptions): Promise<PutAnswer> {
    this.asked(command);
    return this.#requests.propose(command, options, (applied) => this.#answers.put(applied));
  }

  deleteRange(command: DeleteRangeCommand, options?: RequestOptions): Promise<DeleteRangeAnswer> {
    this.asked(command);
    return this.#requests.propose(command, options, (applied) => this.#answers.deleteRange(applied));
  }

  txn(command: TxnCommand, options?: RequestOptions): Promise<TxnAnswer> {
    const isRead = isReadOnlyTxn(command);
    this.asked(command, isRead);
    if (!isRead) return this.#requests.propose(command, options, (applied) => this.#answers.txn(applied));
    return this.#requests.read(command, isSerializableTxn(command) ? SERIALIZABLE : LINEARIZABLE, options, () => {
      this.#requests.assertQuick(command);
      const applied = this.#node.machine.readTxn(command);
      if (!applied.outcome.ok) throw errorOf(applied.outcome);
      return this.#answers.txn(applied);
    });
  }

  range(query: RangeQuery, options?: RequestOptions): Promise<RangeAnswer> {
    return this.read(query, query.serializable ? SERIALIZABLE : LINEARIZABLE, options);
  }

  /** As fresh as `consistency` says; what the query itself says of that counts for nothing. */
  read(query: RangeQuery, consistency: Consistency, options?: RequestOptions): Promise<RangeAnswer> {
    this.asked(query, true);
    return this.#requests.read(query, consistency, options, () => {
      const cursor = cursorOf(this.#node.machine.openRange(query));
      const header = this.header(cursor.revision);
      return map(this.ranges.read(cursor), (result) => ({ header, ...result }));
    });
  }

  async compact(command: CompactCommand, physical: boolean, options?: RequestOptions): Promise<{ header: Header }> {
    const deadline = this.#requests.deadline(options);
    const answer = await this.#requests.propose(command, options, (applied) => ({
      header: this.header(applied.revision),
    }));
    if (physical) await this.#requests.within(deadline, 'OUTCOME_UNKNOWN', this.#node.compacted(command.revision));
    return answer;
  }

  members(linearizable: boolean, options?: RequestOptions): Promise<readonly ListedMember[]> {
    return this.#requests.read({ kind: 'look' }, linearizable ? LINEARIZABLE : SERIALIZABLE, options, () =>
      this.#listed(),
    );
  }

  changeMember(change: MemberChange, options?: RequestOptions): Promise<readonly ListedMember[]> {
    const changed = this.#requests.propose({ kind: 'changeMember', ...change }, options, () => this.#listed());
    const { id } = this.#node;
    if (change.change !== 'remove' || change.id !== id) return changed;
    const left = this.#removed.then(() => this.#listed().filter((member) => member.id !== id));
    return Promise.race([changed, left]);
  }

  alarms(options?: RequestOptions): Promise<AlarmsAnswer> {
    return this.#requests.read({ kind: 'look' }, LINEARIZABLE, options, () => this.#alarms());
  }

  async changeAlarm(change: AlarmChange, options?: RequestOptions): Promise<AlarmsAnswer> {
    const command = { kind: 'changeAlarm', ...change } as const;
    const { member, type } = change.alarm;
    if (change.change === 'clear') {
      const found = await this.#requests.read(command, LINEARIZABLE, options, () => this.#alarms());
      // Older members need not learn of alarms for that.
      if (!found.alarms.some((one) => one.member === member && one.type === type)) return { ...found, alarms: [] };
    }
    return this.#requests.propose(command, options, (applied) => ({
      header: this.header(applied.revision),
      alarms: resultOf(applied, 'changeAlarm').alarms,
    }));
  }

  #alarms(): AlarmsAnswer {
    const { revision, alarms } = this.#node.machine;
    return { header: this.header(revision), alarms: alarms.all() };
  }

  async moveLeader(to: bigint, options?: RequestOptions): Promise<void> {
    const node = this.#node;
    if (node.leader !== node.id) throw new QuorateError('NOT_LEADER');
    if (to === node.id) return;
    if (!isVoter(node.core.conf, to)) throw new QuorateError('BAD_TRANSFEREE', memberName(to));
    const moved = new Promise<void>((resolve) => {
      const forget = node.onLeadershipChange(({ leader }) => {
        if (leader === 0n || leader === node.id) return;
        forget();
        resolve();
      });
    });
    if (!node.transferLeadership(to)) throw new QuorateError('TRANSFER_TIMEOUT', 'another transfer is under way');
    await this.#requests.within(this.#requests.deadline(options), 'TRANSFER_TIMEOUT', moved);
  }

  #listed(): readonly ListedMember[] {
    const { conf } = this.#node.core;
    const isLearning = ({ id, willVote }: MemberInfo): boolean => willVote !== true && isLearner(conf, id);
    return this.#node.machine.members().map((member) => ({ ...member, isLearner: isLearning(member) }));
  }

  async status(): Promise<MemberStatus> {
    const { leader, commitIndex, appliedIndex } = this.#node.status();
    const deadline = this.#requests.deadline(undefined);
    const allocatedBytes = await this.#requests.within(deadline, 'TIMEOUT', this.#store.allocatedBytes());
    const { bytes: liveBytes, level: featureLevel } = this.#node.machine;
    const { isLearner } = this;
    return { ...this.#alarms(), leader, commitIndex, appliedIndex, isLearner, allocatedBytes, liveBytes, featureLevel };
  }

  async hashKv(revision: number, options?: RequestOptions): Promise<HashAnswer> {
    const cursor = cursorOf(this.#node.machine.openHash(revision));
    const deadline = options?.deadline ?? this.#clock.now() + HASH_MS_MAX;
    return this.#requests.within(deadline, 'TIMEOUT', this.#hash(cursor, options?.signal));
  }

  async #hash(cursor: HashCursor, signal: AbortSignal | undefined): Promise<HashAnswer> {
    const { machine } = this.#node;
    const header = this.header(machine.revision);
    this.#hashing += 1;
    try {
      await this.#node.written();
      const records = await this.#store.scanRevisions(cursor.revision);
      try {
        for (;;) {
          const slice = await records.nextRevisions(LIMITS.rebuildSliceRecords);
          if (slice.length === 0) break;
          signal?.throwIfAborted();
          for (const record of slice) cursor.add(record);
        }
      } finally {
        await records.close();
      }
      if (this.#node.machine !== machine || !this.#node.isServing) {
        throw new QuorateError('LEADER_CHANGED', 'a snapshot replaced the state');
      }
      const { compactedRevision, revision: hashRevision } = cursor;
      return { header, hash: cursor.result(), compactRevision: compactedRevision, hashRevision };
    } finally {
      this.#hashing -= 1;
      cursor.close();
    }
  }

  hash(options?: RequestOptions): Promise<HashAnswer> {
    return this.hashKv(0, options);
  }

  defragment(): Promise<void> {
    this.#defragmenting ??= this.#store.reclaim().finally(() => {
      this.#defragmenting = undefined;
    });
    return this.#defragmenting;
  }

  async openBackup(): Promise<Backup> {
    // Else whoever saves it has an empty cluster, and may not notice.
    if (this.#node.core.conf.voters.length === 0) throw new QuorateError('NO_LEADER', 'this member has no data yet');
    // What was acknowledged is in it.
    await this.#node.written();
    const reader = await this.#store.openBackup();
    return { ...reader, header: this.header(reader.revision) };
  }

  watch(reader: StreamReader, caller?: Caller): WatchStream {
    return this.#watches.open(reader, caller);
  }

  /** Counts a request for the folder of its first key. Those of sessions, too. */
  asked(request: Command | RangeQuery, isRead = false): void {
    const key = firstKeyOf(request);
    if (key !== undefined) this.#folders.add(key, !isRead);
  }

  /** What requests of the last minute were about, the busiest folder first. */
  get busyFolders(): readonly FolderLoad[] {
    return this.#folders.busiest();
  }

  /** How many there are on this member. */
  get watchers(): number {
    return this.#watches.watchers;
  }

  /** Those that have not been told everything yet. */
  get watchersBehind(): number {
    return this.#watches.watchersBehind;
  }

  /** Reads that hold on to a revision until they are done. */
  get openReads(): number {
    return this.ranges.underWay + this.#hashing + Number(this.#watches.isReading);
  }

  watchLoad(): WatchLoad {
    return this.#watches.load();
  }

  get isLearner(): boolean {
    const { core, id } = this.#node;
    return isLearner(core.conf, id);
  }

  get isReady(): boolean {
    return this.#node.isReady;
  }

  onReadyChange(listener: (isReady: boolean) => void): void {
    this.#node.onReadyChange(listener);
  }

  /** Tells the cluster this member's name and client URLs, as often as it takes. Resolves once applied, or stopped. */
  async publish(name: string, clientUrls: readonly string[]): Promise<void> {
    const { id } = this.#node;
    for (;;) {
      try {
        await this.#requests.propose({ kind: 'publishMember', id, name, clientUrls }, undefined, () => undefined);
        return;
      } catch (error) {
        if (!(error instanceof QuorateError) || error.code === 'STOPPED') return;
        await new Promise<void>((resolve) => this.#clock.setTimer(resolve, PUBLISH_RETRY_MS));
      }
    }
  }

  header(revision: number): Header {
    return this.#requests.header(revision);
  }
}

const PUBLISH_RETRY_MS = 500;
